import GyreBase
import GyreMessages

/// The partitions in which a bucket has no keys, according to the key counts of their owners.
///
/// The counts are requested after the listing or clear has begun. Any R owners therefore include one that has counted
/// each previously acknowledged write. A partition is empty only if R owners report so and no owner reports a key. A
/// clear also needs its `ClearQuorum`.
struct EmptyPartitions {
    /// The partitions that remain to be listed.
    private let partitions: ClosedRange<Int>
    private let partitionCount: Int
    private let ringHash: UInt64
    /// The nodes whose report of an empty partition proves nothing.
    private let absent: [NodeID]
    /// The nodes that were asked and have not answered.
    private var waiting: [NodeID]
    /// For each partition, the number of further owners that must report it empty.
    private var missingReports: [Int]
    /// For each partition, whether it must be listed regardless of further reports.
    private var isOccupied: [Bool]

    /// Starts with the local counts, `own`, which also determine the ring. `needed` has a number for each partition.
    init(partitions: ClosedRange<Int>, own: KeyCounts, me: NodeID, asked: [NodeID], needed: [Int], absent: [NodeID]) {
        self.partitions = partitions
        self.partitionCount = own.counts.count
        self.ringHash = own.ring
        self.absent = absent
        self.waiting = asked
        self.missingReports = needed
        self.isOccupied = Array(repeating: false, count: own.counts.count)
        self.add(own, from: me)
    }

    /// Whether no outstanding answer can allow another partition to be skipped.
    var isComplete: Bool {
        self.waiting.isEmpty || self.partitions.allSatisfy { self.isOccupied[$0] || self.isEmpty($0) }
    }

    /// Records a node's answer. Each node counts once. `counts` is nil if the node could not provide any.
    mutating func take(_ counts: KeyCounts?, from node: NodeID) {
        guard let index = self.waiting.firstIndex(of: node) else { return }
        self.waiting.remove(at: index)
        if let counts { self.add(counts, from: node) }
    }

    /// Prevents the partition of `token` from being skipped.
    mutating func markOccupied(_ token: Token) { self.isOccupied[self.partition(of: token)] = true }

    /// The first position at or after `position` that must be listed, or nil if the rest of the ring is empty.
    func firstToList(from position: ListPosition) -> ListPosition? {
        let rest = self.partition(of: position.first)..<self.partitionCount
        guard let partition = rest.first(where: { !self.isEmpty($0) }) else { return nil }
        return max(position, ListPosition(of: Token(rawValue: UInt64(partition) << self.shift)))
    }

    private var shift: UInt64 { UInt64(64 - self.partitionCount.trailingZeroBitCount) }

    private func partition(of token: Token) -> Int { Int(token.rawValue >> self.shift) }

    private func isEmpty(_ partition: Int) -> Bool {
        !self.isOccupied[partition] && self.missingReports[partition] <= 0
    }

    private mutating func add(_ counts: KeyCounts, from node: NodeID) {
        // Ignore counts from a node with a different ring, because owners from different rings do not form a quorum.
        guard counts.ring == self.ringHash, counts.counts.count == self.partitionCount else { return }
        let isAbsent = self.absent.contains(node)
        for partition in self.partitions {
            guard let count = counts.counts[partition] else { continue }
            if count.keys > 0 {
                self.isOccupied[partition] = true
            } else if !isAbsent {
                self.missingReports[partition] -= 1
            }
        }
    }
}
