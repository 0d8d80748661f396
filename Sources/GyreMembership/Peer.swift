internal import GyreBase

/// A member's record, together with local state about that member that is never sent.
struct Peer: Sendable {
    var record: MemberRecord
    /// The address of the open outbound connection, if there is one.
    var link: PeerAddress?
    /// The schedule for dialling the peer while it is unconnected.
    var dial = Backoff()
    /// When to request the peer's full state next. `distantFuture` once the states have been exchanged.
    var askAt = Instant.distantFuture
    /// How many more times the record is piggybacked on a message (SWIM §4.1).
    var newsLeft = 0
    /// When the current suspicion began.
    var suspectedAt = Instant.start
    /// The members whose probes of this suspect are known to have failed. All but the first count as confirmations.
    var accusers: [NodeID] = []
    /// How many more times the accusations are gossiped.
    var accusationsLeft = 0
    /// When the suspect is declared dead. `distantFuture` if the peer is not a suspect.
    var deadAt = Instant.distantFuture
    /// When to ping a suspect or dead peer next. The ping carries the peer's record, so that it can refute its state.
    var pingAt = Instant.distantFuture
    /// When this process began to consider the peer dead, or nil if it is not dead.
    var deadSince: Instant?
    /// When the peer was last heard from.
    var heardAt: Instant?
}

/// Exponential backoff for dials. Jitter keeps nodes that start together from dialling at the same time.
struct Backoff: Hashable, Sendable {
    /// Dials since the last success.
    private(set) var attempts = 0
    /// When the backoff was last reset.
    private(set) var since = Instant.start
    /// When the next dial is due.
    private(set) var next = Instant.start

    /// Resets the delay and makes a dial due immediately.
    mutating func reset(at now: Instant) { self = Backoff(attempts: 0, since: now, next: now) }

    /// Records a dial and schedules the next one after 50% to 100% of the delay. The delay is capped at `most`.
    mutating func advance(at now: Instant, least: TimeSpan, most: TimeSpan, random: inout SeededRandom) {
        let doubled = least.nanoseconds << Int64(min(self.attempts, 12))
        let delay = max(1, min(most.nanoseconds, doubled))
        self.attempts += 1
        self.next = now.advanced(by: TimeSpan(nanoseconds: random.within(delay / 2...delay)))
    }
}

/// A configured address where a member of the cluster should be.
struct Seed: Sendable {
    /// The address as configured.
    let address: PeerAddress
    /// The node that last answered at this address. A seed may be an alias of a member's published address.
    var node: NodeID?
    /// Whether the last handshake was refused, because the seed belongs to another cluster or has different ring
    /// settings.
    var refuses = false
    /// The schedule for dialling the seed while it is unconnected.
    var dial = Backoff()
}

/// A connection to a node whose `MemberRecord` has not been received yet.
struct Stranger: Sendable {
    /// The ID that the node gave in the handshake.
    let node: NodeID
    /// The address that was dialled.
    let address: PeerAddress
    /// When to request the node's full state next.
    var askAt: Instant
}

/// A ping that waits for its ack.
struct Probe: Sendable {
    /// The sequence number that the ack must carry.
    let sequence: UInt64
    /// The node being probed.
    let target: NodeID
    /// When the current stage, direct or indirect probing, times out.
    var deadline: Instant
    /// Whether the second stage has begun, in which the ping is repeated and other peers probe indirectly.
    var othersAsked = false
    /// The number of peers that were asked to probe indirectly.
    var helpers = 0
    /// The number of indirectly probing peers that reported no ack from the target.
    var nacks = 0
}

/// A ping sent on behalf of another member (SWIM §3.1).
struct Relay: Sendable {
    /// The sequence number that the target's ack will carry.
    let sequence: UInt64
    /// The node that sent the ping request.
    let requester: NodeID
    /// The sequence number for the reply to the requester.
    let requesterSequence: UInt64
    /// When to send a nack to the requester. `distantFuture` once it has been sent.
    var nackAt: Instant
    /// When the relay expires.
    let deadline: Instant
}
