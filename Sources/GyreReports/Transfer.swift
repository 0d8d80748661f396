package import GyreMessages

/// The partition transfers to and from one node, derived from the counters in its report.
package struct Transfer: Sendable {
    /// The number of partitions that the node still has to receive or hand over.
    package let partitionsLeft: UInt64
    /// The rate at which the node has fetched data in the last 10 seconds.
    package let bytesPerSecond: UInt64
    /// The estimated time left at that pace. Nil if there is nothing to fetch, or no partition has arrived in that time.
    package let estimateSeconds: UInt64?

    package init(_ report: StatusReport) {
        func figure(_ name: String) -> UInt64 { report.counter(name) ?? 0 }
        let missing = figure("transfer_partitions_missing")
        self.partitionsLeft = missing + figure("transfer_partitions_foreign")
        if let rate = report.counter(StatusReport.transferRate) {
            self.bytesPerSecond = rate
            self.estimateSeconds = report.counter(StatusReport.transferSecondsLeft)
            return
        }
        // Older versions report only their totals since the change began.
        let elapsed = figure("transfer_milliseconds")
        self.bytesPerSecond = elapsed == 0 || missing == 0 ? 0 : figure("transfer_bytes") * 1_000 / elapsed
        let done = figure("transfer_partitions_gained") - min(missing, figure("transfer_partitions_gained"))
        self.estimateSeconds = missing == 0 || done == 0 ? nil : elapsed * missing / done / 1_000
    }
}
