import GyreBase

/// The invariants of locks (docs/internals/strict-keys.md#locks).
extension Node {
    mutating func checkLockInvariants() throws(InvariantViolation) {
        try requireTotal("locks by request", self.locks.tags.count, recounted: self.locks.count)
        try self.locks.grants.checkInvariants()
        guard self.locks.count > 0, self.locks.count <= InvariantViolation.scanMax else { return }
        for tag in self.locks.allTags {
            guard let index = self.locks.index(of: tag) else { continue }
            let lock = self.locks[index]
            try require(self.locks.tags[lock.id] == tag, "a lock cannot be found by its request")
            try lock.checkInvariants()
            // Mutual exclusion: while a lock permits a write, its owners must not grant the key to another holder.
            guard lock.isHeld, self.now.instant < lock.writeBy, lock.owners.contains(self.me) else { continue }
            try require(
                self.locks.grants.isGranted(tag, of: self.me, for: lock.name),
                "a lock still permits a write, but its local grant has ended")
        }
    }
}

extension LockOperation {
    fileprivate func checkInvariants() throws(InvariantViolation) {
        try require(
            self.purpose.transaction == nil || self.owners.isEmpty, "a read within a transaction has grants of its own")
        switch self.phase {
        case .looking:
            try require(self.granted == 0, "a lock keeps a grant while it looks for other owners")
        case .asking:
            try require(self.granted < self.owners.count, "a lock waits for a grant although it has all of them")
        case .reading:
            try require(self.granted == self.owners.count, "a key is read before all chosen owners have locked it")
            try self.replicas.checkInvariants()
        case .locked, .writing:
            try require(self.granted == self.owners.count, "a lock is held without the grants of all chosen owners")
        }
    }
}
