import GyreBase
import GyreCausality
import GyreMessages
import GyreSystem
package import NIOCore

/// What is wanted of a restore.
package struct RestoreOptions: Sendable {
    /// The name of the backup; nil for the newest.
    package var backup: String?
    /// The keys.
    package var selection = KeySelection()
    /// The bucket that they go to instead of their own.
    package var into: ByteBuffer?
    /// Also replace what was written after the backup began.
    package var replacesNewer = false
    /// Whether a restore of all keys restores users too.
    package var wantsUsers = true
    /// Compare and count, but change nothing.
    package var isDry = false

    /// The newest backup, all of it.
    package init() {}

    /// Whether somebody has picked the keys or their place. They are then written as that person's own: without notes, so that no later
    /// restore removes them, and nothing else is touched.
    var picksKeys: Bool { self.selection.namesKeys || self.into != nil }
    /// Whether all of the backup is meant.
    var isWhole: Bool { !self.picksKeys && self.selection.bucket == nil }
}

/// What all parts of one restore go by. Safe from any thread.
struct RestoreJob: Sendable {
    /// What stands for no TTL where nodes cannot be told so, in milliseconds.
    private static let century: UInt64 = 100 * 365 * 86_400_000

    let requests: RestoreRequests
    let meter: any BackupMeter
    let backup: StoredBackup
    let segments: SegmentTable
    let options: RestoreOptions
    let rule: RestoreRule
    /// The node that stands for the backup's cluster in notes.
    let source: NodeID
    /// By how many milliseconds the cluster's clock is ahead of this machine's.
    let clockAhead: Int64
    /// The buckets with a TTL, in a cluster whose nodes do not all know `PutRequest.forever`; nil in any other.
    var expiringBuckets: Set<ByteBuffer>?

    /// What the cluster's clocks show.
    var now: WallTime {
        WallTime(milliseconds: UInt64(max(0, Int64(clamping: WallTime.current.milliseconds) + self.clockAhead)))
    }

    /// The note that this restore writes what has that fingerprint.
    func note(_ name: ObjectName, _ fingerprint: UInt64) -> RestoreNote {
        RestoreNote(
            name: name, fingerprint: fingerprint, source: self.source, beganMilliseconds: self.rule.beganMilliseconds)
    }

    /// What a put says, so that `version` ends when it would have, and not when the bucket says.
    func timeToLive(of version: Version, in bucket: ByteBuffer) -> UInt64? {
        if let end = version.expiry?.milliseconds { return max(1, end - min(end, self.now.milliseconds)) }
        guard let expiring = self.expiringBuckets else { return PutRequest.forever }
        return expiring.contains(bucket) ? Self.century : nil
    }
}
