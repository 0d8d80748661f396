import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// Says whether what a cluster has of a key is the backup's, older than that, or newer. Pure value.
struct RestoreRule: Sendable {
    /// Where the keys go.
    enum Target {
        /// The cluster that the backup is of. Causality says what the backup has not seen.
        case sameCluster
        /// Any other one, where only dates can be compared.
        case otherCluster
        /// Another bucket, whose keys have nothing to do with the backup's.
        case otherBucket
    }

    /// A restored TTL ends later by the time that its put was under way, in milliseconds.
    private static let expiryTolerance: UInt64 = 1_000
    /// A write that has read its key first, such as `INCR`, is dated back by up to so many milliseconds.
    static let datedBackMax: UInt64 = 1_000

    let target: Target
    /// When the backup began.
    let beganMilliseconds: UInt64
    /// The nodes of its cluster.
    let nodes: Set<NodeID>

    /// Whether a note is of this backup, or of an earlier one of the same cluster.
    func follows(_ note: RestoreNote) -> Bool {
        self.nodes.contains(note.source) && note.beganMilliseconds <= self.beganMilliseconds
    }

    /// Whether `found` says the same as `wanted`, whose latest version is the last.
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
    ///   - found: what a get shows.
    ///   - seen: the context of the backup's record.
    ///   - wanted: what a restore writes of that record.
    ///   - notes: those of earlier restores about the key.
    func isNewer(_ found: Siblings, thanSeen seen: VersionVector, _ wanted: [Version], notes: [RestoreNote]) -> Bool {
        if self.target == .sameCluster, seen.descends(from: found.context) { return false }
        return found.versions.contains { version in
            if wanted.contains(where: { $0.time == version.time && version.hasValue(of: $0) }) { return false }
            let fingerprint = RestoreNote.fingerprint(of: version)
            let matching = notes.filter { $0.fingerprint == fingerprint && self.nodes.contains($0.source) }
            if !matching.isEmpty { return !matching.contains(where: self.follows) }
            // Where siblings do not merge by the rules, `EXPIRE` and `PERSIST` date a value only one step later.
            return self.target != .otherCluster
                || version.time.wall.milliseconds + Self.datedBackMax > self.beganMilliseconds
                || wanted.contains { $0.time < version.time && version.hasValue(of: $0) }
        }
    }
}

extension Siblings {
    /// What a restore writes of a record, in this order. The latest comes last: until it is there, what was interrupted does not look complete
    /// where only the latest is shown.
    ///
    /// A put carries neither the tally of a counter nor what a deleted sibling had seen, so the latest is written as readers saw it, with what
    /// the others add to it or take from it.
    func versionsToRestore(at now: WallTime, showsOne: Bool) -> [Version] {
        if showsOne { return self.merged(at: now).withoutJournals().versions.map(\.anew) }
        guard let latest = self.showingLatest(at: now).withoutJournals().versions.first else { return [] }
        guard self.versions.count > 1 else { return [latest] }
        let others = self.hidingExpired(at: now).withoutJournals().versions.filter { other in
            (other.time, other.dot) < (latest.time, latest.dot)
                && (other.collectionKind == nil || other.collectionKind != latest.collectionKind)
        }
        return others.sorted { ($0.time, $0.dot) < ($1.time, $1.dot) } + [latest]
    }
}

extension [Version] {
    /// The same versions in the same order, none of them dated at `time` or before.
    func dated(after time: HybridTime) -> [Version] {
        var last = time
        return self.map { version in
            last = Swift.max(last.next, version.time)
            return version.dated(last)
        }
    }
}

extension Version {
    /// The same with another date.
    func dated(_ time: HybridTime) -> Version {
        Version(dot: self.dot, time: time, expiry: self.expiry, metadata: self.metadata, value: self.value)
    }

    /// A collection with each member new. An end mark that one owner has not dropped yet has seen the old ones, and would remove them again.
    fileprivate var anew: Version {
        Collection(self).map { self.with(metadata: self.metadata, value: $0.copied.encoded) } ?? self
    }

    /// Whether it has the value and the metadata of a version of a backup; its dot is its own, and so are the store's own fields.
    fileprivate func hasValue(of other: Version) -> Bool {
        self.metadata.contentType == other.metadata.contentType
            && self.metadata.shownFields == other.metadata.shownFields
            && (self.value == other.value || self.anew.value == other.value)
    }
}
