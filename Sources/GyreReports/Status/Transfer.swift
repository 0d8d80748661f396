package import GyreMessages

/// The partition transfers to and from one node, derived from the counters in its report.
package struct Transfer: Sendable {
    /// The number of partitions that the node still has to receive or hand over.
    package let partitionsLeft: UInt64
    /// The rate at which the node has fetched data in the last 10 seconds.
    package let bytesPerSecond: UInt64
    /// The estimated time left at that pace. Nil if there is nothing to fetch, or no partition has arrived in that time.
    package let estimateSeconds: UInt64?

    package init(_ report: NodeStatus) {
        func figure(_ name: String) -> UInt64 { report.counter(name) ?? 0 }
        let missing = figure("transfer_partitions_missing")
        self.partitionsLeft = missing + figure("transfer_partitions_foreign")
        self.bytesPerSecond = figure(NodeStatus.transferRate)
        self.estimateSeconds = report.counter(NodeStatus.transferSecondsLeft)
    }
}
