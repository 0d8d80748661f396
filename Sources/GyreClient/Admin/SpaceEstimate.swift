package import GyreBase
import GyreMessages
import GyreRing

/// Estimates the free disk space of the nodes after they have fetched their new partitions.
///
/// It gives no credit for partitions that a node hands over, because that happens only after the change.
package struct SpaceEstimate: Sendable {
    /// The estimate for one future owner.
    package struct Disk: Sendable {
        package let node: NodeID
        package let name: String
        package let bytesFetched: UInt64
        /// The free space after fetching; nil if the node does not report its disk.
        package let freeBytesAfter: UInt64?
        /// The space that the node lacks in order to stay out of its reserve. It is 0 for a node whose share does not
        /// grow, so that a full cluster can still add a node.
        package let bytesLacking: UInt64
    }

    /// Sorted by name.
    package let disks: [Disk]

    /// The disks that would use their reserve.
    package var tooSmall: [Disk] { self.disks.filter { $0.bytesLacking > 0 } }

    init(_ status: ClusterStatus, before: Ring, after: Ring) {
        var gained: [NodeID: UInt64] = [:]
        for partition in (0..<before.options.partitionCount).map(PartitionID.init) {
            let owners = before.owners(of: partition)
            for node in after.owners(of: partition) where !owners.contains(node) { gained[node, default: 0] += 1 }
        }
        let bytesOfPartition = ChangeEstimate(status, gained: [:], leaving: []).bytesOfPartition
        let members = status.members
        let disks = after.members.map(\.node).map { node in
            let report = status.report(of: node)
            let (bytes, overflows) = gained[node, default: 0].multipliedReportingOverflow(by: bytesOfPartition)
            let fetched = overflows ? .max : bytes
            // What a change in progress has fetched is already missing from the free space.
            let remaining = fetched - min(fetched, report?.transfers.bytesFetched ?? 0)
            let isGrowing = after.share(of: node).owned > before.share(of: node).owned
            return Disk(
                node: node, name: nodeName(node, among: members), bytesFetched: fetched,
                freeBytesAfter: report?.disk.room.map { $0.freeBytes - min($0.freeBytes, remaining) },
                bytesLacking: isGrowing ? report?.disk.room?.shortfall(for: remaining) ?? 0 : 0)
        }
        self.disks = disks.sorted { ($0.name, $0.node) < ($1.name, $1.node) }
    }

    package func disk(of node: NodeID) -> Disk? { self.disks.first { $0.node == node } }
}
