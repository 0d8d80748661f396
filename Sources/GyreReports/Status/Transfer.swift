package import GyreMessages

/// The partition transfers to and from one node.
package struct Transfer: Sendable {
    /// The number of partitions that the node still has to receive or hand over.
    package let partitionsLeft: UInt64
    /// The rate at which the node has fetched data in the last 10 seconds.
    package let bytesPerSecond: UInt64
    /// The estimated time left at that pace. Nil if there is nothing to fetch, or no partition has arrived in that time.
    package let estimateSeconds: UInt64?

    package init(_ report: NodeStatus) {
        self.partitionsLeft = report.transfers.partitionsMissing + report.transfers.partitionsForeign
        self.bytesPerSecond = report.transfers.bytesPerSecond
        self.estimateSeconds = report.transfers.secondsLeft
    }
}
