import GyreBase
import GyreMessages

/// The proposer's state for one Paxos ballot.
struct Attempt {
    /// How long a node leaves a transaction to its coordinator, or to another recovering node, before it starts a
    /// recovery.
    static let delay = TimeSpan.milliseconds(500)

    let ballot: Ballot
    /// The nodes that are asked, and the number of answers needed.
    let voters: (nodes: [NodeID], needed: Int)
    /// The voters that have promised or, once there is a proposal, accepted.
    var answered: [NodeID] = []
    /// The accepted proposal with the highest ballot among the promises.
    var highest: Proposal?
    var proposed: TransactionOutcome?

    /// Counts an answer. Returns true if it completes the quorum.
    fileprivate mutating func count(_ node: NodeID) -> Bool {
        guard self.voters.nodes.contains(node), !self.answered.contains(node) else { return false }
        self.answered.append(node)
        return self.answered.count == self.voters.needed
    }
}

/// Decides the outcome of a transaction by one instance of Paxos among `Parties.deciders`. Any node that knows of the
/// transaction can finish it.
extension Node {
    /// The voters and their quorum, normally a majority of the deciders. If the operator has removed or replaced too
    /// many deciders, all remaining participants must vote.
    func voters(of parties: Parties) -> (nodes: [NodeID], needed: Int) {
        let (deciders, majority) = (parties.deciders.filter { !self.isGone($0) }, parties.deciders.count / 2 + 1)
        guard deciders.count < majority else { return (deciders, majority) }
        let left = parties.all.filter { !self.isGone($0) }
        return (left, left.count)
    }

    private func isGone(_ node: NodeID) -> Bool {
        self.ringChange.isBanned(node) || self.ringChange.whoActs(for: node) != node && !self.isReachable(node)
    }

    // MARK: - Proposing

    /// Proposes the commit, once the coordinator has all the votes that it needs.
    mutating func proposeCommit(of id: TransactionID, _ parties: Parties, to prepared: [NodeID]) {
        let part = self.transactions.parts[id] ?? self.participate(in: id, .unlocked)
        part.parties = parties
        if let outcome = part.outcome { return self.announce(outcome, of: part) }
        guard parties.all != [self.me] else { return self.announce(.commit, of: part) }
        part.attempt = Attempt(
            ballot: .zero, voters: (parties.deciders, parties.deciders.count / 2 + 1), proposed: .commit)
        self.noteCoordinator(of: part)
        for node in prepared {
            self.tell(node, id, .accept(parties, .first))
        }
    }

    /// Recovers an overdue transaction: repeats its outcome if that is known, and otherwise begins a higher ballot.
    mutating func recover(_ part: Participation, random: inout SeededRandom) {
        guard let parties = part.parties, part.phase != .checking else { return }
        let now = self.now.instant
        if let outcome = part.outcome {
            part.recoverAt = now.advanced(by: Attempt.delay)
            self.announce(outcome, of: part)
            return self.forgetIfDone(part)
        }
        if let coordination = self.transactions.coordinated[part.id] {
            if coordination.phase == .voting || self.awaitsQueuedAnswers(coordination, from: parties.deciders) {
                return
            }
        }
        let voters = self.voters(of: parties)
        guard !voters.nodes.isEmpty else { return self.forget(part) }
        guard voters.nodes.count(where: { self.answers($0) }) >= voters.needed else { return }
        // Back off exponentially, so that a ballot can finish despite slow disks and competing proposers.
        let pause = Int64(100) << min(part.attempts, 5)
        part.recoverAt = now.advanced(by: .milliseconds(random.within(pause...2 * pause)))
        part.attempts += 1
        part.highestRound = max(part.highestRound, part.promised.round) &+ 1
        let ballot = Ballot(round: max(1, part.highestRound), nonce: random.next())
        part.attempt = Attempt(ballot: ballot, voters: voters)
        for node in voters.nodes {
            if node != self.me { self.peers.quiet.look(at: node, now) }
            self.tell(node, part.id, .recover(parties, ballot))
        }
    }

    /// Whether the deciders are busy rather than failed. A recovery would then add to their queues, and abort the
    /// commit.
    private mutating func awaitsQueuedAnswers(_ coordination: Coordination, from deciders: [NodeID]) -> Bool {
        let now = self.now.instant
        // Stop waiting early enough to leave time for a recovery, in case a message was lost.
        guard coordination.phase == .deciding, coordination.deadline.since(now) > Attempt.delay * 2 else {
            return false
        }
        return deciders.allSatisfy { node in
            node == self.me || self.isReachable(node) && self.peers.quiet.look(at: node, now) < Attempt.delay
        }
    }

