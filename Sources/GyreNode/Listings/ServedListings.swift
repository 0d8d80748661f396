import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The owner's side of a listing.
extension Node {
    /// The usual limits of one disk read. If a single token group (see `ListPosition`) exceeds them, it is reread with
    /// higher limits.
    private static let pageMax = 1_024
    private static let pageBytesMax = 1 << 20
    private static let groupBytesMax = 8 << 20

    /// Lists local objects for the coordinator `node`, which may be this node.
    mutating func list(_ question: ListQuestion, for node: NodeID, _ tag: UInt64) {
        let isSane = question.last >= question.from.first
        if case .authors(let ring) = question.scope {
            guard ring == self.ring.hash else { return self.tell(node, tag, .refused) }
        } else if isSane, node != self.me, self.isForeign(question) {
            // The sender has an older ring, in which this node owned partitions that it has since handed over.
            self.tellRing(to: node, wantsRest: true)
            return self.tell(node, tag, .refused)
        }
        guard isSane, self.inFlight < self.options.inFlightMax, !self.repairs.mustRebuild else {
            return self.tell(node, tag, .refused)
        }
        self.answerAfterTransactions(.list(question, node, tag: tag), about: question.from.first...question.last)
    }

    /// Whether the request covers a partition that this node does not own.
    private func isForeign(_ question: ListQuestion) -> Bool {
        let partitions =
            self.ring.partition(of: question.from.first).index...self.ring.partition(of: question.last).index
        let shift = UInt64(64 - self.options.partitionCount.trailingZeroBitCount)
        return partitions.contains { self.isForeign(Token(rawValue: UInt64($0) << shift)) }
    }

    /// Returns the token ranges to read, and the token at which the listing continues after them.
    private func runs(for question: ListQuestion) -> (runs: [ClosedRange<Token>], next: Token?) {
        switch question.scope {
        case .living, .authors:
            guard let bucket = question.bucket, self.options.trees.isOn else { break }
            return self.trees.buckets.runs(
                of: bucket, from: question.from.first, through: question.last, leavesMax: Self.pageSize(for: question))
        case .groups(let groups): return (groups.map { $0.first...$0.last }, nil)
        case .held: break
        }
        return ([question.from.first...question.last], nil)
    }

    /// The number of objects to examine, and of Merkle leaves to read.
    private static func pageSize(for question: ListQuestion) -> Int {
        guard case .living(let count?) = question.scope else { return Self.pageMax }
        return min(count, Self.pageMax)
    }

    mutating func look(
        _ question: ListQuestion, for node: NodeID, _ tag: UInt64, countMax: Int? = nil,
        bytesMax: Int = Self.pageBytesMax
    ) {
        let countMax = countMax ?? Self.pageSize(for: question)
        var (runs, next) = self.runs(for: question)
        if let gap = self.gaps.firstToken(in: question.from.first...question.last, self.trees.shape) {
            // List up to the gap. The coordinator then asks the other owners for the part that this node refuses.
            if case .groups = question.scope { return self.tell(node, tag, .refused) }
            guard ListPosition(of: gap) > question.from else { return self.tell(node, tag, .refused) }
            let last = Token(rawValue: gap.rawValue - 1)
            runs = runs.filter { $0.lowerBound <= last }.map { $0.lowerBound...min($0.upperBound, last) }
            next = min(next ?? gap, gap)
        }
        let rest = next.map { ListPosition(of: $0) }
        guard !runs.isEmpty else { return self.tell(node, tag, question.answer([], next: rest)) }
        var range = ObjectRange(runs)
        range.countMax = countMax
        range.bytesMax = bytesMax
        // A clear deletes with the listed contexts, so they must be verified.
        range.shape = OperationKind(tag: tag) == .clear ? .heads : .unverifiedHeads
        // Omit expired values like deleted ones. The coordinator asks again if another owner lists the key.
        if case .living = question.scope { range.overBefore = self.now.wall }
        let work = self.diskTag(.list(from: node, tag: tag, question, countMax: countMax, rest: rest))
        self.store(.list(work, range))
    }

    /// Handles the disk's reply to a listing.
    mutating func onListedLocally(
        _ question: ListQuestion, for node: NodeID, _ tag: UInt64, countMax: Int, rest: ListPosition?,
        _ outcome: StorageOutcome
    ) {
        guard case .listed(let page) = outcome else { return self.tell(node, tag, .refused) }
        var next = rest
        if let name = page.next {
            let position = ListPosition(of: name.token)
            guard position > question.from else {
                // A single token group is larger than the page, so reread it with higher limits.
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
                // The record is corrupt, so this node cannot tell whether the object exists until it is healed.
                self.beginHeal(entry.name)
                return self.tell(node, tag, .refused)
            }
            guard question.matches(entry.name) else { continue }
            if case .authors = question.scope, !entry.isLive { continue }
            entries.append(NamedRecord(name: entry.name, record: entry.record))
        }
        self.tell(node, tag, question.answer(entries, next: next))
    }

    private mutating func tell(_ node: NodeID, _ tag: UInt64, _ answer: ListAnswer) {
        if node == self.me { return self.onListed(from: node, tag, answer) }
        self.send(node, .listed(tag: tag, answer))
    }
}

extension ListQuestion {
    /// The answer of an owner that has found `entries`.
    fileprivate func answer(_ entries: [NamedRecord], next: ListPosition?) -> ListAnswer {
        guard case .authors = self.scope else { return .page(entries, next: next) }
        var authors = VersionVector()
        for entry in entries {
            guard let context = try? Siblings.context(of: entry.record) else { return .refused }
            authors.merge(context)
        }
        return authors.entries.count <= Moment.authorsMax ? .authors(authors, next: next) : .refused
    }

    /// Whether `name` has the requested bucket and prefix.
    func matches(_ name: ObjectName) -> Bool {
        if let bucket = self.bucket, bucket != name.bucket { return false }
        return name.key.readableBytesView.starts(with: self.prefix.readableBytesView)
    }
}
