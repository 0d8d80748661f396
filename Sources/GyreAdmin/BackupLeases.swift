package import GyreBase
package import GyreMessages

/// The backup leases that one node has granted. They allow at most one run of `gyre backup` for each destination, and
/// use only the monotonic clock.
package struct BackupLeases: Sendable {
    private struct Lease {
        let run: UInt64
        let expiry: Instant
    }

    /// The maximum number of concurrent leases.
    package static let countMax = 16
    private static let duration = TimeSpan.milliseconds(Int64(BackupNotice.leaseMilliseconds))

    private var leases: [String: Lease] = [:]
    /// Nothing is granted before this time, because leases from before a restart may have been lost.
    private var unknownUntil = Instant.start

    /// Restores the leases when the node starts. Renewals are not stored, so each lease gets its full duration again.
    ///
    /// - Parameter holders: the run ID for each destination, or nil if the stored leases could not be read.
    package init(holders: [String: UInt64]?, at now: Instant) {
        let expiry = now.advanced(by: Self.duration)
        if let holders {
            self.leases = holders.mapValues { Lease(run: $0, expiry: expiry) }
        } else {
            self.unknownUntil = expiry
        }
    }

    /// Maps each destination to the run that holds its lease. The node must write this to disk before it confirms a
    /// grant.
    package var holders: [String: UInt64] { self.leases.mapValues(\.run) }

    /// Grants, renews or releases a lease. If a lease is refused, returns the time until it can be granted.
    package mutating func apply(_ notice: BackupNotice, at now: Instant) throws(Failure) -> TimeSpan? {
        self.leases = self.leases.filter { $0.value.expiry > now }
        switch notice.event {
        case .reserve: return try self.grant(notice, at: now)
        case .running: return notice.renewsLease ? try self.grant(notice, at: now) : nil
        case .withdraw, .succeeded, .failed:
            if self.leases[notice.destination]?.run == notice.run { self.leases[notice.destination] = nil }
            return nil
        case .forget: return nil
        }
    }

    private mutating func grant(_ notice: BackupNotice, at now: Instant) throws(Failure) -> TimeSpan? {
        if now < self.unknownUntil { return self.unknownUntil.since(now) }
        if let lease = self.leases[notice.destination] {
            guard lease.run == notice.run else { return lease.expiry.since(now) }
        } else if self.leases.count >= Self.countMax {
            throw .badRequest("at most \(Self.countMax) backups to S3 can run at the same time")
        }
        self.leases[notice.destination] = Lease(run: notice.run, expiry: now.advanced(by: Self.duration))
        return nil
    }
}
