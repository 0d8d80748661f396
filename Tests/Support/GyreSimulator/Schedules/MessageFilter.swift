import GyreBase
import GyreMessages

/// The messages that a schedule can hold or drop. All others, such as gossip, always pass.
enum MessageKind: String, CaseIterable, Sendable {
    /// A request for a lock or for a promise.
    case lock
    /// The release of a lock.
    case unlock
    /// A read without a lock.
    case fetch
    /// The answer to `lock` or `fetch`.
    case answer
    case proposal
    case confirmation
    /// A hint, a repair, or a write without a ballot.
    case copy
    /// The answer to `proposal`, `confirmation` or `copy`.
    case ack
    /// A request that is forwarded to an owner, or its response.
    case forward
    /// A report of the sender's ballot counter, or of the ballot that it has promised for all keys.
    case counter
    /// An anti-entropy message. A node with a new disk also uses these to fetch its data.
    case exchange
    /// A message that locks the keys of a transaction or prepares it.
    case prepare
    /// A transaction's decision and its outcome.
    case decision
    /// The last step of a round of garbage collection.
    case collect

    init?(_ message: PeerMessage) {
        switch message {
        case .lock(.acquire), .lock(.acquireAndRead), .lock(.promise), .lock(.renew): self = .lock
        case .lock(.release), .lock(.withdraw): self = .unlock
        case .lock(.outbid(0, _)), .lock(.floor): self = .counter
        case .lock, .fetched: self = .answer
        case .fetch, .fetchTail: self = .fetch
        case .replicate(_, _, _, _, .proposal): self = .proposal
        case .replicate(_, _, _, _, .confirmation), .replicate(_, _, _, _, .reaffirmation): self = .confirmation
        case .replicate, .hint: self = .copy
        case .replicated: self = .ack
        case .forward, .forwarded: self = .forward
        case .exchange, .exchanged: self = .exchange
        case .transaction(_, .recover), .transaction(_, .accept), .transaction(_, .outcome): self = .decision
        case .transaction: self = .prepare
        case .tombstones(.drop): self = .collect
        default: return nil
        }
    }
}

/// A rule that holds, drops or passes certain kinds of messages on certain links.
struct MessageRule: Sendable {
    enum Action: Sendable {
        case hold
        case drop
        case pass
    }

    /// One direction between two nodes of a schedule; nil stands for any node.
    struct Link: Sendable {
        let from: Int?
        let to: Int?
    }

    let action: Action
    var kinds: Set<MessageKind> = []
    var links: [Link] = []

    func matches(_ kind: MessageKind, from: Int, to: Int) -> Bool {
        self.kinds.contains(kind) && self.links.contains { $0.from ?? from == from && $0.to ?? to == to }
    }
}

/// Applies the rules of a schedule to the messages between nodes. The last rule that matches a message decides.
struct MessageFilter {
    /// A message that a `hold` rule has delayed. It counts as having reached the receiving machine, but not its
    /// process.
    struct DelayedMessage {
        let message: PeerMessage
        let kind: MessageKind
        let from: Int
        /// The identity that the sender had, which changes when it loses its disk.
        let sender: NodeID
        let to: Int
        let receiverIncarnation: UInt64
    }

    /// The maximum number of held messages. Further ones are dropped.
    static let delayedMax = 4_096

    /// The indices of the machines, in the order of `Schedule.nodeNames`.
    let machines: [Int]
    var rules: [MessageRule] = []
    private var delayed: [DelayedMessage] = []

    init(machines: [Int]) { self.machines = machines }

    /// Whether a message is held or dropped instead of being sent.
    mutating func intercepts(_ message: PeerMessage, from: SimNode, to: SimNode) -> Bool {
        guard let kind = MessageKind(message),
            let rule = self.rules.last(where: { self.applies($0, to: kind, from: from.index, to: to.index) })
        else { return false }
        if rule.action == .hold, self.delayed.count < Self.delayedMax {
            self.delayed.append(
                DelayedMessage(
                    message: message, kind: kind, from: from.index, sender: from.id, to: to.index,
                    receiverIncarnation: to.incarnationNumber))
        }
        return rule.action != .pass
    }

    /// Removes and returns the held messages that match a rule, in the order in which they were sent.
    mutating func takeDelayed(matching rule: MessageRule) -> [DelayedMessage] {
        let all = self.delayed
        self.delayed = all.filter { !self.applies(rule, to: $0.kind, from: $0.from, to: $0.to) }
        return all.filter { self.applies(rule, to: $0.kind, from: $0.from, to: $0.to) }
    }

    private func applies(_ rule: MessageRule, to kind: MessageKind, from: Int, to: Int) -> Bool {
        guard let from = self.machines.firstIndex(of: from), let to = self.machines.firstIndex(of: to) else {
            preconditionFailure("a machine has no name in the schedule")
        }
        return rule.matches(kind, from: from, to: to)
    }
}
