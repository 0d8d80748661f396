public import GyreBase
import GyreRing

/// The reasons why removing or replacing nodes needs `--force` (docs/internals/ring.md#removals).
public struct RemovalRisk: Hashable, Sendable {
    /// The number of nodes whose data is given up, including earlier ones that are not rebuilt yet. It is 0 if the
    /// command itself gives up none.
    private let lostNodes: Int
    private let writes: Int
    private let owners: Int
    private let reachableOwners: Int
    private let partitionCount: Int

    /// - Parameters:
    ///   - gone: the nodes that depart without handing over their data.
    ///   - writes: the smallest W of any bucket and member.
    ///   - isReachable: whether the node that checks the command can reach a member.
    public init(of gone: [NodeID], _ replicas: ReplicaHolders, writes: Int, isReachable: (NodeID) -> Bool) {
        let departing = gone.filter { !replicas.isRemoved($0) }.map { replicas.acting(for: $0) }
        let storing = replicas.storingNodes
        let lost = storing.count { departing.contains($0) || !replicas.hasCopy($0) }
        self.lostNodes = departing.contains(where: storing.contains) ? lost : 0
        self.writes = writes
        self.owners = replicas.owners.count
        self.reachableOwners = replicas.owners.count(where: isReachable)
        self.partitionCount = replicas.partitionCount
    }

    /// Whether an acknowledged write may exist only on the lost nodes.
    public var mayLoseWrites: Bool { self.lostNodes >= max(1, self.writes) }

    /// The number of partitions that may lose writes. Any node can store hints for any key, so it is all or none.
    public var partitions: Int { self.mayLoseWrites ? self.partitionCount : 0 }

    /// The warning for the operator; nil if no write is at risk.
    public var warning: String? {
        guard self.mayLoseWrites else { return nil }
        let (nodes, them) = self.lostNodes == 1 ? ("1 node", "that node") : ("\(self.lostNodes) nodes", "those nodes")
        return "the cluster loses the data of \(nodes), and the smallest W of any bucket or node is \(self.writes). "
            + "Keys whose last write reached only \(them) revert to an older value or disappear"
    }

    /// The message that refuses the operation, and suggests running `command` with `--force`; nil if it is safe.
    public func refusal(of command: String) -> String? {
        if let warning = self.warning {
            return "nothing was changed, because \(warning). If possible, start or reconnect a node that is down. "
                + "To accept the loss, run: \(command) --force"
        }
        guard self.owners > 0, !RingOptions.allowsTakeover(reachable: self.reachableOwners, of: self.owners) else {
            return nil
        }
        return "nothing was changed, because only \(self.reachableOwners) of \(self.owners) nodes can be reached, "
            + "which is not a majority. The others may be running on the other side of a network partition. Start or "
            + "reconnect them. If you are sure that they are stopped, run: \(command) --force"
    }
}
