/// Why a running node is degraded (docs/internals/membership.md#slow-nodes). The raw value is gossiped: never change
/// it.
public enum HealthFault: String, CaseIterable, Sendable {
    /// A disk request has been pending for several seconds.
    case stalledDisk = "stalled-disk"
    /// Most peers find the node's writes slow, but not its reads.
    case slowDisk = "slow-disk"
    /// Most peers find the node's reads slow, although its process is responsive.
    case slowNetwork = "slow-network"
    /// Most peers find the node slow, and its process is paused for long periods.
    case pauses
    /// The node can reach too few peers for a read quorum.
    case isolated
    /// The node's disk or speed returned to normal only a few seconds ago.
    case recovering
}

extension MemberRecord {
    /// The name of the label in which a degraded node reports its fault.
    public static let healthLabel = "health"

    /// The fault that the node reports; nil if it is healthy, or if this program does not know the fault.
    public var healthFault: HealthFault? {
        self.labels.first { $0.name == MemberRecord.healthLabel }.flatMap { HealthFault(rawValue: $0.value) }
    }
}

extension Membership {
    /// Tells the other members about a fault of this node, or that it has none.
    public mutating func report(_ fault: HealthFault?, into effects: inout [MembershipEffect]) {
        guard fault != self.me.healthFault, self.me.state != .removed else { return }
        self.me.labels.removeAll { $0.name == MemberRecord.healthLabel }
        if let fault { self.me.labels.append(MemberLabel(name: MemberRecord.healthLabel, value: fault.rawValue)) }
        self.me.labels.sort()
        self.me.recordVersion = Membership.raised(self.me.recordVersion)
        self.noteLocalChange()
        self.finish(into: &effects)
    }
}
