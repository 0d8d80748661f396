import GyreMembership
import GyreRing

extension NodeStatus {
    /// The number of virtual nodes that `member` has on the ring. Nodes do not report it, because it follows from the weights.
    public func virtualNodes(of member: MemberView) -> Int {
        let onRing = self.members.filter { $0.ownedSlots > 0 || $0.record.state.ownsRanges }
        let totalWeight = onRing.reduce(0) { $0 + Int($1.record.weight) }
        return VirtualNodes.count(weight: Int(member.record.weight), totalWeight: totalWeight)
    }
}
