import GyreBase
import GyreMembership

/// Locks that a cut in the network keeps waiting: for silent owners, or in line behind others who wait for those.
extension Node {
    /// So long does a lock wait in all while one of its owners says nothing.
    private static let waitBesideSilence = TimeSpan.milliseconds(1_750)

    /// One that stands in line asks only one owner, and would not notice that others are gone.
    mutating func lookAtOwners(_ index: Int) {
        for node in self.locks[index].replicas.readers where node != self.me {
            self.peers.quiet.look(at: node, self.now.instant)
        }
    }

    /// Ends what has found too few owners once the others have been silent for too long, and what has waited too long beside a silent one.
    mutating func failLocksCutOff() {
        let now = self.now.instant
        self.found.removeAll(keepingCapacity: true)
        self.locks.indices(into: &self.found) { $0.isLookingAgain || $0.hasWaited(Self.waitBesideSilence, at: now) }
        for index in self.found where self.isCutOff(index, at: now) { self.failLock(index) }
    }

    private mutating func isCutOff(_ index: Int, at now: Instant) -> Bool {
        let name = self.locks[index].name
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
        let quiet = self.peers.quiet
        // A node that has crashed is not connected, and what it held is free in a moment.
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
