import GyreBase
import GyreRing

/// Selects the replicas of an object.
extension Node {
    /// Returns the owners of the partition of `token`. If `isSloppy` is true, fallbacks replace unreachable owners.
    ///
    /// During a ring change, every operation except a read uses the owners in both rings.
    mutating func replicaSet(of token: Token, isSloppy: Bool, isRead: Bool) -> ReplicaSet {
        let owners = self.ring.owners(of: self.ring.partition(of: token))
        if !isRead, let other = self.otherRing {
            return self.replicaSet(owners, other.owners(of: other.partition(of: token)), token, isSloppy: isSloppy)
        }
        if !isSloppy || owners.allSatisfy({ self.isReachable($0) }) { return ReplicaSet(owners: owners) }
        let list = self.ring.preferenceList(for: token) { self.isReachable($0) }
        return ReplicaSet(owners: owners, list)
    }

    private func replicaSet(
        _ owners: ArraySlice<NodeID>, _ others: ArraySlice<NodeID>, _ token: Token, isSloppy: Bool
    ) -> ReplicaSet {
        var replicas = ReplicaSet(owners: owners, andAlso: others)
        guard isSloppy else { return replicas }
        for place in replicas.all where !self.isReachable(replicas.node(at: place)) {
            guard let fallback = self.fallback(besides: replicas, for: token) else { break }
            replicas.replace(place, by: fallback)
        }
        return replicas
    }

    /// The slots of `replicas` whose nodes are reachable.
    mutating func reachablePlaces(_ replicas: ReplicaSet) -> SlotSet {
        replicas.reachablePlaces { self.isReachable($0) }
    }

    /// The slots of a preference list whose nodes are reachable.
    mutating func reachableSlots(_ owners: ArraySlice<NodeID>) -> SlotSet {
        self.reachablePlaces(ReplicaSet(owners: owners))
    }
}
