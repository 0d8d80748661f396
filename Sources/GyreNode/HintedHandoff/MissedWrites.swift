public import GyreBase
import GyreMessages
public import NIOCore

/// The partitions in which other owners have missed writes that no hint covers
/// (docs/internals/repair.md#writes-that-no-hint-covers).
///
/// A partition stays here until a comparison that began after the last missed write has succeeded.
public struct MissedWrites: Sendable {
    private struct Target {
        let node: NodeID
        /// The partitions that wait for a comparison, in FIFO order.
        var queue = CircularBuffer<Int>()
        /// The same partitions as a set.
        var queued: Set<Int> = []
        var comparisonsInFlight = 0
        var retryAt = Instant.start
    }

    /// The maximum number of concurrent comparisons with one node.
    public static let comparisonsMax = 4
    /// The delay before retrying a node after a failed comparison.
    public static let retryDelay = TimeSpan.milliseconds(500)

    private var targets: [Target] = []

    public init() {}

    /// The nodes that have missed writes.
    public var nodes: [NodeID] { self.targets.map(\.node) }

    /// How many comparisons with `node` have yet to succeed.
    public func remaining(for node: NodeID) -> Int {
        self.targets.first { $0.node == node }.map { $0.queue.count + $0.comparisonsInFlight } ?? 0
    }

    /// Notes that `node` has missed a write in a partition.
    public mutating func note(_ partition: Int, for node: NodeID) {
        let index = self.targets.firstIndex { $0.node == node } ?? self.targets.count
        if index == self.targets.count { self.targets.append(Target(node: node)) }
        if self.targets[index].queued.insert(partition).inserted { self.targets[index].queue.append(partition) }
    }

    /// The next partition to compare with `node`, if one may begin now. The caller must call `finish` or `retry` for it.
    public mutating func begin(for node: NodeID, at now: Instant) -> Int? {
        guard let index = self.targets.firstIndex(where: { $0.node == node }), now >= self.targets[index].retryAt,
            self.targets[index].comparisonsInFlight < Self.comparisonsMax,
            let partition = self.targets[index].queue.popFirst()
        else { return nil }
        self.targets[index].queued.remove(partition)
        self.targets[index].comparisonsInFlight += 1
        return partition
    }

    /// Ends a comparison that has succeeded or is no longer needed.
    public mutating func finish(for node: NodeID) {
        guard let index = self.targets.firstIndex(where: { $0.node == node }) else { return }
        precondition(self.targets[index].comparisonsInFlight > 0, "a comparison ends that has not begun")
        self.targets[index].comparisonsInFlight -= 1
        if self.remaining(for: node) == 0 { self.targets.remove(at: index) }
    }

    /// Ends a comparison that has to be repeated. It goes to the end of the queue, so that it does not block the others.
    public mutating func retry(_ partition: Int, for node: NodeID, at now: Instant) {
        guard let index = self.targets.firstIndex(where: { $0.node == node }) else { return }
        self.note(partition, for: node)
        self.targets[index].retryAt = now.advanced(by: Self.retryDelay)
        self.finish(for: node)
    }

    /// Drops the waiting partitions of a node that was removed from the cluster.
    public mutating func forget(_ node: NodeID) {
        guard let index = self.targets.firstIndex(where: { $0.node == node }) else { return }
        self.targets[index].queue.removeAll()
        self.targets[index].queued.removeAll()
        if self.targets[index].comparisonsInFlight == 0 { self.targets.remove(at: index) }
    }

    /// The number of partitions that each node has yet to compare.
    var partitionCounts: [NodeID: UInt64] {
        Dictionary(uniqueKeysWithValues: self.nodes.map { ($0, UInt64(self.remaining(for: $0))) })
    }

    // MARK: - On disk

    /// The document `missedWrites`: the nodes, 8 bytes each, big-endian. It omits the partitions, so that it is written only when
    /// an outage begins and ends. After a restart, all partitions are compared.
    public static func document(_ nodes: [NodeID]) -> ByteBuffer {
        var bytes = ByteBuffer()
        for node in nodes { bytes.writeInteger(node.rawValue) }
        return bytes
    }

    /// Decodes the nodes from a `missedWrites` document.
    public static func nodes(in document: ByteBuffer) -> [NodeID] {
        var bytes = document
        var nodes: [NodeID] = []
        while let number = bytes.readInteger(as: UInt64.self) { nodes.append(NodeID(rawValue: number)) }
        return nodes
    }
}
