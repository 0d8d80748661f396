extension Collection {
    /// The earliest member expiry after `now`, in milliseconds since 1970, or nil if there is none.
    package func nextExpiry(after now: UInt64) -> UInt64? {
        guard self.hasExpiringMembers else { return nil }
        var next: UInt64?
        self.members.forEach(0..<self.count(at: 0)) { member in
            if let end = member.end, end > now { next = min(next ?? end, end) }
            return true
        }
        return next
    }
}
