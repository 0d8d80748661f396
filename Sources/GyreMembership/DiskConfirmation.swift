package import GyreBase

/// What other members remember about the disk of a starting node that has not published its lease number yet.
package struct DiskConfirmation: Sendable {
    /// The lease number that the disk had at startup.
    let floor: UInt64
    /// The members that remember this number or a lower one.
    package private(set) var confirmers: Set<NodeID> = []
    /// Whether a member remembers no number, or a higher one.
    package private(set) var isDenied = false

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
    /// Otherwise, a member that remembers nothing would learn the number from this node, and then confirm it.
    package mutating func withholdLease() {
        self.confirmation = DiskConfirmation(floor: self.me.leased ?? 0)
        self.me.note(leased: nil)
    }

    /// Ends the confirmation, and tells the other members the lease number.
    package mutating func publishLease(into effects: inout [MembershipEffect]) {
        guard let confirmation = self.confirmation.take() else { return }
        self.me.note(leased: confirmation.floor)
        self.tellLease(into: &effects)
    }
}
