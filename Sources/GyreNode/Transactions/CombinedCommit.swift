import GyreBase
import GyreMessages

/// A commit in which the coordinator prepares first. Each of the two other holders (owners that have locked the keys)
/// then prepares and accepts the commit in one disk write.
struct CombinedCommit {
    /// How long the coordinator waits for the second holder before it accepts the commit itself.
    static let acceptDelay = TimeSpan.milliseconds(3)

    /// Whether another holder has prepared. Only then are there enough votes for the coordinator to accept.
    var hasQuorum = false
    var hasLocalAcceptance = false
    /// The other holders that were asked to prepare, and have not declined.
    var candidates: [NodeID] = []
}

/// The coordinator's side of a combined commit (docs/internals/transactions.md).
extension Node {
    /// Whether this node's vote and that of either other holder are enough both to prepare and to decide the
    /// transaction.
    func mayCombineCommit(of coordination: Coordination) -> Bool {
        guard coordination.holders.count == 3, coordination.passed.isEmpty else {
            return false
        }
        // All records must use this node's dots, so that no other holder is indispensable for the commit.
        guard coordination.authors.count == 1, coordination.authors[0] == self.me else { return false }
        // Exclude large transactions. A recovery could begin, and abort them, before their records have arrived.
        guard coordination.bytes <= Self.timedBytesMax else { return false }
        for place in coordination.keys.indices {
            let replicas = coordination.keys[place].replicas
            guard replicas.owners.count == 3, replicas.lists == nil else { return false }
        }
        return coordination.holders.allSatisfy { other in
            other.node == self.me
                || other.fullDisk == nil && !self.isAvoided(other.node)
                    && coordination.isCarried { $0 == self.me || $0 == other.node }
        }
    }

    /// Asks the other holders to prepare, once the coordinator's own prepared records are on disk. From here on, the
    /// commit may take effect whatever this node does.
    mutating func proposeCombinedCommit(_ coordination: Coordination, _ parties: Parties) {
        coordination.phase = .deciding
        coordination.deadline = self.now.instant.advanced(by: Self.waitMost)
        coordination.combined?.candidates = coordination.holders.compactMap { [me = self.me] in
            $0.node == me ? nil : $0.node
        }
        self.proposeCommit(of: coordination.id, parties, to: [])
        for holder in coordination.holders where holder.node != self.me {
            self.askToPrepare(holder, coordination, parties)
        }
    }

    /// Another holder has prepared, and has usually accepted too.
    mutating func onCombinedVote(_ coordination: Coordination) {
        guard coordination.combined?.hasQuorum == false else { return }
        coordination.combined?.hasQuorum = true
        coordination.lookAt = min(coordination.lookAt, self.now.instant.advanced(by: CombinedCommit.acceptDelay))
        if coordination.holders.count < 3 { _ = self.acceptCombinedCommit(coordination) }
    }

    /// Accepts the commit on this node in place of a late or failed holder. Returns false if that is not possible or
    /// already done.
    mutating func acceptCombinedCommit(_ coordination: Coordination) -> Bool {
        guard coordination.phase == .deciding, let combined = coordination.combined, combined.hasQuorum,
            !combined.hasLocalAcceptance,
            let parties = coordination.parties
        else { return false }
        coordination.combined?.hasLocalAcceptance = true
        self.tell(self.me, coordination.id, .accept(parties, .first))
        return true
    }

    /// Notes that `node` has declined. If all other holders have, no node can accept the commit, so this aborts the
    /// transaction and returns true.
    mutating func abortIfAllDeclined(_ coordination: Coordination, latest node: NodeID) -> Bool {
        coordination.combined?.candidates.removeAll { $0 == node }
        guard coordination.phase == .deciding, let combined = coordination.combined, combined.candidates.isEmpty,
            !combined.hasQuorum
        else { return false }
        // After the deadline, an abort is not certain: the others may have removed this node and finished without it.
        guard self.now.instant < coordination.deadline else { return false }
        coordination.phase = .voting
        self.abort(coordination, .conflict)
        return true
    }
}
