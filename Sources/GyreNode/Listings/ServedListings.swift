import GyreBase
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Listings, the side that is asked.
extension Node {
    /// Objects that one look at the disk takes in, at first and when a group of tokens is larger than that.
    private static let pageMax = 1_024
    private static let pageBytesMax = 1 << 20
    private static let groupBytesMax = 8 << 20

    /// Lists what this node holds, for a coordinator or, under the tag of a listing of its own, for itself.
    mutating func list(_ question: ListQuestion, for node: NodeID, _ tag: UInt64) {
        let isSane = question.last >= question.from.first
        if isSane, node != self.me, self.isForeign(question) {
            // Who asks knows an older ring, in which this node owned what it has handed over since.
            self.tellRing(to: node, wantsRest: true)
            return self.tell(node, tag, .refused)
        }
        guard isSane, self.inFlight < self.options.inFlightMax, !self.repairs.mustRebuild else {
            return self.tell(node, tag, .refused)
        }
        self.answerAfterTransactions(.list(question, node, tag: tag), about: question.from.first...question.last)
    }

    /// Whether this node has no share in some partition that is asked about.
    private func isForeign(_ question: ListQuestion) -> Bool {
        let partitions =
            self.ring.partition(of: question.from.first).index...self.ring.partition(of: question.last).index
        let shift = UInt64(64 - self.options.partitionCount.trailingZeroBitCount)
        return partitions.contains { self.isForeign(Token(rawValue: UInt64($0) << shift)) }
    }

    /// The tokens to look at, and where to go on behind them.
    private func runs(for question: ListQuestion) -> (runs: [ClosedRange<Token>], next: Token?) {
        switch question.scope {
        case .living:
            guard let bucket = question.bucket, self.options.trees.isOn else { break }
            return self.trees.buckets.runs(
                of: bucket, from: question.from.first, through: question.last, leavesMax: Self.pageMax)
        case .groups(let groups): return (groups.map { $0.first...$0.last }, nil)
        case .held: break
        }
        return ([question.from.first...question.last], nil)
    }

    mutating func look(
        _ question: ListQuestion, for node: NodeID, _ tag: UInt64, countMax: Int = Self.pageMax,
        bytesMax: Int = Self.pageBytesMax
    ) {
        let (runs, next) = self.runs(for: question)
        guard !runs.isEmpty else { return self.tell(node, tag, .page([], next: nil)) }
        var range = ObjectRange(runs)
        range.countMax = countMax
        range.bytesMax = bytesMax
        range.shape = .heads
        // What has expired is as good as deleted: here too, whoever asks looks again at what only others show.
        if case .living = question.scope { range.overBefore = self.now.wall }
        let rest = next.map { ListPosition(of: $0) }
        let work = self.diskTag(.list(from: node, tag: tag, question, countMax: countMax, rest: rest))
        self.store(.list(work, range))
    }

    /// The disk has listed a page.
    mutating func onListedLocally(
        _ question: ListQuestion, for node: NodeID, _ tag: UInt64, countMax: Int, rest: ListPosition?,
        _ outcome: StorageOutcome
    ) {
        guard case .listed(let page) = outcome else { return self.tell(node, tag, .refused) }
        var next = rest
        if let name = page.next {
            let position = ListPosition(of: name.token)
            guard position > question.from else {
                // The group is larger than the page; once more, and all of it.
                if countMax < ListQuestion.entriesMax {
                    return self.look(
                        question, for: node, tag, countMax: ListQuestion.entriesMax, bytesMax: Self.groupBytesMax)
                }
                return self.tell(node, tag, .refused)
            }
            next = position
        }
        var entries: [NamedRecord] = []
        for entry in page.entries {
            if let next, ListPosition(of: entry.name.token) >= next { break }
            guard entry.digest != nil else {
                // Whether the object lives is unknown here until the record is healed.
                self.beginHeal(entry.name)
                return self.tell(node, tag, .refused)
            }
            guard question.matches(entry.name) else { continue }
            entries.append(NamedRecord(name: entry.name, record: entry.record))
        }
        self.tell(node, tag, .page(entries, next: next))
    }

    private mutating func tell(_ node: NodeID, _ tag: UInt64, _ answer: ListAnswer) {
        if node == self.me { return self.onListed(from: node, tag, answer) }
        self.send(node, .listed(tag: tag, answer))
    }
}

extension ListQuestion {
    /// Whether the object is one of those wanted.
    func matches(_ name: ObjectName) -> Bool {
        if let bucket = self.bucket, bucket != name.bucket { return false }
        return name.key.readableBytesView.starts(with: self.prefix.readableBytesView)
    }
}
