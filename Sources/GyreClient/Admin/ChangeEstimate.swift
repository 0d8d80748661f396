package import GyreBase
import GyreMembership
import GyreMessages

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Estimates how long a ring change takes without client load. This is the time for which `--wait` blocks.
package struct ChangeEstimate: Sendable {
    /// The time that the nodes need to agree on the change and on its completion.
    private static let agreementSeconds = 1.0

    /// The average size of one replica of one partition on the nodes that answered.
    package let bytesOfPartition: UInt64
    /// The time from the command until the new ring is in force and the leaving nodes have stopped.
    package let seconds: Double

    /// - Parameters:
    ///   - status: the cluster before the change.
    ///   - gained: how many partitions each node gains.
    ///   - leaving: the nodes that hand over all their data.
    package init(_ status: ClusterStatus, gained: [NodeID: Int], leaving: [NodeID]) {
        func slots(_ node: NodeID) -> Double {
            Double(status.reports.first?.members.first { $0.record.node == node }?.ownedSlots ?? 0)
        }
        let owned = status.reports.reduce(0) { $0 + slots($1.me) }
        func average(_ figure: (NodeStatus) -> UInt64) -> Double {
            owned == 0 ? 0 : status.reports.reduce(0) { $0 + Double(figure($1)) } / owned
        }
        let (keys, bytes) = (average(\.keys), average(\.diskBytes))
        let all = Double(max(1, gained.values.reduce(0, +)))
        let fetching = gained.map { node, count -> Double in
            let pace = status.report(of: node)?.transfers.pace ?? TransferPace()
            let rate = pace.keysPerSecond(share: Double(count) / all)
            return Double(count) * max(keys / rate, bytes / Double(max(1, pace.bytes)))
        }
        let replicas = Double(status.reports.first?.replicas ?? 0)
        let handing = leaving.map { node -> Double in
            let pace = status.report(of: node)?.transfers.pace ?? TransferPace()
            // Estimate the non-empty partitions, as only they take time. Keys fall into partitions at random.
            let filled = slots(node) * (1 - exp(-keys))
            let pages = (keys / Double(max(1, pace.pageKeys))).rounded(.up)
            return filled * (replicas + pages) / Double(max(1, pace.handoverSteps))
        }
        self.bytesOfPartition = UInt64(exactly: bytes.rounded(.down)) ?? .max
        self.seconds = Self.agreementSeconds + (fetching.max() ?? 0) + (handing.max() ?? 0)
    }
}
