package import GyreBase
package import GyreMessages

/// One request to the owners of a held object for another lease.
struct HoldRenewal {
    let round: UInt32
    /// The lease counts from here: no owner has heard of the request earlier.
    let sentAt: Instant
    /// The owners that have not answered.
    var missing: [NodeID]
}

/// Holding an object for longer than one lease (docs/internals/conditional-writes.md).
extension Node {
    /// For how long the object that was read under `id` may still be written; zero when it is not held.
    package mutating func leaseLeft(of id: RequestID, at now: Instant) -> TimeSpan {
        guard let index = self.heldIndex(of: id) else { return .zero }
        return max(.zero, self.holds[index].writeBy.since(now))
    }

    /// Asks all who hold the object for another lease.
    mutating func renew(_ id: RequestID) {
        guard let index = self.heldIndex(of: id) else { return }
        let (tag, name, owners) = (self.holds.tag(index), self.holds[index].name, self.holds[index].owners)
        // The ring may have changed since they were chosen.
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
        let places = replicas.reachablePlaces(owners.contains)
        guard self.holds[index].isHeldByFew || replicas.suffices(places, overlap: self.overlap(in: name.bucket)) else {
            return
        }
        let round = (self.holds[index].renewal?.round ?? 0) &+ 1
        self.holds[index].renewal = HoldRenewal(round: round, sentAt: self.now.instant, missing: owners)
        for node in owners {
            if node != self.me {
                self.send(node, .claim(.renew(tag: tag, round: round, name: name)))
            } else if self.renewClaim(tag, of: node, for: name) {
                self.onRenewed(from: node, tag, round)
            }
        }
    }

    /// An owner holds the object for another lease.
    mutating func onRenewed(from node: NodeID, _ tag: UInt64, _ round: UInt32) {
        guard let index = self.holds.index(of: tag), var renewal = self.holds[index].renewal, renewal.round == round,
            !self.holds[index].owners.isEmpty
        else { return }
        renewal.missing.removeAll { $0 == node }
        self.holds[index].renewal = renewal
        guard renewal.missing.isEmpty else { return }
        self.holds[index].writeBy = max(self.holds[index].writeBy, renewal.sentAt.advanced(by: self.options.claimLease))
    }

    /// Whether `request` is the write of an object that is held. It was admitted with its read, and may be one of several that belong together.
    mutating func isHeld(_ request: ClientRequest) -> Bool {
        if case .write(let write) = request { self.holds.tags[write.id] != nil } else { false }
    }

    private mutating func heldIndex(of id: RequestID) -> Int? {
        guard let tag = self.holds.tags[id], let index = self.holds.index(of: tag),
            case .held = self.holds[index].phase,
            !self.holds[index].owners.isEmpty
        else { return nil }
        return index
    }
}
