public import GyreBase

/// The messages of the membership protocol (SWIM §3 and §4). They use the ordinary peer connections.
public enum MembershipMessage: Hashable, Sendable {
    /// A liveness probe. The receiver answers with an `ack` that has the same sequence number.
    case ping(sequence: UInt64, gossip: [MemberRecord])
    /// The reply to a `ping`. As the reply to a `pingRequest`, it reports that the target answered.
    case ack(sequence: UInt64, gossip: [MemberRecord])
    /// Asks the receiver to ping `target`, which has not answered the sender (SWIM §3.1).
    case pingRequest(sequence: UInt64, target: NodeID, gossip: [MemberRecord])
    /// All of the sender's member records, with a request for all of the receiver's.
    case stateRequest([MemberRecord])
    /// All of the sender's member records. A shutdown or removal notice contains only the affected record.
    case state([MemberRecord])
    /// Reports that the target of a `pingRequest` did not answer the indirect ping either. This shows the requester
    /// that its own network works (Lifeguard §IV-A).
    case nack(sequence: UInt64)
    /// Reports of failed probes. Each distinct accuser shortens the suspicion timeout (Lifeguard §IV-B).
    case accusations([Accusation])
}

/// A member's report that another member did not answer its probe.
public struct Accusation: Hashable, Sendable {
    /// The node that did not answer.
    public let node: NodeID
    /// The accused incarnation. The accusation does not affect later incarnations.
    public let incarnation: UInt64
    /// The node whose probe failed.
    public let accuser: NodeID

    public init(node: NodeID, incarnation: UInt64, accuser: NodeID) {
        self.node = node
        self.incarnation = incarnation
        self.accuser = accuser
    }

    /// Whether every field is within its limits. Received accusations must pass this check.
    var isValid: Bool {
        self.node.rawValue != 0 && self.accuser.rawValue != 0 && self.accuser != self.node
            && self.incarnation <= MemberRecord.counterMax
    }
}

/// An action that the shell must perform after an input. Effects are performed in order.
public enum MembershipEffect: Hashable, Sendable {
    /// Send the message over any connection to the node. Drop it if there is none, since the protocol tolerates loss.
    case send(to: NodeID, MembershipMessage)
    /// Open a connection, unless one to this address is open or being opened. Report success with `onPeerUp`. A failure
    /// needs no report, because the dial is retried.
    case dial(PeerAddress)
    /// The liveness of another member changed. `old` is nil for a new member.
    case memberChanged(NodeID, old: Liveness?, new: Liveness)
    /// `ringVersion` changed, so the ring must be recomputed.
    case ringChanged
    /// This node now owns its share of the ring. Emitted at most once per process lifetime.
    case becameNormal
    /// Store `members` on disk for the next start. This is not urgent, because any member can resend lost records.
    case persist
    /// Record the current or the previous format in the data directory. This must finish before any
    /// later effect is performed.
    case keepFormat(isCurrent: Bool)
    /// Another process seems to use this node's ID, or the address is an unknown alias of this node's own address.
    case duplicateIdentity(PeerAddress)
    /// A peer remembers a higher lease number than this node has, so the disk was restored from a copy.
    case diskIsBehind
}

extension MembershipMessage {
    /// Whether the sender waits for an answer.
    var asks: Bool {
        switch self {
        case .ping, .pingRequest, .stateRequest: true
        case .ack, .state, .nack, .accusations: false
        }
    }
}
