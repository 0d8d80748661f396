import GyreBase
import GyreClient
import GyreMembership
import GyreMessages

/// Waits until gossip has spread a removal to the running nodes.
///
/// Any node may validate the operator's next command. A node that still counts the removed node as an owner would
/// accept another removal that leaves fewer than N nodes.
struct RemovalWaiter {
    private static let pollInterval = Duration.milliseconds(100)
    private static let replyTimeout = Duration.seconds(1)
    private static let timeout = Duration.seconds(10)

    let client: GyreClient
    let removed: Set<NodeID>

    /// Waits for the nodes to confirm the removal. It has already succeeded, so a missing confirmation causes only a
    /// warning.
    func wait() async throws {
        let deadline = ContinuousClock.now + Self.timeout
        while let reason = await self.reasonToWait() {
            guard ContinuousClock.now < deadline else {
                return StandardStreams.writeError(
                    "gyre: warning: \(reason); check 'gyre status' before you remove another node")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func reasonToWait() async -> String? {
        let status: ClusterStatus
        do {
            status = try await self.client.gatherStatus(timeout: Self.replyTimeout, acceptsMissingFigures: true)
        } catch {
            return "cannot check that all nodes know of the removal (\(error.message))"
        }
        let names = status.members.filter { self.isAwaited($0, in: status) }.map(\.name).sorted()
        return names.isEmpty ? nil : "the removal has not been confirmed by \(names.joined(separator: ", "))"
    }

    private func isAwaited(_ member: MemberRecord, in status: ClusterStatus) -> Bool {
        guard member.state != .removed, !self.removed.contains(member.node) else { return false }
        guard let report = status.report(of: member.node) else { return member.liveness == .alive }
        return report.members.contains { self.removed.contains($0.record.node) && $0.record.state != .removed }
    }
}
