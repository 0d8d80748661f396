public import GyreBase

/// The assignment of partitions to nodes. It is a pure function of the members, so every node computes the same ring.
///
/// Copies share storage. Safe to use from any thread.
public struct Ring: Sendable, Equatable {
    /// The maximum number of members.
    public static let membersMax = 1_024

    /// The members, sorted by `RingMember.place`.
    public let members: [RingMember]
    public let options: RingOptions
    /// The XXH3 hash of the placement. Two nodes compare it to check that they agree on all owners.
    public let hash: UInt64
    /// The number of owners of each partition: N, or the number of members if that is smaller.
    public let ownersPerPartition: Int
    private let flat: [NodeID]
    /// The partitions that each of `members` owns.
    private let owned: [PartitionSet]
    private let shift: UInt64

    /// Computes the placement. `members` may be empty and in any order.
    public init(members: [RingMember], options: RingOptions) throws(RingError) {
        guard members.count <= Ring.membersMax else {
            throw .tooManyMembers(members.count, countMax: Ring.membersMax)
        }
        let sorted = members.sorted { $0.place < $1.place }
        for (a, b) in zip(sorted, sorted.dropFirst()) where a.place == b.place { throw .duplicateMember(a.node) }
        let nodes = sorted.map(\.node).sorted()
        for (a, b) in zip(nodes, nodes.dropFirst()) where a == b { throw .duplicateMember(a) }
        for member in sorted where !(1...RingMember.weightMax).contains(member.weight) {
            throw .invalidWeight(member.weight, node: member.node, weightMax: RingMember.weightMax)
        }
        self.members = sorted
        self.options = options
        self.ownersPerPartition = min(options.replicas, sorted.count)
        self.shift = UInt64(64 - options.partitionCount.trailingZeroBitCount)
        let owners = sorted.isEmpty ? [] : Placement(members: sorted, options: options).owners
        self.flat = owners.map { sorted[$0].node }
        var owned = Array(repeating: PartitionSet(), count: sorted.count)
        for (slot, member) in owners.enumerated() { owned[member].insert(slot / self.ownersPerPartition) }
        self.owned = owned
        let head = [UInt64(options.partitionCount).littleEndian, UInt64(options.replicas).littleEndian]
        let words = head + self.flat.map { $0.rawValue.littleEndian }
        self.hash = words.withUnsafeBytes { StableHash.xxh3($0) }
    }

    /// The partition that contains `token`. Its index is the token's top bits.
    public func partition(of token: Token) -> PartitionID {
        PartitionID(index: Int(truncatingIfNeeded: token.rawValue >> self.shift))
    }

    /// The owners of `partition` in order of preference: min(N, members) distinct nodes. Allocates nothing.
    public func owners(of partition: PartitionID) -> ArraySlice<NodeID> {
        let start = partition.index * self.ownersPerPartition
        return self.flat[start..<start + self.ownersPerPartition]
    }

    /// The partitions of a range that `node` owns. Those of the whole ring are precomputed.
    public func partitions(of node: NodeID, among range: ClosedRange<Int>) -> PartitionSet {
        guard range.count == self.options.partitionCount else {
            return PartitionSet(count: range.count) {
                self.owners(of: PartitionID(index: range.lowerBound + $0)).contains(node)
            }
        }
        return self.members.firstIndex { $0.node == node }.map { self.owned[$0] } ?? PartitionSet()
    }

    /// The owners of the partition of `token`, with each unhealthy owner replaced by a fallback node.
    ///
    /// Fallback nodes are the next distinct healthy nodes clockwise (Dynamo §4.6).
    public func preferenceList(for token: Token, isHealthy: (NodeID) -> Bool) -> PreferenceList {
        let partition = self.partition(of: token)
        let owners = self.owners(of: partition)
        var slots: [Slot] = []
        slots.reserveCapacity(owners.count)
        var unreachable: [NodeID] = []
        var used: [NodeID] = []
        var next = partition.index * self.ownersPerPartition
        for owner in owners {
            if isHealthy(owner) {
                slots.append(.primary(owner))
            } else if let fallback = self.fallback(after: &next, notIn: owners, used: &used, isHealthy: isHealthy) {
                slots.append(.fallback(fallback, asFallbackFor: owner))
            } else {
                unreachable.append(owner)
            }
        }
        return PreferenceList(partition: partition, slots: slots, unreachable: unreachable)
    }

    private func fallback(
        after position: inout Int,
        notIn owners: ArraySlice<NodeID>,
        used: inout [NodeID],
        isHealthy: (NodeID) -> Bool
    ) -> NodeID? {
        for _ in 0..<self.flat.count where owners.count + used.count < self.members.count {
            let node = self.flat[position]
            position = position + 1 == self.flat.count ? 0 : position + 1
            if owners.contains(node) || used.contains(node) { continue }
            used.append(node)
            if isHealthy(node) { return node }
        }
        return nil
    }

    /// How many of the Q × min(N, members) partition replicas `node` owns.
    public func share(of node: NodeID) -> RingShare {
        RingShare(owned: self.flat.count { $0 == node }, total: self.flat.count)
    }

    /// Whether `node` owns more here than in `base`. The replacement of a dead node is compared with that node.
    public func enlargesShare(of node: NodeID, from base: Ring, isDead: (NodeID) -> Bool) -> Bool {
        let place = self.members.first { $0.node == node }?.place
        let predecessor = base.members.first { $0.place == place && isDead($0.node) }?.node
        return self.share(of: node).owned > base.share(of: predecessor ?? node).owned
    }
}

/// A node's share of the ring. It is a ratio of integers, which keeps floating point out of the core.
public struct RingShare: Hashable, Sendable {
    /// The number of partition replicas that the node owns.
    public let owned: Int
    /// The number of partition replicas in the ring.
    public let total: Int
}
