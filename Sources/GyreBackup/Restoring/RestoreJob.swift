import GyreBase
import GyreCausality
import GyreMessages
import GyreSystem
package import NIOCore

package struct RestoreOptions: Sendable {
    /// The name of the backup, or nil for the newest.
    package var backup: String?
    /// The keys to restore.
    package var selection = KeySelection()
    /// The bucket to restore the keys into, instead of their original bucket.
    package var into: ByteBuffer?
    /// Whether to replace values that were written after the backup began.
    package var replacesNewer = false
    /// Whether a restore of all keys restores users too.
    package var wantsUsers = true
    /// Whether to refuse a restore that would delete more keys than it restores.
    package var refusesMassDeletion = true
    /// Whether to only compare and count, without changing anything.
    package var isDry = false

    /// The default options, which restore all of the newest backup.
    package init() {}

    /// Whether the user has selected specific keys or a target bucket. The restored keys then count as the user's own
    /// writes: they get no `RestoreNote`, so no later restore removes them. Such a restore changes nothing but these
    /// keys.
    var picksKeys: Bool { self.selection.namesKeys || self.into != nil }
    /// Whether the whole backup is restored.
    var isWhole: Bool { !self.picksKeys && self.selection.bucket == nil }
}

/// The context that all parts of one restore share. Thread-safe.
struct RestoreJob: Sendable {
    let requests: RestoreRequests
    let meter: any BackupMeter
    let backup: StoredBackup
    let segments: SegmentTable
    let options: RestoreOptions
    let rule: RestoreRule
    /// The node ID that identifies the backup's cluster in restore notes.
    let source: NodeID
    /// The offset of the cluster time from the local clock, in milliseconds.
    let clockAhead: Int64

    /// The current cluster time.
    var now: WallTime {
        WallTime(milliseconds: UInt64(max(0, Int64(clamping: WallTime.current.milliseconds) + self.clockAhead)))
    }

    /// Creates a `RestoreNote` stating that this restore writes the version of `name` that has `fingerprint`.
    func note(_ name: ObjectName, _ fingerprint: UInt64) -> RestoreNote {
        RestoreNote(
            name: name, fingerprint: fingerprint, source: self.source, beganMilliseconds: self.rule.beganMilliseconds)
    }

    /// The TTL for a put that preserves the original expiry of `version` instead of applying the bucket's default TTL.
    func timeToLive(of version: Version) -> UInt64 {
        guard let end = version.expiry?.milliseconds else { return PutRequest.forever }
        return max(1, end - min(end, self.now.milliseconds))
    }
}
