import GyreCausality

/// What client-side caching needs to know about the fields of a hash.
extension KeyState {
    /// Whether it is a hash of which a field has an expiry.
    var hasExpiringFields: Bool { self.kind == .hash && self.members?.hasExpiringMembers ?? false }

    /// When its next field expires, in milliseconds since 1970. This looks at every field.
    package var nextFieldExpiry: UInt64? { self.members?.nextExpiry(after: self.now) }

    /// Whether a command has changed it since it was read.
    package var isModified: Bool { self.isChanged }
}
