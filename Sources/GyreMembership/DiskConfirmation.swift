public import GyreBase

/// Checks at startup that the disk was not restored from a copy, by collecting the lease numbers
/// (`MemberRecord.leased`) that other members remember for this node. The node does not publish its number during the
/// check.
public struct DiskConfirmation: Sendable {
    /// The highest lease number that the disk can have published before this start.
    let floor: UInt64
    /// The members that remember a lease number no higher than `floor`.
    public private(set) var confirmers: Set<NodeID> = []
    /// Whether any member remembers no lease number, or a number higher than `floor`.
    public private(set) var isDenied = false

    init(floor: UInt64) { self.floor = floor }

    mutating func note(remembered number: UInt64?, by member: NodeID) {
        if let number, number <= self.floor, self.confirmers.count < MembershipOptions.membersMax {
            self.confirmers.insert(member)
        } else {
            self.isDenied = true
        }
    }
}

extension Membership {
    /// Keeps the lease number out of this node's record until `publishLease` is called.
    ///
    /// Otherwise, a member that remembers no number would learn it from this node and report it back, which would
    /// falsely confirm the disk.
    ///
    /// - Parameter published: the highest number that the disk's earlier incarnations have published, if it is lower than
    ///   the disk's number.
    public mutating func withholdLease(published: UInt64? = nil) {
        self.confirmation = DiskConfirmation(floor: published ?? self.me.leased ?? 0)
        self.me.note(leased: nil)
    }

    /// Ends the `DiskConfirmation`, and tells the other members this node's lease number.
    public mutating func publishLease(into effects: inout [MembershipEffect]) {
        guard let confirmation = self.confirmation.take() else { return }
        self.me.note(leased: confirmation.floor)
        self.tellLease(into: &effects)
    }
}
