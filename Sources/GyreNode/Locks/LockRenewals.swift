public import GyreBase
public import GyreMessages

/// One request to the owners of a locked object to renew the lease.
struct LockRenewal {
    let round: UInt32
    /// The new lease counts from this time, because no owner can have received the request earlier.
    let sentAt: Instant
    /// The owners that have not answered.
    var missing: [NodeID]
}

/// Renewal of lock leases (docs/internals/strict-keys.md#locks-in-available-mode).
extension Node {
    /// The time left to write the object that request `id` has locked; zero if it is not locked.
    public mutating func leaseLeft(of id: RequestID, at now: Instant) -> TimeSpan {
        guard let index = self.lockedIndex(of: id) else { return .zero }
        return max(.zero, self.locks[index].writeBy.since(now))
    }

    /// Asks all owners that granted the lock to renew the lease.
    mutating func renew(_ id: RequestID) {
        guard let index = self.lockedIndex(of: id) else { return }
        let (tag, name, owners) = (self.locks.tag(index), self.locks[index].name, self.locks[index].owners)
        // The ring may have changed since the owners were chosen.
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
        let places = replicas.reachablePlaces(owners.contains)
        guard self.locks[index].isLockedByFew || replicas.suffices(places, overlap: self.overlap(in: name.bucket))
        else {
            return
        }
        let round = (self.locks[index].renewal?.round ?? 0) &+ 1
        self.locks[index].renewal = LockRenewal(round: round, sentAt: self.now.instant, missing: owners)
        for node in owners {
            if node != self.me {
                self.send(node, .lock(.renew(tag: tag, round: round, name: name)))
            } else if self.renewGrant(tag, of: node, for: name) {
                self.onRenewed(from: node, tag, round)
            }
        }
    }

    /// Handles an owner's confirmation of a renewal. The lease is extended once all owners have confirmed.
    mutating func onRenewed(from node: NodeID, _ tag: UInt64, _ round: UInt32) {
        guard let index = self.locks.index(of: tag), var renewal = self.locks[index].renewal, renewal.round == round,
            !self.locks[index].owners.isEmpty
        else { return }
        renewal.missing.removeAll { $0 == node }
        self.locks[index].renewal = renewal
        guard renewal.missing.isEmpty else { return }
        self.locks[index].writeBy = max(self.locks[index].writeBy, renewal.sentAt.advanced(by: self.options.lockLease))
    }

    /// Whether `request` writes an object that it has locked. Such a write was already admitted with its read, and may
    /// be one of several related writes.
    mutating func isLocked(_ request: ClientRequest) -> Bool {
        if case .write(let write) = request { self.locks.tags[write.id] != nil } else { false }
    }

    private mutating func lockedIndex(of id: RequestID) -> Int? {
        guard let tag = self.locks.tags[id], let index = self.locks.index(of: tag), self.locks[index].isHeld
        else { return nil }
        return index
    }
}