    mutating func onPromised(_ part: Participation, from node: NodeID, _ ballot: Ballot, _ accepted: Proposal?) {
        part.highestRound = max(part.highestRound, ballot.round)
        guard var attempt = part.attempt, attempt.ballot == ballot, attempt.proposed == nil, let parties = part.parties
        else { return }
        defer { part.attempt = attempt }
        if let accepted, accepted.ballot >= attempt.highest?.ballot ?? .zero { attempt.highest = accepted }
        guard attempt.count(node) else { return }
        let proposal = Proposal(attempt.highest?.outcome ?? .abort, ballot)
        (attempt.proposed, attempt.answered) = (proposal.outcome, [])
        for node in attempt.voters.nodes { self.tell(node, part.id, .accept(parties, proposal)) }
    }

    mutating func onAccepted(_ part: Participation, from node: NodeID, _ ballot: Ballot) {
        guard part.outcome == nil, part.attempt?.ballot == ballot, let outcome = part.attempt?.proposed,
            part.attempt?.count(node) == true
        else { return }
        if ballot > .zero { self.counters.transactionsRecovered += 1 }
        self.announce(outcome, of: part)
    }

    private mutating func announce(_ outcome: TransactionOutcome, of part: Participation) {
        var nodes = part.parties?.holders ?? []
        for node in [self.me, part.id.coordinator] where !nodes.contains(node) { nodes.append(node) }
        for node in nodes where self.isReachable(node) {
            // This node's own `done` may date from before it forgot the transaction, if a slow disk has delayed it.
            guard !part.done.contains(node) || node == self.me && part.outcome == nil else { continue }
            self.tell(node, part.id, .outcome(outcome))
        }
    }

    // MARK: - Accepting

    mutating func onRecover(_ part: Participation, from node: NodeID, _ parties: Parties, _ ballot: Ballot) {
        guard self.promise(ballot, to: node, part, parties) else { return }
        self.logDecision(of: part)
        self.tellWhenDurable(node, part.id, .promised(ballot, accepted: part.accepted))
    }

    mutating func onAccept(_ part: Participation, from node: NodeID, _ parties: Parties, _ proposal: Proposal) {
        guard self.promise(proposal.ballot, to: node, part, parties) else { return }
        part.accepted = proposal
        self.logDecision(of: part)
        self.tellWhenDurable(node, part.id, .accepted(proposal.ballot))
    }

    /// Promises `ballot`. Returns false, and informs the proposer, if the outcome is known or a higher ballot was
    /// promised.
    private mutating func promise(_ ballot: Ballot, to node: NodeID, _ part: Participation, _ parties: Parties) -> Bool
    {
        part.parties = parties
        if let outcome = part.outcome {
            self.tell(node, part.id, .outcome(outcome))
            return false
        }
        // A node that may have forgotten its vote must not complete a majority that overlaps the earlier one only in
        // itself. Its gaps close only after the other owners have ended their transactions.
        if self.gaps.hasLostLastWrite, case let voters = self.voters(of: parties), voters.needed < voters.nodes.count {
            return false
        }
        guard ballot >= part.promised else {
            self.tellWhenDurable(node, part.id, .promised(part.promised, accepted: part.accepted))
            return false
        }
        part.promised = ballot
        if node != self.me { part.recoverAt = max(part.recoverAt, self.now.instant.advanced(by: Attempt.delay)) }
        return true
    }

    mutating func logDecision(of part: Participation) {
        guard let parties = part.parties else { return }
        part.hasDecision = true
        self.log(
            .decision(parties, promised: part.promised, accepted: part.accepted, outcome: part.outcome), of: part.id)
    }

    // MARK: - Learning and forgetting

    mutating func onOutcome(_ part: Participation, _ outcome: TransactionOutcome, from node: NodeID) {
        // Keep the first outcome. After the deciders have forgotten a commit, a late recovery finds `abort`.
        let outcome = part.outcome ?? outcome
        part.outcome = outcome
        if !part.askers.contains(node) { part.askers.append(node) }
        self.apply(outcome, to: part)
    }

    mutating func onDone(_ part: Participation, from node: NodeID) {
        part.done.reserveCapacity(self.quorum.replicas)
        if !part.done.contains(node) { part.done.append(node) }
        self.forgetIfDone(part)
    }

    private mutating func forgetIfDone(_ part: Participation) {
        // A holder that returned after the outcome was forgotten could abort a committed transaction.
        guard let parties = part.parties, part.outcome != nil, part.phase == .unlocked,
            parties.holders.allSatisfy({ part.done.contains($0) || self.isGone($0) && !self.mayReturn($0) })
        else { return }
        for node in parties.all where node != self.me && self.isReachable(node) { self.tell(node, part.id, .forget) }
        self.forget(part)
    }

    mutating func forget(_ part: Participation) {
        part.parties = nil
        self.unlock(part)
        if part.hasDecision { self.logRemoval(.decision, of: part.id) }
    }
}
