import GyreBase
import GyreMessages
import GyreRing
import NIOCore

/// Collects the owners' answers to one `IndexQuestion`, and unites them.
struct IndexRound {
    /// Counts the answers for each partition, up to R.
    private struct Coverage {
        /// The element at index `n` has the partitions with more than `n` answers.
        private var levels: [PartitionSet]

        init(needed: Int) { self.levels = Array(repeating: PartitionSet(), count: needed) }

        mutating func add(_ partitions: PartitionSet) {
            for level in self.levels.indices.reversed() {
                self.levels[level].formUnion(level == 0 ? partitions : self.levels[level - 1].intersection(partitions))
            }
        }

        /// The smallest number of answers among `count` partitions.
        func least(among count: Int) -> Int { self.levels.count { $0.count == count } }
    }

    let question: IndexQuestion
    /// The ring generation in which the owners were chosen.
    let generation: UInt64
    /// The nodes that have yet to answer.
    private(set) var awaited: [NodeID] = []
    /// Those of `awaited` that are asked only if another owner refuses or is late.
    private var spare: [NodeID] = []
    private let ring: Ring
    private let needed: Int
    private let partitions: ClosedRange<Int>
    private var coverage: Coverage
    /// The partitions that have an answer from an owner that is not catching up.
    private var current = PartitionSet()
    /// Whether an owner is unreachable, or has not answered for all its partitions.
    private var lacksAnswers = false
    /// Whether every page has counted for all partitions. Equal copies of a record in all pages are then a quorum read.
    private var arePagesWhole = true
    private var pages: [IndexPage] = []

    /// Awaits all reachable owners of the partitions that the question concerns.
    init(_ question: IndexQuestion, needed: Int, ring: Ring, generation: UInt64, isReachable: (NodeID) -> Bool) {
        let partitions = ring.partitions(of: question.tokens)
        self.question = question
        self.generation = generation
        self.ring = ring
        self.needed = needed
        self.partitions = partitions
        self.coverage = Coverage(needed: needed)
        let owners =
            partitions.count > ring.members.count
            ? ring.members.map(\.node) : partitions.flatMap { ring.owners(of: PartitionID(index: $0)) }
        for owner in owners where !self.awaited.contains(owner) && isReachable(owner) { self.awaited.append(owner) }
        self.lacksAnswers = needed > ring.ownersPerPartition || !owners.allSatisfy(isReachable)
    }

    /// Returns the nodes to ask at once. If each of them owns all partitions, R prompt ones suffice.
    mutating func firstToAsk(by me: NodeID, isPrompt: (NodeID) -> Bool) -> [NodeID] {
        guard !self.lacksAnswers, self.awaited.count == self.ring.ownersPerPartition else { return self.awaited }
        // Starting at the coordinator saves a message, and spreads the scans evenly.
        let start = self.awaited.firstIndex(of: me) ?? 0
        let first = (self.awaited[start...] + self.awaited[..<start]).filter(isPrompt).prefix(self.needed)
        guard first.count == self.needed else { return self.awaited }
        self.spare = self.awaited.filter { !first.contains($0) }
        return Array(first)
    }

    /// Returns the nodes to ask now, because the first ones are late or their answers have not sufficed.
    mutating func nextToAsk(isLate: Bool) -> [NodeID] {
        guard isLate || self.lacksAnswers || self.awaited == self.spare else { return [] }
        defer { self.spare = [] }
        return self.spare
    }

    /// The question for one of the nodes that are asked together. One of them sends records, and the others digests.
    func question(for node: NodeID, among nodes: [NodeID], by me: NodeID) -> IndexQuestion {
        var question = self.question
        question.wantsRecords =
            node == (nodes.contains(me) ? me : nodes.first) && self.partitions(of: node).count == self.partitions.count
        return question
    }

    /// Takes the answer of an awaited node. It counts for the partitions that the node owns and has complete.
    mutating func take(_ answer: IndexAnswer, from node: NodeID, isCurrent: Bool) {
        self.awaited.removeAll { $0 == node }
        self.spare.removeAll { $0 == node }
        let owned = self.partitions(of: node)
        let counted = owned.intersection(answer.complete)
        if counted.count < owned.count { self.lacksAnswers = true }
        guard !counted.isEmpty else { return }
        if counted.count < self.partitions.count { self.arePagesWhole = false }
        self.coverage.add(counted)
        if isCurrent { self.current.formUnion(counted) }
        self.pages.append(answer.page)
    }

    /// Whether every partition has R answers. As in a get, one of them must be from an owner that is not catching up,
    /// if such an owner may still answer.
    func isComplete(isCurrent: (NodeID) -> Bool) -> Bool {
        self.coverage.least(among: self.partitions.count) == self.needed
            && self.awaited.allSatisfy { !isCurrent($0) || self.partitions(of: $0).isSubset(of: self.current) }
    }

    /// The failure of a round that cannot become complete, even if all awaited nodes answer; otherwise nil.
    var failure: Failure? {
        guard self.lacksAnswers else { return nil }
        var possible = self.coverage
        for node in self.awaited { possible.add(self.partitions(of: node)) }
        let least = possible.least(among: self.partitions.count)
        return least < self.needed ? self.unavailable(got: least) : nil
    }

    /// The failure of a round that ends now.
    var lateFailure: Failure {
        self.unavailable(got: min(self.coverage.least(among: self.partitions.count), self.needed - 1))
    }

    /// The entries of all answers, up to the earliest position at which one of them was cut off. An entry that only one
    /// owner has may belong to an acknowledged write, and a cut-off answer says nothing about later positions.
    ///
    /// An entry keeps its copy of the record only if all answers agree on it.
    var union: IndexPage {
        let range = self.question.range
        var union = self.pages[0]
        for page in self.pages.dropFirst() { union.entries = Self.unite(union.entries, page.entries, in: range) }
        for page in self.pages where page.isCutOff {
            guard let end = page.entries.last?.position else { continue }
            while let last = union.entries.last, range.reaches(end, before: last.position) {
                union.entries.removeLast()
            }
            union.isCutOff = true
        }
        if !self.arePagesWhole { union.dropRecords(keepsDigests: false) }
        return union
    }

    private static func unite(_ first: [IndexEntry], _ second: [IndexEntry], in range: IndexRange) -> [IndexEntry] {
        if first.elementsEqual(second, by: Self.agree) { return first.contains { $0.record != nil } ? first : second }
        var united: [IndexEntry] = []
        var (first, second) = (first[...], second[...])
        while let one = first.first, let other = second.first {
            if one.position == other.position {
                let larger = Self.unconfirmed(one.sizeClass > other.sizeClass ? one : other)
                united.append(Self.agree(one, other) ? (one.record != nil ? one : other) : larger)
                first.removeFirst()
                second.removeFirst()
            } else if range.reaches(one.position, before: other.position) {
                united.append(Self.unconfirmed(first.removeFirst()))
            } else {
                united.append(Self.unconfirmed(second.removeFirst()))
            }
        }
        return united + (first + second).map(Self.unconfirmed)
    }

    private static func agree(_ one: IndexEntry, _ other: IndexEntry) -> Bool {
        one.digest == other.digest && one.sizeClass == other.sizeClass && one.position == other.position
    }

    private static func unconfirmed(_ entry: IndexEntry) -> IndexEntry {
        IndexEntry(position: entry.position, sizeClass: entry.sizeClass)
    }

    private func partitions(of node: NodeID) -> PartitionSet { self.ring.partitions(of: node, among: self.partitions) }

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
