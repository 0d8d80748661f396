public import GyreBase
public import GyreMembership
public import GyreRing

/// The nodes whose disks hold each partition, according to the ring and the member records.
public struct ReplicaHolders: Sendable {
    private let base: Ring
    private let next: Ring?
    private let state: RingState
    private let removed: Set<NodeID>
    private let leaving: [NodeID]
    /// Maps the ID of a node that lost its disk to its *substitute*, the node that has taken its place.
    private let substitutes: [NodeID: NodeID]
    /// The substitutes that are still rebuilding. A substitute is complete when the ID that it replaces has been
    /// removed.
    private let rebuilding: Set<NodeID>

    /// - Parameters:
    ///   - base: the current owners.
    ///   - next: the owners after the change that `state` describes.
    public init(base: Ring, next: Ring?, state: RingState, members: [MemberRecord]) {
        let substitutes = Dictionary(members.compactMap { new in new.replaces.map { ($0, new.node) } }) { min($0, $1) }
        self.base = base
        self.next = next
        self.state = state
        self.removed = Set(members.filter { $0.state == .removed }.map(\.node))
        self.leaving = members.filter { $0.state == .leaving }.map(\.node)
        self.substitutes = substitutes
        self.rebuilding = Set(members.filter { $0.state != .removed }.compactMap { substitutes[$0.node] })
    }

    /// The node that acts for `node`: itself, or the last one in its chain of substitutes.
    public func acting(for node: NodeID) -> NodeID {
        var acting = node
        // The loop is bounded, because forged member records may form a cycle.
        for _ in 0..<self.substitutes.count {
            guard let new = self.substitutes[acting] else { break }
            acting = new
        }
        return acting
    }

    var partitionCount: Int { self.base.options.partitionCount }

    /// The current owners of the ring.
    var owners: [NodeID] { self.base.members.map { self.acting(for: $0.node) } }

    /// The nodes that an acknowledged write may depend on: the current owners, the future owners that have fetched
    /// their partitions, and the leaving nodes, which may not have handed over everything.
    var storingNodes: Set<NodeID> {
        let future = (self.next?.members ?? []).map { self.acting(for: $0.node) }
        return Set(self.owners + future.filter(self.hasFetched) + self.leaving.map { self.acting(for: $0) })
    }

    private func hasFetched(_ node: NodeID) -> Bool { self.state.stage(of: node) ?? .knows >= .synced }

    /// The current owners of a partition.
    func owners(of partition: PartitionID) -> [NodeID] {
        self.base.owners(of: partition).map { self.acting(for: $0) }
    }

    /// The current owners, and the future owners that have fetched the partition, each once.
    public func holders(of partition: PartitionID) -> [NodeID] {
        let owners = self.owners(of: partition)
        let future = (self.next?.owners(of: partition) ?? []).map { self.acting(for: $0) }
        return owners + future.filter { !owners.contains($0) && self.hasFetched($0) }
    }

    func isRemoved(_ node: NodeID) -> Bool { self.removed.contains(node) }

    /// Whether `node` is rebuilding a lost disk.
    func isRebuilding(_ node: NodeID) -> Bool { self.rebuilding.contains(node) }

    /// Whether the copies on `node` count: it has not been removed, and is not rebuilding.
    public func hasCopy(_ node: NodeID) -> Bool { !self.removed.contains(node) && !self.isRebuilding(node) }
}
