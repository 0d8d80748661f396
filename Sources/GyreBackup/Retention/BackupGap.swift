import GyreReports

/// A long interval between two consecutive backups of a cluster.
///
/// A backup cannot tell a pause in the schedule from a clock that has jumped ahead. The gap therefore does not prove
/// that a new day, week or month has begun.
struct BackupGap: Codable, Hashable, Sendable {
    /// Shorter intervals occur in a daily schedule with retries.
    private static let millisecondsMin: UInt64 = 36 * 3_600_000

    /// The start times of the two backups, in milliseconds since 1970.
    let from: UInt64
    let to: UInt64

    var json: JSONText { .object([("from", .unsigned(self.from)), ("to", .unsigned(self.to))]) }

    /// The latest gap up to a backup that starts at `milliseconds` and follows `previous`.
    static func latest(after previous: BackupReceipt?, at milliseconds: UInt64) -> BackupGap? {
        guard let previous else { return nil }
        let interval = milliseconds - min(milliseconds, previous.beganMilliseconds)
        guard interval > Self.millisecondsMin else { return previous.lastGap }
        return BackupGap(from: previous.beganMilliseconds, to: milliseconds)
    }
}
