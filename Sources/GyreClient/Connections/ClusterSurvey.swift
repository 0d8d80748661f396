import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import NIOCore

/// Detects whether a client's cluster was replaced by a new one, as after `cluster/down --wipe; cluster/up`.
///
/// The cluster counts as replaced if all configured addresses report the same other cluster, and no known member still
/// answers for the old one. Without the second condition, a client with one address would leave a running cluster when
/// that address is reused.
///
/// One such check is called a *survey*. It only reads the `Welcome` of each handshake, and never sends a login or a
/// request. This class is confined to one event loop.
final class ClusterSurvey {
    /// The most members of the old cluster that are asked.
    private static let membersMax = 16
    /// The time between two surveys. It is longer than the retry pause of an operation, so operations do not wait for
    /// one survey after another.
    private static let interval = TimeAmount.milliseconds(250)

    private var isRunning = false
    /// Whether the last survey found a new cluster.
    private var foundSuccessor = false
    private var nextStart = NIODeadline.distantPast
    private let seeds: [PeerAddress]
    private let view: ClusterView
    private let options: ClientOptions
    private let encryption: ConnectionEncryption?
    private let loop: any EventLoop

    init(
        seeds: [PeerAddress], view: ClusterView, options: ClientOptions, encryption: ConnectionEncryption?,
        loop: any EventLoop
    ) {
        self.seeds = seeds
        self.view = view
        self.options = options
        self.encryption = encryption
        self.loop = loop
    }

    /// Whether an operation that no node accepted should be retried, because a survey is in progress or has just found
    /// a new cluster.
    var isWorthRetrying: Bool { self.isRunning || self.foundSuccessor && .now() < self.nextStart }

    /// Starts a survey, unless one is in progress or has just ended. Calls `onReplaced` if it finds a new cluster.
    func start(onReplaced: @escaping (ExpectedCluster) -> Void) {
        guard !self.isRunning, self.nextStart <= .now() else { return }
        self.isRunning = true
        self.foundSuccessor = false
        self.readWelcomes(of: self.seeds) { welcomes in
            guard let successor = self.view.cluster.successor(namedBy: welcomes) else { return self.finish() }
            self.readWelcomes(of: self.otherMembers) { others in
                self.finish()
                self.foundSuccessor = !others.compactMap(\.self).contains(where: self.view.cluster.includes)
                if self.foundSuccessor { onReplaced(successor) }
            }
        }
    }

    private func finish() {
        self.isRunning = false
        self.nextStart = .now() + Self.interval
    }

    /// The addresses of the members that are not seeds, with dead members last. It is empty for a client of a Unix
    /// socket.
    private var otherMembers: [PeerAddress] {
        guard self.seeds.allSatisfy({ $0.socketPath == nil }) else { return [] }
        let others = self.view.members.filter { !self.seeds.contains($0.address) }
        let ordered = others.filter { $0.liveness != .dead } + others.filter { $0.liveness == .dead }
        return ordered.prefix(Self.membersMax).map(\.address)
    }

    /// Calls `then` with the `Welcome` from each address, or nil for an address that did not send one.
    private func readWelcomes(of addresses: [PeerAddress], then: @escaping ([Welcome?]) -> Void) {
        guard !addresses.isEmpty else { return then([]) }
        var welcomes = [Welcome?](repeating: nil, count: addresses.count)
        var waiting = addresses.count
        for (index, address) in addresses.enumerated() {
            let connection = NodeConnection(
                to: address, options: self.options, encryption: self.encryption, loop: self.loop
            ) { welcome in
                welcomes[index] = welcome
                return "was contacted only to read its cluster ID"
            }
            // The connection never opens, so this call is not sent. It completes when the connection ends.
            connection.send(StatusQuestion.clientRequest, deadline: .distantFuture) { _ in
                waiting -= 1
                if waiting == 0 { then(welcomes) }
            }
        }
    }
}
