import NIOCore

extension Collection {
    /// A time by which all members have expired, or nil if one of them never expires. For a large hash it may be later
    /// than the last expiry, because each small write would otherwise scan all fields.
    fileprivate var fieldsEnd: UInt64? {
        guard self.hasOnlyExpiringMembers else { return nil }
        let count = self.count(at: 0)
        guard count <= max(1_024, 16 * self.changeCount) else { return self.latestEnd }
        var last: UInt64 = 0
        self.members.forEach(0..<count) { member in
            last = max(last, member.end ?? 0)
            return true
        }
        return last
    }

    /// The earliest member expiry after `now`, in milliseconds since 1970, or nil if there is none.
    public func nextExpiry(after now: UInt64) -> UInt64? {
        guard self.hasExpiringMembers else { return nil }
        var next: UInt64?
        self.members.forEach(0..<self.count(at: 0)) { member in
            if let end = member.end, end > now { next = min(next ?? end, end) }
            return true
        }
        return next
    }
}

extension VersionMetadata {
    /// A time by which all fields of the hash have expired, in milliseconds since 1970.
    var fieldsEnd: UInt64? { self.control(.fieldsEnd).flatMap { $0.getInteger(at: $0.readerIndex) } }

    /// A copy whose only control field is `fieldsEnd`.
    var keepingFieldsEnd: VersionMetadata {
        self.hasControls ? self.with(self.control(.fieldsEnd).map { [(.fieldsEnd, $0)] } ?? []) : self
    }

    /// A copy for a put of `members`. If all of them expire, it lets the owners enter the hash in their expiry index.
    public func noting(fieldsOf members: Collection) -> VersionMetadata {
        guard let end = members.fieldsEnd else { return self }
        return self.replacing([.fieldsEnd], by: [(.fieldsEnd, ByteBuffer(integer: end))])
    }
}
