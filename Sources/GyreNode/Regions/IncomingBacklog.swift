import GyreBase
import GyreMessages

/// The backlog that the nodes of another region have yet to send to the local region, according to their latest
/// reports.
struct IncomingBacklog {
    private struct Report {
        let backlog: LinkBacklog
        /// The hash of the reporting node's view of its region.
        let view: UInt64
        let receivedAt: Instant
    }

    /// The tag of the request that accompanies each ping. `RegionState.nextTag` never returns it.
    static let tag: UInt64 = 1
    /// Reports arrive every second. After this time without one, the node may have changes that it could not report.
    private static let reportLifetime = TimeSpan.seconds(3)

    private var reports: [NodeID: Report] = [:]

    mutating func note(_ backlog: LinkBacklog, of node: NodeID, inView view: UInt64, at now: Instant) {
        self.reports[node] = Report(backlog: backlog, view: view, receivedAt: now)
    }

    /// Discards the reports of all nodes except `nodes`.
    mutating func keep(only nodes: [NodeID]) { self.reports = self.reports.filter { nodes.contains($0.key) } }

    /// The greatest possible age of a change that has not arrived; nil unless all `nodes` have reported.
    func lagMilliseconds(of nodes: [NodeID], at now: Instant) -> UInt64? {
        var lags: [UInt64] = []
        for node in nodes {
            guard let report = self.reports[node] else { return nil }
            let age = now.since(report.receivedAt)
            let silence = age > Self.reportLifetime ? UInt64(clamping: age.wholeMilliseconds) : 0
            lags.append(min(report.backlog.lagMilliseconds, UInt64.max - silence) + silence)
        }
        return lags.max()
    }

    /// Whether all `nodes` have compared all their partitions, and all records that differed were acknowledged.
    ///
    /// All reports must be based on the same `RegionView`. Otherwise a partition could have been skipped, by moving to
    /// a node that had already reported.
    func isCompared(by nodes: [NodeID], inView view: UInt64) -> Bool {
        guard !nodes.isEmpty else { return false }
        return nodes.allSatisfy { node in
            guard let report = self.reports[node] else { return false }
            return report.view == view && report.backlog.uncompared == 0
        }
    }
}
