package import GyreBase
import GyreMembership
package import GyreMessages
import GyreRing

extension ClusterStatus {
    /// What a member may lack, by its own report and by those of the nodes that have writes for it.
    package func shortfall(of node: NodeID) -> Shortfall {
        let isOwed = self.reports.contains {
            $0.peers.backlogged.contains(node) || $0.peers.missedPartitions[node] != nil
        }
        return (self.report(of: node)?.damage.shortfall ?? []).union(isOwed ? .catchingUp : [])
    }
}

extension ClusterRings {
    /// The names of the dead owners of those partitions that have no running majority, sorted.
    package var downOwnersWithoutMajority: [String] {
        let running = self.status.reports.map(\.me)
        let dead = self.members.filter { $0.liveness == .dead && $0.state != .removed && !running.contains($0.node) }
        guard !dead.isEmpty, !self.base.members.isEmpty else { return [] }
        var names = Set<String>()
        for index in 0..<self.base.options.partitionCount {
            let owners = self.base.owners(of: PartitionID(index: index))
            let down = dead.filter { owners.contains($0.node) }
            if down.count * 2 >= owners.count { names.formUnion(down.map(\.name)) }
        }
        return names.sorted()
    }

    /// The number of partitions whose running owners are all catching up. Some of their keys may exist only in hints.
    package var partitionsWithoutCurrentOwner: Int {
        let running = self.status.reports.map(\.me)
        let behind = Set(running.filter { self.status.shortfall(of: $0).contains(.catchingUp) })
        guard !behind.isEmpty, !self.base.members.isEmpty else { return 0 }
        return (0..<self.base.options.partitionCount).count { index in
            let owners = self.base.owners(of: PartitionID(index: index)).filter(running.contains)
            return !owners.isEmpty && owners.allSatisfy(behind.contains)
        }
    }
}
