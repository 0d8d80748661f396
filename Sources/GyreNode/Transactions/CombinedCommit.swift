import GyreBase
import GyreMessages

/// A commit in which the coordinator prepares first, and each of the two other holders prepares and accepts in one write.
struct CombinedCommit {
    /// How long the coordinator waits for the second holder before it accepts the commit itself.
    static let patience = TimeSpan.milliseconds(3)

    /// Whether another holder has prepared. Only then do the votes suffice, so that the coordinator may accept.
    var hasQuorum = false
    var hasOwnAcceptance = false
    /// The other holders that were asked to prepare, and have not declined.
    var candidates: [NodeID] = []
}

/// The coordinator's side of a combined commit (docs/internals/transactions.md).
extension Node {
    /// Whether the vote of this node and of either other holder is enough for the transaction and for its decision.
    func mayCombineCommit(of own: Coordination) -> Bool {
        guard self.hasAdopted(.fastCommits), own.holders.count == 3, own.passed.isEmpty else { return false }
        // If this node cannot prepare, the loss of its only author ends the transaction, for which nobody else was asked.
        guard own.authors == [self.me] else { return false }
        // Recovery begins soon after the proposal, and would abort a transaction whose records are still on their way.
        guard own.bytes <= Self.timedBytesMax else { return false }
        guard own.keys.allSatisfy({ $0.replicas.owners.count == 3 && $0.replicas.lists == nil }) else { return false }
        return own.holders.allSatisfy { other in
            other.node == self.me
                || other.fullDisk == nil && !self.isAvoided(other.node)
                    && own.isCarried { $0 == self.me || $0 == other.node }
        }
    }

    /// The coordinator's entry is on disk. From here on, the commit may take effect whatever this node does.
    mutating func proposeCombinedCommit(_ own: Coordination, _ parties: Parties) {
        own.phase = .deciding
        own.deadline = self.now.instant.advanced(by: Self.waitMost)
        own.combined?.candidates = own.holders.map(\.node).filter { $0 != self.me }
        self.proposeCommit(of: own.id, parties, to: [])
        for holder in own.holders where holder.node != self.me { self.askToPrepare(holder, own, parties) }
    }

    /// Another holder has prepared, and has usually accepted too.
    mutating func onCombinedVote(_ own: Coordination) {
        guard own.combined?.hasQuorum == false else { return }
        own.combined?.hasQuorum = true
        own.lookAt = min(own.lookAt, self.now.instant.advanced(by: CombinedCommit.patience))
        if own.holders.count < 3 { _ = self.acceptCombinedCommit(own) }
    }

    /// Adds the acceptance of this node in place of a holder that is late or gone. Returns false if there is none to add.
    mutating func acceptCombinedCommit(_ own: Coordination) -> Bool {
        guard own.phase == .deciding, let combined = own.combined, combined.hasQuorum, !combined.hasOwnAcceptance,
            let parties = own.parties
        else { return false }
        own.combined?.hasOwnAcceptance = true
        self.tell(self.me, own.id, .accept(parties, .first))
        return true
    }

    /// Aborts the transaction if all other holders have declined, so that nobody can accept its commit.
    mutating func abortIfAllDeclined(_ own: Coordination, latest node: NodeID) -> Bool {
        own.combined?.candidates.removeAll { $0 == node }
        guard own.phase == .deciding, let combined = own.combined, combined.candidates.isEmpty, !combined.hasQuorum
        else { return false }
        // After the deadline, the others may have removed this node, and have finished and forgotten the transaction.
        guard self.now.instant < own.deadline else { return false }
        own.phase = .voting
        self.abort(own, .conflict)
        return true
    }
}
