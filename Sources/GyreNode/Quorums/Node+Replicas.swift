import GyreBase
import GyreRing

/// Who is asked for an object.
extension Node {
    /// The owners of the partition of `token`, with fallbacks for those that cannot be reached if there may be any.
    ///
    /// While the ring changes, what is not a read asks the owners of both rings.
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

    /// The places of a replica set that can be reached.
    mutating func reachablePlaces(_ replicas: ReplicaSet) -> SlotSet {
        replicas.reachablePlaces { self.isReachable($0) }
    }

    /// The places of a preference list that can be reached.
    mutating func reachableSlots(_ owners: ArraySlice<NodeID>) -> SlotSet {
        self.reachablePlaces(ReplicaSet(owners: owners))
    }
}
