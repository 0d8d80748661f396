import GyreBase
package import GyreClient
import GyreMembership
package import GyreMessages

/// The progress of a ring change, as one line of text.
package struct ChangeProgress: Sendable {
    package let line: String
    /// What keeps the change from continuing, with the remedies.
    package let obstacles: [String]
    /// Whether any node has recently fetched data. A large partition can take long without changing `line`.
    package let isFetching: Bool

    /// Derives the progress from the status of all nodes and the ring report of one node.
    package init(_ status: ClusterStatus, _ ring: RingReport) {
        let members = status.members
        let left = status.reports.map(Transfer.init).reduce(0) { $0 + $1.partitionsLeft }
        let owners = Set(status.reports.flatMap(\.members).filter { $0.ownedSlots > 0 }.map(\.record.node))
        let leaving = members.filter { $0.state == .leaving }
        func names(_ records: [MemberRecord]) -> String { records.map(\.name).sorted().joined(separator: ", ") }
        let isRequested = members.contains { record in
            owners.contains(record.node)
                ? record.state == .leaving || record.state == .removed
                : record.state == .joining && !record.isHeld && record.liveness != .dead
        }
        self.obstacles = PausedFetches(status, ring).problems
        self.isFetching = status.reports.contains { $0.transfers.bytesPerSecond > 0 }
        let comparisons = status.reports.compactMap(\.transfers.rebuildComparisons).reduce(0, &+)
        let dead = members.filter { owners.contains($0.node) && $0.state != .removed && $0.liveness == .dead }
        if !ring.isFormed {
            self.line = "the cluster is still forming"
        } else if ring.isChanging {
            let late = ring.waitsFor.map { node in members.first { $0.node == node }?.name ?? node.description }
            let activity = left > 0 ? "\(countText(left, "partition transfer")) left" : "the ring is changing"
            self.line =
                (ring.isCanceling ? "the ring change is being canceled" : activity)
                + (late.isEmpty ? "" : ", waiting for \(late.joined(separator: ", "))")
        } else if status.isRingChanging {
            self.line = "the ring is changing"
        } else if comparisons > 0 {
            self.line =
                "\(countText(comparisons, "comparison")) left to rebuild the data"
                + (dead.isEmpty
                    ? ""
                    : ", which cannot finish until \(names(dead)) \(dead.count == 1 ? "is" : "are") back, replaced or removed")
        } else if isRequested {
            self.line = "the change has not started yet" + (dead.isEmpty ? "" : ", waiting for \(names(dead))")
        } else if left > 0 {
            self.line = "\(countText(left, "partition")) to hand over"
        } else if case let silent = leaving.filter({ status.report(of: $0.node) == nil }), !silent.isEmpty {
            self.line = "waiting for a response from \(names(silent))"
        } else if !leaving.isEmpty {
            self.line = "data handed over; waiting for the other nodes to drop \(names(leaving)) from their ring"
        } else {
            self.line = "no ring change is in progress"
        }
    }
}
