import GyreBase
import GyreMessages
import GyreRing
import NIOCore

/// Collects the owners' answers to one `IndexQuestion`, and unites them.
struct IndexRound {
    /// The answers that count for one partition.
    private struct Coverage {
        var answers = 0
        /// Whether one of them is from an owner that is not catching up.
        var hasCurrent = false
    }

    let question: IndexQuestion
    /// The ring generation in which the owners were chosen.
    let generation: UInt64
    /// The nodes that have yet to answer.
    private(set) var awaited: [NodeID] = []
    private let ring: Ring
    private let needed: Int
    private let firstPartition: Int
    private var coverage: [Coverage]
    private var pages: [IndexPage] = []

    /// Awaits all reachable owners of the partitions that the question concerns.
    init(_ question: IndexQuestion, needed: Int, ring: Ring, generation: UInt64, isReachable: (NodeID) -> Bool) {
        let partitions = ring.partitions(of: question.tokens)
        self.question = question
        self.generation = generation
        self.ring = ring
        self.needed = needed
        self.firstPartition = partitions.lowerBound
        self.coverage = Array(repeating: Coverage(), count: partitions.count)
        let owners =
            partitions.count > ring.members.count
            ? ring.members.map(\.node) : partitions.flatMap { ring.owners(of: PartitionID(index: $0)) }
        for owner in owners where !self.awaited.contains(owner) && isReachable(owner) { self.awaited.append(owner) }
    }

    /// Takes the answer of an awaited node. It counts for the partitions that the node owns and has complete.
    mutating func take(_ answer: IndexAnswer, from node: NodeID, isCurrent: Bool) {
        self.awaited.removeAll { $0 == node }
        var counts = false
        for place in self.coverage.indices.prefix(answer.complete.count)
        where answer.complete[place] && self.owners(at: place).slot(of: node) != nil {
            self.coverage[place].answers += 1
            if isCurrent { self.coverage[place].hasCurrent = true }
            counts = true
        }
        if counts { self.pages.append(answer.page) }
    }

    /// Whether every partition has R answers. As in a get, one of them must be from an owner that is not catching up,
    /// if such an owner may still answer.
    func isComplete(isCurrent: (NodeID) -> Bool) -> Bool {
        self.coverage.indices.allSatisfy { place in
            self.coverage[place].answers >= self.needed
                && (self.coverage[place].hasCurrent
                    || !self.owners(at: place).contains { self.awaited.contains($0) && isCurrent($0) })
        }
    }

    /// The failure of a round that cannot become complete, even if all awaited nodes answer; otherwise nil.
    var failure: Failure? {
        let possible = self.coverage.indices.lazy.map { place in
            self.coverage[place].answers + self.owners(at: place).count(where: self.awaited.contains)
        }
        return possible.min().flatMap { $0 < self.needed ? self.unavailable(got: $0) : nil }
    }

    /// The failure of a round that ends now.
    var lateFailure: Failure { self.unavailable(got: min(self.coverage.map(\.answers).min() ?? 0, self.needed - 1)) }

    /// The entries of all answers, up to the earliest position at which one of them was cut off. An entry that only one
    /// owner has may belong to an acknowledged write, and a cut-off answer says nothing about later positions.
    var union: IndexPage {
        let range = self.question.range
        var entries = self.pages.map(\.entries).reduce([]) { Self.unite($0, $1, in: range) }
        let ends = self.pages.filter(\.isCutOff).compactMap(\.entries.last?.position)
        guard let end = ends.min(by: range.reaches) else { return IndexPage(entries: entries, isCutOff: false) }
        while let last = entries.last, range.reaches(end, before: last.position) { entries.removeLast() }
        return IndexPage(entries: entries, isCutOff: true)
    }

    private static func unite(_ first: [IndexEntry], _ second: [IndexEntry], in range: IndexRange) -> [IndexEntry] {
        if first.isEmpty || first == second { return second }
        var united: [IndexEntry] = []
        var (first, second) = (first[...], second[...])
        while let one = first.first, let other = second.first {
            if one.position == other.position {
                united.append(one.sizeClass > other.sizeClass ? one : other)
                first.removeFirst()
                second.removeFirst()
            } else if range.reaches(one.position, before: other.position) {
                united.append(first.removeFirst())
            } else {
                united.append(second.removeFirst())
            }
        }
        return united + first + second
    }

    private func owners(at place: Int) -> ArraySlice<NodeID> {
        self.ring.owners(of: PartitionID(index: self.firstPartition + place))
    }

    private func unavailable(got: Int) -> Failure { .unavailable(needed: UInt8(self.needed), got: UInt8(got)) }
}

extension Ring {
    /// The indices of the partitions that contain these tokens.
    func partitions(of tokens: ClosedRange<Token>) -> ClosedRange<Int> {
        self.partition(of: tokens.lowerBound).index...self.partition(of: tokens.upperBound).index
    }
}

extension IndexPage {
    /// Whether the page is a valid answer: it is sorted, lies within the range, and makes progress.
    func answers(_ question: IndexQuestion) -> Bool {
        guard let first = self.entries.first, let last = self.entries.last else { return !self.isCutOff }
        let range = question.range
        return range.contains(first.position) && range.contains(last.position)
            && self.entries.indices.dropFirst().allSatisfy {
                range.reaches(self.entries[$0 - 1].position, before: self.entries[$0].position)
            }
    }
}
