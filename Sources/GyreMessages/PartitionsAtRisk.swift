package import GyreBase
import GyreRing

/// The partitions that lose W or more owners when some nodes are removed. An acknowledged write may have been stored on
/// only those owners, so its key may revert to an older value.
package struct PartitionsAtRisk: Hashable, Sendable {
    package let count: Int
    private let partitionCount: Int
    private let writes: Int

    /// Counts the partitions of the nodes in `gone`. Owners that were removed earlier or are still being rebuilt count
    /// as lost too.
    package init(of gone: [NodeID], _ replicas: ReplicaHolders, partitionCount: Int, writes: Int) {
        self.partitionCount = partitionCount
        self.writes = writes
        self.count = (0..<partitionCount).count { index in
            let partition = PartitionID(index: index)
            let owners = replicas.owners(of: partition)
            func isLost(_ node: NodeID) -> Bool { gone.contains(node) || !replicas.hasCopy(node) }
            // A future owner that has fetched the partition has the writes of all current owners.
            let isFetched = replicas.holders(of: partition).contains { !owners.contains($0) && !isLost($0) }
            return owners.contains(where: gone.contains) && !isFetched && owners.count(where: isLost) >= writes
        }
    }

    /// The warning for the operator; nil if no partition is at risk.
    package var warning: String? {
        guard self.count > 0 else { return nil }
        let owners = self.writes == 1 ? "an owner" : "\(self.writes) or more owners"
        return "\(self.count) of \(self.partitionCount) partitions \(self.count == 1 ? "loses" : "lose") \(owners), "
            + "and W is \(self.writes). Keys whose last write had not reached the remaining owners revert to an older "
            + "value or disappear"
    }

    /// The message that refuses the operation, and suggests running `command` with `--force`; nil if no partition is at
    /// risk.
    package func refusal(of command: String) -> String? {
        self.warning.map {
            "nothing was changed, because \($0). If possible, start a node that is down. To accept the loss, run: "
                + "\(command) --force"
        }
    }
}
