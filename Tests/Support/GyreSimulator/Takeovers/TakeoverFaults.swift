import GyreBase
import GyreMembership
import GyreMessages
import GyreNode

/// A rule of takeovers (docs/internals/takeovers.md), with the sequence of faults that loses a write without it.
package enum TakeoverRule: Hashable, Sendable, CaseIterable {
    /// The new node counts toward no strict quorum until the takeover is final.
    case countOnlyWhenFinal
    /// The new node does not count after it has given the position back.
    case countNotAfterWithdrawal
    /// The other nodes ignore the old node.
    case ignoreOldNode
    /// The takeover ends only when all other members have stored it.
    case awaitAllMembers
    /// The new node compares its partitions again after they have stored it.
    case compareAgain
    /// The outcome of a transaction is kept for the old node while it may return.
    case keepOutcomes
}

/// The indices of the machines in a `TakeoverTrial`.
struct TakeoverRoles {
    /// The owners of the trial's key, in the order in which they are locked. `old` is the one that is replaced.
    var first = 0
    var second = 0
    var old = 0
    /// A node that owns only other keys.
    var other = 0
    var new = 0
}

/// Alters the messages of a `TakeoverTrial` as they arrive: delays the news of a takeover, and injects a bug.
struct TakeoverFaults {
    let roles: TakeoverRoles
    /// The rule that the injected bug breaks.
    var brokenRule: TakeoverRule?
    /// For each machine, the members of which it learns only whether they are alive.
    var outdatedMembers: [Int: [NodeID]] = [:]
    /// Whether the outcomes of transactions are lost on their way to the old node.
    var losesOutcomes = false

    /// Returns the message to deliver in place of `message`, or nil if there is none.
    func alter(_ message: PeerMessage, from: Int, to: Int, in world: SimWorld) throws(Violation) -> PeerMessage? {
        let roles = self.roles
        if case .membership(let gossip) = message { return .membership(self.withoutNews(gossip, at: world.nodes[to])) }
        if case .transaction(let id, .outcome) = message, to == roles.old, self.losesOutcomes {
            if self.brokenRule == .keepOutcomes {
                try world.feed(from, .peer(world.nodes[to].id, .transaction(id, .done)))
            }
            return nil
        }
        switch (self.brokenRule, message) {
        case (.countOnlyWhenFinal, .replicated(let tag, .uncounted)),
            (.countNotAfterWithdrawal, .replicated(let tag, .uncounted)):
            return .replicated(tag: tag, .durable)
        case (.ignoreOldNode, _) where from == roles.old && to == roles.first:
            // Disguise the old node as another one, and pass the replies back to it.
            guard [.lock, .unlock, .fetch, .proposal, .confirmation].contains(MessageKind(message)) else {
                return message
            }
            try world.feed(to, .peer(world.nodes[roles.other].id, message))
            return nil
        case (.ignoreOldNode, _) where from == roles.first && to == roles.other:
            guard [.answer, .ack, .counter].contains(MessageKind(message)) else { return message }
            try world.feed(roles.old, .peer(world.nodes[from].id, message))
            // The other node would release a lock that it has not requested.
            if case .lock = message { return nil }
            return message
        case (.awaitAllMembers, .forwarded(let tag, .takeoverView(var view))) where from == roles.other:
            view.storedVersions[world.nodes[to].id] = .max
            return .forwarded(tag: tag, .takeoverView(view))
        case (.compareAgain, .exchanged(let tag, let step, .inners)) where to == roles.new:
            return .exchanged(tag: tag, step: step, .same)
        default:
            return message
        }
    }

    private func withoutNews(_ message: MembershipMessage, at machine: SimNode) -> MembershipMessage {
        guard let nodes = self.outdatedMembers[machine.index] else { return message }
        func outdated(_ record: MemberRecord) -> MemberRecord {
            guard nodes.contains(record.node), var known = machine.incarnation?.node.membership.record(of: record.node)
            else { return record }
            known.incarnation = record.incarnation
            known.liveness = record.liveness
            return known
        }
        return switch message {
        case .ping(let sequence, let gossip): .ping(sequence: sequence, gossip: gossip.map(outdated))
        case .ack(let sequence, let gossip): .ack(sequence: sequence, gossip: gossip.map(outdated))
        case .pingRequest(let sequence, let target, let gossip):
            .pingRequest(sequence: sequence, target: target, gossip: gossip.map(outdated))
        case .stateRequest(let records): .stateRequest(records.map(outdated))
        case .state(let records): .state(records.map(outdated))
        case .nack, .accusations: message
        }
    }
}
