import GyreBase
import GyreMembership
import GyreRing

/// The rules of a ring change for partitions that have a removed owner (docs/internals/ring.md).
///
/// If a new owner is removed before it has fetched a partition, the previous owner still loses that partition in the
/// ring. This *displaced* owner may be the only node that has an acknowledged write, so it keeps its copy until the
/// ring has no removed owner. A cancelable change is canceled instead, so displaced owners arise only from the
/// proposals of older formats.
extension Node {
    /// The leaving members that own nothing but may still have data, and that the ring change must therefore fetch
    /// from. Empty unless a participant in the change was removed.
    var awaitedLeavers: [NodeID] {
        guard !self.ringChange.banned.isEmpty else { return [] }
        let participants = self.actingParticipants
        guard participants.contains(where: { self.ringChange.isBanned($0) }) else { return [] }
        let leavers = self.membership.members.filter { $0.state == .leaving }.map(\.node)
        return leavers.filter { !participants.contains($0) && self.ringChange.whoActs(for: $0) == $0 }
    }

    /// The other nodes that may still store a partition as displaced owners. Rebuilding nodes have lost such copies.
    var possibleHolders: [NodeID] {
        let nodes = Set(self.actingParticipants + self.awaitedLeavers).sorted()
        return nodes.filter { $0 != self.me && !self.ringChange.isBanned($0) && !self.isPeerRebuilding($0) }
    }

    /// Whether a current or future owner of a changing ring was removed.
    func hasRemovedOwner(_ partition: PartitionID) -> Bool {
        self.inEitherRing(partition) { removed, _ in removed > 0 }
    }

    /// Whether so many owners were removed that no lock can get a majority of both rings before the change ends.
    func lacksMajority(for token: Token) -> Bool {
        guard !self.ringChange.banned.isEmpty else { return false }
        return self.inEitherRing(self.ring.partition(of: token)) { removed, all in
            removed > 0 && all - removed <= all / 2
        }
    }

    private var actingParticipants: [NodeID] {
        self.ringChange.state.participants.map { self.ringChange.whoActs(for: $0) }
    }

    /// Whether the ring is changing, and `condition` holds for the partition's owner counts in the base or the next
    /// ring.
    private func inEitherRing(_ partition: PartitionID, _ condition: (_ removed: Int, _ all: Int) -> Bool) -> Bool {
        guard let next = self.ringChange.nextRing else { return false }
        return [self.ringChange.baseRing, next].contains { ring in
            let owners = ring.owners(of: partition)
            return condition(owners.count { self.ringChange.isBanned($0) }, owners.count)
        }
    }
}
