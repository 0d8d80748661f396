public import GyreBase
public import GyreMembership
public import GyreRing

/// The partitions that would have no known copy after some nodes are permanently removed. An owner that is down or is
/// still rebuilding a lost disk does not count as a copy.
public struct LastCopies: Hashable, Sendable {
    /// The number of such partitions, which is never 0.
    public let partitions: Int
    private let partitionCount: Int
    /// The names of the departing nodes that own some of these partitions.
    private let going: [String]
    /// The names of the other owners of these partitions that are down. They may still have some of the data.
    private let down: [String]

    /// Finds the partitions that would be lost if the nodes in `gone` were removed. Returns nil if every partition has
    /// a complete copy on another running owner.
    ///
    /// - Parameter base: the current owners.
    /// - Parameter next: the owners after the change in `state`. A future owner counts once it has reported that it has
    ///   fetched its partitions.
    public init?(
        of gone: [NodeID], base: Ring, next: Ring?, state: RingState, members: [MemberRecord], isUp: (NodeID) -> Bool
    ) {
        let replicas = ReplicaHolders(base: base, next: next, state: state, members: members)
        // A replacement node that is still rebuilding does not yet have the data of the node that it replaces.
        let places = gone + gone.map { replicas.acting(for: $0) }.filter { replicas.isRebuilding($0) }
        // A leaving node may still have the only copy of a partition, if the new owner was removed before it fetched
        // it.
        let leavers = members.filter { $0.state == .leaving && gone.contains($0.node) }.map(\.node)
        let removed = Set(members.filter { $0.state == .removed }.map(\.node))
        var partitions = 0
        var owning = Set<NodeID>()
        for index in 0..<base.options.partitionCount {
            let partition = PartitionID(index: index)
            let owners = replicas.owners(of: partition)
            let displaced = owners.contains(where: removed.contains) ? leavers : []
            guard owners.contains(where: places.contains) || !displaced.isEmpty else { continue }
            let holders = replicas.holders(of: partition)
            if holders.contains(where: { !places.contains($0) && replicas.hasCopy($0) && isUp($0) }) { continue }
            partitions += 1
            owning.formUnion(holders + displaced)
        }
        guard partitions > 0 else { return nil }
        self.partitions = partitions
        self.partitionCount = base.options.partitionCount
        self.going = members.filter { gone.contains($0.node) && owning.contains(replicas.acting(for: $0.node)) }
            .map(\.name).sorted()
        self.down = members.filter {
            owning.contains($0.node) && !places.contains($0.node) && $0.state != .removed && !isUp($0.node)
        }.map(\.name).sorted()
    }

    /// The amount of lost data. Keys are spread evenly, so the fraction of keys equals the fraction of partitions.
    private var amount: String {
        let percent = max(1, (self.partitions * 100 + self.partitionCount / 2) / self.partitionCount)
        return "\(self.partitions) of \(self.partitionCount) partitions (about \(percent)% of all keys)"
    }

    /// The message that refuses the operation, and suggests running `command` with `--force`.
    public func refusal(of command: String) -> String {
        let names = self.going + self.down
        let (have, start) = names.count == 1 ? ("has the last copy", "it") : ("have the last copies", "them")
        return "\(names.joined(separator: ", ")) \(have) of \(self.amount). Start \(start) again to keep these keys. "
            + "To discard them, run: \(command) --force"
    }

    /// The message that reports the loss after a forced operation.
    public var outcome: String {
        "\(self.amount) \(self.partitions == 1 ? "is" : "are") lost"
            + (self.down.isEmpty
                ? "" : ", except for data that is recovered by starting \(self.down.joined(separator: ", "))")
    }
}
