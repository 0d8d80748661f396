import GyreAdmin
import GyreBase
import GyreMembership
import GyreNode

/// Supports stops that do not take a second replica down (docs/operating/kubernetes.md).
final class Orchestration {
    private unowned let shell: NodeShell
    /// The end of the latest `StoppingNotice`.
    private var stoppingUntil: Instant?
    /// When the node last told a readiness probe that it counts as a replica.
    private var readyAt: Instant?

    init(_ shell: NodeShell) { self.shell = shell }

    /// The shipped readiness probe needs 6 seconds to fail three times, and proxies need a moment to follow.
    private static let probeDelay = TimeSpan.seconds(8)

    func noteStopping() -> Acknowledgment {
        self.stoppingUntil = self.shell.now.instant.advanced(by: .seconds(StoppingNotice.seconds))
        return Acknowledgment()
    }

    var isAboutToStop: Bool { self.stoppingUntil.map { self.shell.now.instant < $0 } ?? false }

    /// Answers a probe of `/readyz?replica`. Returns why the node does not count as a replica, or nil if it does.
    func probeReplica() -> String? {
        if let shortcoming = self.shell.node.replicaShortcoming { return shortcoming }
        self.readyAt = self.shell.now.instant
        return nil
    }

    /// Whether this node is leaving, but may still receive new clients because it has recently passed a probe.
    var isLeavingUnnoticed: Bool {
        guard self.shell.node.membership.me.state == .leaving, let readyAt = self.readyAt else { return false }
        return self.shell.now.instant.since(readyAt) < Self.probeDelay
    }
}
