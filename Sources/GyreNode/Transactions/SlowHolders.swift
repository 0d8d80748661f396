import GyreBase
import GyreMessages

/// Leaving slow owners out of a transaction (docs/internals/membership.md#slow-nodes). They receive its records as
/// hints.
extension Node {
    /// After a transaction has needed an owner that it had left out, none are left out for this long.
    private static let inclusionTime = TimeSpan.seconds(1)

    private var mayLeaveOutOwners: Bool {
        self.avoidsAnyPeer && self.now.instant >= self.transactions.includesSlowOwnersUntil
    }

    /// Removes slow owners that have not been asked yet from the transaction, as long as enough others remain.
    mutating func leaveOutSlowOwners(of coordination: Coordination) {
        guard self.mayLeaveOutOwners else { return }
        let unasked = coordination.holders.filter { $0.round == 0 }.map(\.node)
        for node in self.slowestLast(unasked).reversed() where self.mayLeaveOut(node, of: coordination) {
            coordination.holders.removeAll { $0.node == node }
            coordination.passed.append(node)
            coordination.hasLeftOutOwners = true
        }
    }

    /// Whether a transaction that waits for a holder should go on without it. This counts as leaving it out.
    mutating func stopsWaiting(for node: NodeID, in coordination: Coordination) -> Bool {
        // During the vote, give up only on a holder whose dot the records use. That fails this attempt, and the next
        // one uses another holder's dot.
        guard
            coordination.phase == .locking || coordination.phase == .locked
                || coordination.phase == .voting && coordination.authors.contains(node),
            self.mayLeaveOutOwners, self.mayLeaveOut(node, of: coordination)
        else { return false }
        if coordination.phase != .voting { coordination.hasLeftOutOwners = true }
        return true
    }

    /// Returns whether the failed transaction had left out slow owners. If so, none are left out for `inclusionTime`.
    mutating func includeSlowOwners(after coordination: Coordination) -> Bool {
        guard coordination.hasLeftOutOwners else { return false }
        self.transactions.includesSlowOwnersUntil = self.now.instant.advanced(by: Self.inclusionTime)
        return true
    }

    /// Whether `node` is slow, and the other holders are enough to lock, read and write each of its keys.
    private mutating func mayLeaveOut(_ node: NodeID, of coordination: Coordination) -> Bool {
        // A large transaction makes its owners look slow, and they must know of it to let their clients wait for it.
        guard coordination.keys.count <= TransactionLimits.pieceKeys, self.isAvoided(node),
            let holder = coordination.holder(node)
        else { return false }
        for place in holder.places {
            let key = coordination.keys[place]
            let reads = self.needed(by: GetRequest(name: key.name))?.all ?? self.quorum.reads
            let least = key.least.raised(to: Needed(reads)).raised(to: self.standardWrites(of: key.name.bucket))
            let others = key.replicas.reachablePlaces { $0 != node && coordination.holder($0) != nil }
            guard key.replicas.suffices(others, overlap: least) else { return false }
        }
        return true
    }
}
