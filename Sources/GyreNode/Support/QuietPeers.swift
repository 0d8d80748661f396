import GyreBase

/// Peers that let requests wait and say nothing at all meanwhile. They may have lost the network, long before anybody takes them for dead, so
/// requests go past them (docs/internals/membership.md). One that is merely slow answers probes, and is waited for.
struct QuietPeers {
    /// How often a request that waits looks whether its peers say anything.
    static let checkInterval = TimeSpan.milliseconds(250)
    /// So long is a peer waited for where nobody can stand in for it. With the first look, a request is answered within 2 s.
    static let most = TimeSpan.milliseconds(1_500)

    /// When each was first found waited for, since it last said anything.
    private var since: [NodeID: Instant] = [:]

    var isEmpty: Bool { self.since.isEmpty }

    /// A request has waited for `node`; returns for how long that has said nothing, as far as anybody has looked.
    @discardableResult
    mutating func look(at node: NodeID, _ now: Instant) -> TimeSpan {
        let since = self.since[node, default: now]
        self.since[node] = since
        return now.since(since)
    }

    /// Whether others should be asked first.
    func contains(_ node: NodeID) -> Bool { self.since[node] != nil }

    /// For how long it has said nothing, as far as anybody has looked.
    func silence(of node: NodeID, at now: Instant) -> TimeSpan { self.since[node].map { now.since($0) } ?? .zero }

    /// A peer says something, or is dead. A connection that is lost does not end its silence.
    mutating func forget(_ node: NodeID) {
        // Asked with every message.
        if !self.since.isEmpty { self.since[node] = nil }
    }
}
