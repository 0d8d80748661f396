import GyreBase
import GyreMembership

/// Early failure of locks that a network partition blocks. Such a lock waits for a silent owner, or is queued behind a
/// lock that does.
extension Node {
    /// The maximum total wait of a lock while one of its owners is silent.
    private static let waitBesideSilence = TimeSpan.milliseconds(1_750)

    /// Starts monitoring all replicas of a queued lock request for silence. The request waits at only one owner, and
    /// would not otherwise notice that the others have failed.
    mutating func lookAtOwners(_ index: Int) {
        for node in self.locks[index].replicas.readers where node != self.me {
            self.peers.quiet.look(at: node, self.now.instant)
        }
    }

    /// Fails the locks that lack a quorum because owners have been silent for too long, and those that have waited for
    /// `waitBesideSilence` while an owner is silent.
    mutating func failLocksCutOff() {
        let now = self.now.instant
        self.found.removeAll(keepingCapacity: true)
        self.locks.indices(into: &self.found) { $0.isLookingAgain || $0.hasWaited(Self.waitBesideSilence, at: now) }
        for index in self.found where self.isCutOff(index, at: now) { self.failLock(index) }
    }

    /// Whether a lock is failing because another holder keeps it, although all its owners respond.
    mutating func isOnlyQueued(_ index: Int) -> Bool {
        guard case .asking = self.locks[index].phase, self.locks[index].inLineSince != nil else { return false }
        let quiet = self.peers.quiet
        let now = self.now.instant
        return self.locks[index].replicas.readers.allSatisfy {
            quiet.silence(of: $0, at: now) < LockOperation.lineInterval * 2
        }
    }

    private mutating func isCutOff(_ index: Int, at now: Instant) -> Bool {
        let name = self.locks[index].name
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
        let quiet = self.peers.quiet
        // Only connected owners count. A crashed node is disconnected, and its locks are released shortly.
        if self.locks[index].hasWaited(Self.waitBesideSilence, at: now),
            replicas.owners.contains(where: {
                self.peers.connected.contains($0) && quiet.silence(of: $0, at: now) >= LockOperation.lineInterval * 2
            })
        {
            return true
        }
        guard self.locks[index].isLookingAgain else { return false }
        let alive = replicas.reachablePlaces { self.membership.isAlive($0) }
        let heard = alive.intersection(replicas.reachablePlaces { quiet.silence(of: $0, at: now) < QuietPeers.most })
        return heard != alive && !replicas.suffices(heard, overlap: self.overlap(in: name.bucket))
    }
}
