import GyreAdmin
import GyreBase
import GyreMembership
import GyreNode

/// What an orchestrator such as Kubernetes has told the node or learned from it.
struct Orchestration {
    /// The end of the latest `StoppingNotice`.
    fileprivate var stoppingUntil: Instant?
    /// When the node last told a readiness probe that it counts as a replica.
    fileprivate var readyAt: Instant?
}

/// Supports stops that do not take a second replica down (docs/operating/kubernetes.md).
extension NodeShell {
    /// The shipped readiness probe needs 6 seconds to fail three times, and proxies need a moment to follow.
    private static let probeDelay = TimeSpan.seconds(8)

    func noteStopping() -> StoppingNotice.Answer {
        self.orchestration.stoppingUntil = self.now.instant.advanced(by: .seconds(StoppingNotice.seconds))
        return StoppingNotice.Answer()
    }

    var isAboutToStop: Bool { self.orchestration.stoppingUntil.map { self.now.instant < $0 } ?? false }

    /// Answers a probe of `/readyz?replica`. Returns why the node does not count as a replica, or nil if it does.
    func probeReplica() -> String? {
        if let shortcoming = self.node.replicaShortcoming { return shortcoming }
        self.orchestration.readyAt = self.now.instant
        return nil
    }

    /// Whether this node is leaving, but may still receive new clients because it has recently passed a probe.
    var isLeavingUnnoticed: Bool {
        guard self.node.membership.me.state == .leaving, let readyAt = self.orchestration.readyAt else { return false }
        return self.now.instant.since(readyAt) < Self.probeDelay
    }
}
