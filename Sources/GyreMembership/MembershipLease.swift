import GyreBase

/// The *lease number*: the highest dot counter that a node has reserved on its disk. It never decreases, and it rises
/// soon after the disk accepts a write. It is synced to disk before it is published.
///
/// A disk that was restored from a copy has a lower number than the other members remember, which reveals the rollback.
/// Otherwise the node would lack writes that it acknowledged, while its contexts claimed to have seen them.
extension MemberRecord {
    /// The name of the label that contains the lease number.
    public static let leaseLabel = "leased"

    /// The lease number, or nil if the node has not published one.
    public var leased: UInt64? {
        self.labels.first { $0.name == MemberRecord.leaseLabel }.flatMap { UInt64($0.value, radix: 16) }
    }

    /// All labels except the lease number, which can change without a new `recordVersion`.
    var describingLabels: [MemberLabel] { self.labels.filter { $0.name != MemberRecord.leaseLabel } }

    /// Replaces the lease number. Nil removes it.
    public mutating func note(leased ceiling: UInt64?) {
        self.labels = self.describingLabels
        guard let ceiling, self.labels.count < MemberRecord.labelsMax else { return }
        self.labels.append(MemberLabel(name: MemberRecord.leaseLabel, value: String(ceiling, radix: 16)))
        self.labels.sort()
    }
}

extension Membership {
    /// Records that the lease number `ceiling` is on disk, and publishes it.
    public mutating func noteLease(_ ceiling: UInt64, into effects: inout [MembershipEffect]) {
        self.leaseCeiling = max(self.leaseCeiling, ceiling)
        self.tellLease(into: &effects)
        self.finish(into: &effects)
    }

    /// Publishes the lease number if it has risen. This waits until a peer has sent its state. Otherwise the peer would
    /// report the new number in place of the one that it remembers from an earlier incarnation.
    ///
    /// The number is piggybacked on this node's regular messages. Peers do not gossip it as an update.
    mutating func tellLease(into effects: inout [MembershipEffect]) {
        guard self.hasMet, self.confirmation == nil, self.leaseCeiling > self.me.leased ?? 0, self.me.state != .removed
        else { return }
        if self.skippedLeases == nil { self.skippedLeases = (self.me.leased ?? 0) + 1..<self.leaseCeiling }
        self.me.note(leased: self.leaseCeiling)
        if self.isStopped { self.sayFarewell(into: &effects) } else { self.myNewsLeft = self.newsTransmissions }
    }

    /// Compares the local lease number with the one that `teller` remembers from an earlier incarnation of this node.
    mutating func compareLease(_ record: MemberRecord, from teller: NodeID, into effects: inout [MembershipEffect]) {
        if var confirmation = self.confirmation.take() {
            confirmation.note(remembered: record.leased, by: teller)
            self.confirmation = confirmation
        }
        guard let leased = record.leased, record.address == self.me.address else { return }
        self.compareLease(remembered: leased, into: &effects)
    }

    /// Reports a rollback if a member remembers a lease number that this disk cannot have published.
    public func compareLease(remembered number: UInt64, into effects: inout [MembershipEffect]) {
        let known = self.confirmation?.floor ?? self.me.leased ?? 0
        if number > known || self.skippedLeases?.contains(number) ?? false { effects.append(.diskIsBehind) }
    }
}
