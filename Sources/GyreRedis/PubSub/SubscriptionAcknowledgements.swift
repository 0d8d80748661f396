import GyreBase
import NIOCore

/// Tracks which updates of this node's subscriber counts each peer has acknowledged, and the replies that wait for
/// these acknowledgements.
///
/// A peer sends a message only to nodes whose subscriptions it knows. The reply to `SUBSCRIBE` therefore waits until
/// the peers know of the subscription. The wait is short, because one unhealthy node must not block the subscribers of
/// all others.
struct SubscriptionAcknowledgements {
    private struct Waiter {
        let serial: UInt64
        let since: Instant
        let body: () -> Void
    }

    /// How long a reply waits for a peer.
    private static let waitMax = TimeSpan.seconds(1)
    /// How long a reply waits for a peer that is slow, is unreachable, or has made an earlier reply time out. A peer
    /// whose disk is slow still answers within this time.
    private static let slowWaitMax = TimeSpan.milliseconds(50)
    /// An update that is not acknowledged is repeated this often.
    private static let repeatInterval = TimeSpan.milliseconds(250)

    /// The serial number of the last update with a new subscription.
    var required: UInt64 = 0
    private var acknowledged: [NodeID: UInt64] = [:]
    /// The peers that have made a reply time out, and have not answered since.
    private var silent: Set<NodeID> = []
    /// The waiters in arrival order. Their number is bounded, because each belongs to a pending command.
    private var waiters = CircularBuffer<Waiter>()
    /// Nil when all peers had acknowledged `required` at the last check.
    private var repeatAt: Instant?

    func isMissing(_ serial: UInt64, from peers: [NodeID]) -> Bool {
        peers.contains { self.acknowledged[$0, default: 0] < serial }
    }

    /// Records that an update has been sent that requests acknowledgements. It also covers all earlier updates.
    mutating func noteSent(at now: Instant) { self.repeatAt = now.advanced(by: Self.repeatInterval) }

    mutating func note(_ serial: UInt64, from node: NodeID) {
        self.acknowledged[node] = max(serial, self.acknowledged[node, default: 0])
        self.silent.remove(node)
    }

    mutating func forget(_ node: NodeID) {
        self.acknowledged[node] = nil
        self.silent.remove(node)
    }

    mutating func addWaiter(for serial: UInt64, at now: Instant, _ body: @escaping () -> Void) {
        self.waiters.append(Waiter(serial: serial, since: now, body: body))
        if self.repeatAt == nil { self.noteSent(at: now) }
    }

    /// Removes the waiters that need not wait any longer, and returns their callbacks.
    mutating func takeFinished(peers: [NodeID], isPrompt: (NodeID) -> Bool, at now: Instant) -> [() -> Void] {
        var finished: [() -> Void] = []
        while let waiter = self.waiters.first {
            let waited = now.since(waiter.since)
            if waited < Self.slowWaitMax, self.isMissing(waiter.serial, from: peers) { break }
            let missing = peers.filter { self.acknowledged[$0, default: 0] < waiter.serial }
            if waited >= Self.waitMax { self.silent.formUnion(missing) }
            if missing.contains(where: { !self.silent.contains($0) && isPrompt($0) }) { break }
            finished.append(self.waiters.removeFirst().body)
        }
        return finished
    }

    /// The peers that should be asked again for an acknowledgement now.
    mutating func takeOverdue(among peers: [NodeID], at now: Instant) -> [NodeID] {
        guard let repeatAt = self.repeatAt, now >= repeatAt else { return [] }
        let overdue = peers.filter { self.acknowledged[$0, default: 0] < self.required }
        self.repeatAt = overdue.isEmpty ? nil : now.advanced(by: Self.repeatInterval)
        return overdue
    }
}
