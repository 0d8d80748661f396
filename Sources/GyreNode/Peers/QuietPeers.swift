import GyreBase

/// Tracks peers that send no messages at all while requests wait for them. Such a peer may have lost its network long
/// before it is declared dead, so requests bypass it (docs/internals/membership.md). A peer that is merely slow still
/// answers probes, so requests wait for it.
struct QuietPeers {
    /// How often a waiting request checks whether its peers are silent.
    static let checkInterval = TimeSpan.milliseconds(250)
    /// How long a request waits for a silent peer that no fallback can replace. Including the delay before the first
    /// check, the request is answered within 2 s.
    static let most = TimeSpan.milliseconds(1_500)

    /// For each silent peer, when a waiting request first checked it after its last message.
    private var since: [NodeID: Instant] = [:]

    var isEmpty: Bool { self.since.isEmpty }

    /// Notes that a request is waiting for `node`, and returns how long the node has been observed to be silent.
    @discardableResult
    mutating func look(at node: NodeID, _ now: Instant) -> TimeSpan {
        let since = self.since[node, default: now]
        self.since[node] = since
        return now.since(since)
    }

    /// Whether `node` is silent, so that other nodes should be asked first.
    func contains(_ node: NodeID) -> Bool { self.since[node] != nil }

    /// How long `node` has been observed to be silent.
    func silence(of node: NodeID, at now: Instant) -> TimeSpan { self.since[node].map { now.since($0) } ?? .zero }

    /// Ends the silence of a peer that has sent a message or is dead. A lost connection does not end it.
    mutating func forget(_ node: NodeID) {
        // This runs for every message, so skip the lookup if no peer is silent.
        if !self.since.isEmpty { self.since[node] = nil }
    }
}
