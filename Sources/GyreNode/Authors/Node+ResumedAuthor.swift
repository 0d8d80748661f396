import GyreBase
import GyreMembership
import GyreMessages
import GyreStorage

/// An author ID that a node has given up at this start, only because no running member could confirm its disk.
struct SuspendedAuthor {
    let author: NodeID
    /// The lowest counter with which the ID may continue. It exceeds every counter of an earlier incarnation, even of
    /// one that a restored disk has forgotten.
    let floor: UInt64
    var isFloorLeased = false
}

/// Returns to the earlier author ID after all nodes were stopped, so that restarts do not lengthen vector clocks
/// (docs/internals/causality.md#returning-to-the-earlier-author-id).
extension Node {
    /// Whether a write should wait a moment at startup, because it would add a temporary author ID to its key.
    var awaitsAuthor: Bool {
        if self.authors.suspended != nil { return true }
        guard self.authors.standby != nil, let confirmation = self.membership.confirmation else { return false }
        return confirmation.confirmers.isEmpty
    }

    /// Whether all other members have confirmed the disk.
    var isDiskConfirmedByAll: Bool {
        self.membership.members.allSatisfy {
            $0.node == self.me || $0.state == .removed || self.authors.confirmers.contains($0.node)
        }
    }

    /// Remembers the current author ID before it is replaced.
    mutating func suspendAuthor() {
        guard self.hasAdoptedCurrent else { return }
        let floor = DotClock.floor(leased: self.dots.unissued, at: self.now.wall)
        self.authors.suspended = SuspendedAuthor(author: self.dots.author, floor: floor)
    }

    /// Handles the lease number that a member vouches for, because it has been running since, or has stopped cleanly.
    mutating func onFinalLease(_ number: UInt64, from node: NodeID) {
        self.withMembership { membership, _, out in membership.compareLease(remembered: number, into: &out) }
        guard number <= self.authors.confirmableLease else { return }
        self.authors.confirmers.insert(node)
        self.continueAuthor()
    }

    /// Returns to the suspended author ID once no node can have a dot of it that this disk lacks.
    mutating func resumeAuthorIfConfirmed() {
        guard let suspended = self.authors.suspended, !self.peers.isDiskBehind,
            self.isDiskConfirmedByAll, self.isLinked || !self.authors.wasLinked,
            // A node of another region that pings this one has accepted its disk.
            self.regions.remotes.allSatisfy({ remote in
                !remote.members.isEmpty && remote.members.allSatisfy { remote.pingedAt[$0.node] != nil }
            })
        else { return }
        // Leasing any earlier would hide a rollback from the members that remember a higher number.
        guard suspended.isFloorLeased else {
            self.authors.suspended?.isFloorLeased = true
            return self.lease(self.dots.wanted(from: suspended.floor))
        }
        guard self.dots.ceiling > suspended.floor else { return }
        self.authors.suspended = nil
        self.dots.skip(to: suspended.floor)
        self.adoptAuthor(self.storeAuthor(suspended.author))
        self.startup.review()
    }
}
