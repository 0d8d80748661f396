import GyreBase

/// How far a node's disk has come, as it tells the others: the ceiling of its lease of dots. It only grows, soon after the disk took
/// something in, and is synced before it is told.
///
/// A disk that was put back from a copy remembers less. Its node would lack what it acknowledged, and its contexts would claim to have
/// seen it. The others know better.
extension MemberRecord {
    /// The name of the label that says how far.
    package static let leaseLabel = "leased"

    /// What the disk has reached; nil when the node never said.
    package var leased: UInt64? {
        self.labels.first { $0.name == MemberRecord.leaseLabel }.flatMap { UInt64($0.value, radix: 16) }
    }

    /// The other labels, which belong to the description of the node.
    var describingLabels: [MemberLabel] { self.labels.filter { $0.name != MemberRecord.leaseLabel } }

    /// Says how far, in place of what was said before; nil for nothing.
    package mutating func note(leased ceiling: UInt64?) {
        self.labels = self.describingLabels
        guard let ceiling, self.labels.count < MemberRecord.labelsMax else { return }
        self.labels.append(MemberLabel(name: MemberRecord.leaseLabel, value: String(ceiling, radix: 16)))
        self.labels.sort()
    }
}

extension Membership {
    /// Notes that the disk remembers `ceiling`, and tells the others.
    package mutating func noteLease(_ ceiling: UInt64, into effects: inout [MembershipEffect]) {
        self.leaseCeiling = max(self.leaseCeiling, ceiling)
        self.tellLease(into: &effects)
        self.finish(into: &effects)
    }

    /// Tells the others how far the disk has come, if they do not know. Not before one of them has said what it remembers: it would
    /// take the lease of this life for what it was told in an earlier one.
    ///
    /// Each node hears it from this one, with what is said anyway; nobody passes it on at once.
    mutating func tellLease(into effects: inout [MembershipEffect]) {
        guard self.hasMet, self.confirmation == nil, self.leaseCeiling > self.me.leased ?? 0, self.me.state != .removed
        else { return }
        self.me.note(leased: self.leaseCeiling)
        if self.isStopped { self.sayFarewell(into: &effects) } else { self.myNewsLeft = self.newsTransmissions }
    }

    /// Notes what others say of this node's disk: what they remember, an earlier life has told them.
    mutating func compareLease(_ record: MemberRecord, from teller: NodeID, into effects: inout [MembershipEffect]) {
        if var confirmation = self.confirmation.take() {
            confirmation.note(remembered: record.leased, by: teller)
            self.confirmation = confirmation
        }
        let known = self.confirmation?.floor ?? self.me.leased ?? 0
        guard let leased = record.leased, leased > known, record.address == self.me.address else {
            return
        }
        effects.append(.diskIsBehind)
    }
}
