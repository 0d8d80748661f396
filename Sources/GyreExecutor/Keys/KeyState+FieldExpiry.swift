import GyreCausality

/// The properties of a key that client-side caching uses to track the expiry of hash fields.
extension KeyState {
    /// Whether the key is a hash in which at least one field has an expiry.
    var hasExpiringFields: Bool { self.kind == .hash && self.members?.hasExpiringMembers ?? false }

    /// When the next field expires, in milliseconds since 1970. This scans all fields.
    public var nextFieldExpiry: UInt64? { self.members?.nextExpiry(after: self.now) }

    /// Whether a command has changed the key since it was read.
    public var isModified: Bool { self.isChanged }
}
