import ArgumentParser
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Waits for a ring change to finish, and prints its progress.
struct ChangeWaiter {
    private static let pollInterval = Duration.milliseconds(250)

    let client: GyreClient
    let isQuiet: Bool
    /// Whether the status shows that the awaited request has been withdrawn.
    var isCanceled: (ClusterStatus) -> Bool = { _ in false }

    /// Polls until `isDone` returns true and no ring change is in progress. Fails if there is no progress for
    /// `stallTimeout`.
    func wait(
        _ what: String, stallTimeout: Duration = .seconds(120), until isDone: (ClusterStatus) -> Bool
    ) async throws {
        let clock = ContinuousClock()
        var moved = clock.now
        var last = ""
        var obstacles: [String] = []
        var heard: Set<NodeID> = []
        var hasAskedNodeLeft = false
        while true {
            // A failed poll is ignored, because a node may be stopping or briefly unresponsive.
            if let status = try? await self.client.gatherStatus(), let ring = try? await self.client.ringReport() {
                // A node that responded to an earlier poll but missed this one may still be changing its ring.
                heard.formUnion(status.reports.map(\.me))
                let isLate = status.members.contains {
                    heard.contains($0.node) && $0.state != .removed && $0.liveness == .alive
                        && status.report(of: $0.node) == nil
                }
                hasAskedNodeLeft =
                    isDone(status)
                    && status.reports.contains { report in
                        report.members.contains { $0.record.node == report.me && $0.record.state == .removed }
                    }
                if ring.isFormed, !ring.isChanging, !status.isRingChanging, !isLate, isDone(status) { return }
                if self.isCanceled(status) { throw CommandFailure(.quorumMissed, "'\(what)' was canceled") }
                let progress = ChangeProgress(status, ring)
                let line = progress.line
                if progress.isFetching { moved = clock.now }
                if progress.obstacles.count > obstacles.count, !self.isQuiet {
                    for obstacle in progress.obstacles { StandardStreams.writeError("\(what): \(obstacle)") }
                }
                obstacles = progress.obstacles
                if line != last {
                    last = line
                    moved = clock.now
                    if !self.isQuiet { StandardStreams.writeError("\(what): \(line)") }
                }
            } else if hasAskedNodeLeft {
                // Done: the client could reach only the leaving node, through its admin socket, and that node has
                // stopped.
                return
            }
            guard clock.now - moved < stallTimeout else {
                throw CommandFailure(
                    .quorumMissed,
                    "'\(what)' has made no progress for \(stallTimeout.components.seconds) "
                        + "s\(last.isEmpty ? "" : " (\(last))"). " + obstacles.map { "\($0). " }.joined()
                        + "It continues in the background. "
                        + "Check it with 'gyre status'.",
                    mayHaveHappened: true
                )
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }
}

extension ClusterStatus {
    /// The ID that a node has now. It gets a new one whenever its store is rebuilt.
    func successor(of node: NodeID) -> NodeID {
        var current = node
        for _ in self.members { current = self.members.first { $0.replaces == current }?.node ?? current }
        return current
    }

    /// The record that `node` reports of itself, which is never outdated; nil if it did not answer.
    func ownRecord(of node: NodeID) -> MemberRecord? {
        self.report(of: node)?.members.first { $0.record.node == node }?.record
    }
}
