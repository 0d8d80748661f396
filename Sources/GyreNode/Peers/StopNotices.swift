import GyreBase
import GyreMembership
import GyreMessages

/// The peers that may still have forwarded requests on their way to a stopping node
/// (docs/internals/membership.md#planned-stops).
///
/// A *stop notice* is a ping in which the node declares itself dead. A peer answers with a nack while requests that it
/// has forwarded to the node are unanswered, and then with an ack.
struct StopNotices {
    /// The sequence number of a notice. Probes are numbered from 1.
    static let sequence: UInt64 = 0
    private static let interval = TimeSpan.milliseconds(50)

    /// The peers that have acknowledged a notice, or have been silent for too long.
    private var finished: Set<NodeID> = []
    private var sendAt = Instant.start

    /// Whether the next notices are due. If so, the ones after them are scheduled.
    mutating func takeTurn(at now: Instant) -> Bool {
        guard now >= self.sendAt else { return false }
        self.sendAt = now.advanced(by: Self.interval)
        return true
    }

    mutating func finish(with node: NodeID) { self.finished.insert(node) }

    func isFinished(with node: NodeID) -> Bool { self.finished.contains(node) }
}

extension Node {
    /// Whether this stopping node would fail a forwarded request by exiting now.
    public var isAwaitedByPeers: Bool { !self.unconfirmedPeers.isEmpty }

    private var unconfirmedPeers: [NodeID] {
        // Peers send no requests to a removed node.
        guard self.draining, !self.isBanned else { return [] }
        return self.peers.connected.filter {
            $0 != self.me && self.membership.isAlive($0) && !self.peers.stopNotices.isFinished(with: $0)
        }
    }

    /// Repeats the notice to the peers that have not acknowledged it. Called on every tick.
    mutating func sendStopNotices() {
        guard self.draining, self.peers.stopNotices.takeTurn(at: self.now.instant) else { return }
        var record = self.membership.me
        record.liveness = .dead
        for node in self.unconfirmedPeers {
            // A peer that is running gives up on its requests after the same time without an answer.
            if self.peers.quiet.look(at: node, self.now.instant) >= QuietPeers.most {
                self.peers.stopNotices.finish(with: node)
            } else {
                self.send(node, .membership(.ping(sequence: StopNotices.sequence, gossip: [record])))
            }
        }
    }

    /// Handles a membership message. The node answers stop notices itself, because a stopped `Membership` is silent,
    /// and nodes that stop together would wait for each other.
    mutating func onMembership(from node: NodeID, _ message: MembershipMessage, random: inout SeededRandom) {
        var message = message
        switch message {
        case .ping(StopNotices.sequence, let gossip):
            let isWaiting = self.forwards.contains { $0.to == node }
            let sequence = StopNotices.sequence
            self.send(node, .membership(isWaiting ? .nack(sequence: sequence) : .ack(sequence: sequence, gossip: [])))
            message = .state(gossip)
        case .ack(StopNotices.sequence, _):
            if self.draining { self.peers.stopNotices.finish(with: node) }
        default: break
        }
        self.withMembership(sender: node) { membership, now, out in
            membership.onMessage(message, from: node, at: now, random: &random, into: &out)
        }
    }
}
