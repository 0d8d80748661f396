import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Determines whether the cluster's value of a key equals the backup's, is older, or is newer.
struct RestoreRule: Sendable {
    /// The destination of the restored keys, relative to their origin.
    enum Target {
        /// The cluster that was backed up. Vector clocks show which writes the backup has not seen.
        case sameCluster
        /// Any other cluster, in which only timestamps can be compared.
        case otherCluster
        /// Another bucket, whose keys are unrelated to the backup's.
        case otherBucket
    }

    /// The tolerance for comparing expiry times, in milliseconds. A key that an earlier release has restored
    /// expires later by the time that the put took to arrive.
    private static let expiryTolerance: UInt64 = 1_000
    /// How far in the past the timestamp of a read-modify-write command such as `INCR` can be, in milliseconds.
    static let datedBackMax: UInt64 = 1_000

    let target: Target
    /// When the backup began.
    let beganMilliseconds: UInt64
    /// The nodes of the backup's cluster.
    let nodes: Set<NodeID>

    /// Whether a note comes from a restore of this backup, or of an earlier backup of the same cluster.
    func follows(_ note: RestoreNote) -> Bool {
        self.nodes.contains(note.source) && note.beganMilliseconds <= self.beganMilliseconds
    }

    /// Whether `found` is equivalent to `wanted`. The latest version of `wanted` must be its last element.
    static func isSame(_ found: [Version], as wanted: [Version]) -> Bool {
        func isCopy(_ version: Version, _ other: Version) -> Bool {
            guard version.hasValue(of: other) else { return false }
            guard let expiry = version.expiry?.milliseconds, let theirs = other.expiry?.milliseconds else {
                return version.expiry == other.expiry
            }
            return version.time == other.time || max(expiry, theirs) - min(expiry, theirs) <= Self.expiryTolerance
        }
        if found.count == 1, let latest = wanted.last, isCopy(found[0], latest) { return true }
        return found.count == wanted.count && wanted.allSatisfy { version in found.contains { isCopy($0, version) } }
    }

    /// Whether replacing `found` would undo a write that the backup does not have.
    /// - Parameters:
    ///   - found: the result of reading the key.
    ///   - seen: the context of the backup's record.
    ///   - wanted: the versions that a restore would write for that record.
    ///   - notes: the key's notes from earlier restores.
    func isNewer(_ found: Siblings, thanSeen seen: VersionVector, _ wanted: [Version], notes: [RestoreNote]) -> Bool {
        if self.target == .sameCluster, seen.descends(from: found.context) { return false }
        return found.versions.contains { version in
            if wanted.contains(where: { $0.time == version.time && version.hasValue(of: $0) }) { return false }
            let fingerprint = RestoreNote.fingerprint(of: version)
            let matching = notes.filter { $0.fingerprint == fingerprint && self.nodes.contains($0.source) }
            if !matching.isEmpty { return !matching.contains(where: self.follows) }
            // The last test detects `EXPIRE` and `PERSIST`, which may advance a timestamp by only one step.
            return self.target != .otherCluster
                || version.time.wall.milliseconds + Self.datedBackMax > self.beganMilliseconds
                || wanted.contains { $0.time < version.time && version.hasValue(of: $0) }
        }
    }
}

extension Siblings {
    /// The versions that a restore writes for this record, in order. The latest comes last, so that an interrupted
    /// restore does not look complete in a bucket that shows only the latest version.
    ///
    /// A put carries neither the increments of a counter nor the causal context of a deleted sibling. Each
    /// version is therefore written as readers saw it.
    func versionsToRestore(at now: WallTime, showsOne: Bool) -> [Version] {
        let shown = showsOne ? self.merged(at: now) : self.kept(at: now)
        return shown.withoutJournals().versions.map(\.anew).sorted { ($0.time, $0.dot) < ($1.time, $1.dot) }
    }
}

extension [Version] {
    /// The same versions in the same order, with all timestamps later than `time`.
    func dated(after time: HybridTime) -> [Version] {
        var last = time
        return self.map { version in
            last = Swift.max(last.next, version.time)
            return version.dated(last)
        }
    }
}

extension Version {
    /// A copy with a different timestamp.
    func dated(_ time: HybridTime) -> Version {
        Version(dot: self.dot, time: time, expiry: self.expiry, metadata: self.metadata, value: self.value)
    }

    /// If this is a collection, a copy in which every member counts as newly added. Otherwise a delete marker that an
    /// owner still stores would cover the original members and remove them again.
    fileprivate var anew: Version {
        Collection(self).map { self.with(metadata: self.metadata, value: $0.copied.encoded) } ?? self
    }

    /// Whether this version has the same value and metadata as `other`, a version from a backup. The dot and the
    /// store's internal metadata fields are ignored.
    fileprivate func hasValue(of other: Version) -> Bool {
        self.metadata.contentType == other.metadata.contentType
            && self.metadata.shownFields == other.metadata.shownFields
            && (self.value == other.value || self.anew.value == other.value)
    }
}
