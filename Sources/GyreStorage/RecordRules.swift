public import GyreBase
import GyreCausality
public import NIOCore

/// The result of applying one write to an object's record.
public struct RecordDecision: Sendable {
    /// The reply to send once `write` is durable.
    public let outcome: StorageOutcome
    /// The record to write, or nil if the stored record is unchanged.
    public let write: ObjectRecord?

    /// Writes nothing.
    init(_ outcome: StorageOutcome) {
        self.outcome = outcome
        self.write = nil
    }

    /// Writes `record`.
    init(_ outcome: StorageOutcome, write record: ObjectRecord) {
        self.outcome = outcome
        self.write = record
    }
}

/// The rules of reading, updating, merging and healing a record, shared by every engine. Pure functions.
public enum RecordRules {
    /// The reply to a read of `stored` at `depth`.
    public static func read(_ stored: StoredRecord, depth: ReadDepth) -> StorageOutcome {
        switch stored {
        case .absent: .absent
        case .corrupt: .refused(.corrupt)
        case .present(let record): CachedRead(record, depth: depth).outcome
        }
    }

    /// Applies a coordinator's put or delete to its local record.
    ///
    /// The update is refused if the record is corrupt, because the new version's context would omit dots that the
    /// coordinator has already issued. The sibling limit applies only to a put that increases the number of siblings.
    public static func update(_ stored: StoredRecord, _ update: Update, name: ObjectName) -> RecordDecision {
        if let refusal = self.refusal(toExtend: stored, by: update) { return RecordDecision(.refused(refusal)) }
        guard
            case .put(let version, let seen, ifAbsent: false, _, _, let isDated, let byRules, _, let proposal, _) =
                update,
            !(isDated && byRules), case .present(let old) = stored,
            let (body, context) = Siblings.replacing(old.body, by: version, seen: seen, proposal: proposal)
        else { return self.updateDecoded(stored, update, name: name) }
        let record = ObjectRecord(body: body, digest: RecordDigest(of: body, name: name), of: version.outline)
        return RecordDecision(
            .updated(body, record.digest, context: context, change: RecordChange(stored, after: record)), write: record)
    }

    /// The record that results from applying `update` to `read`, or nil if it is refused. An empty `read` is an absent
    /// record.
    public static func updated(_ read: ByteBuffer, _ update: Update, name: ObjectName) -> ByteBuffer? {
        guard
            case .updated(let record, _, _, _) = self.update(self.storedRecord(read, name), update, name: name).outcome
        else {
            return nil
        }
        return record
    }

    /// Whether a replica that returned `read` can merge `record`, which may be a tail.
    public static func fits(_ record: ByteBuffer, onto read: ByteBuffer, name: ObjectName) -> Bool {
        if case .merged = self.merge(self.storedRecord(read, name), record, name: name, heals: false).outcome {
            true
        } else {
            false
        }
    }

    /// The record that a replica which has `read` stores when it merges `record`; nil if it refuses the merge.
    public static func merged(_ record: ByteBuffer, onto read: ByteBuffer, name: ObjectName) -> ByteBuffer? {
        let decision = self.merge(self.storedRecord(read, name), record, name: name, heals: false)
        guard case .merged = decision.outcome else { return nil }
        return decision.write?.body ?? read
    }

    private static func storedRecord(_ read: ByteBuffer, _ name: ObjectName) -> StoredRecord {
        guard read.readableBytes > 0 else { return .absent }
        guard let summary = try? Siblings.peek(read) else { return .corrupt }
        return .present(
            ObjectRecord(
                body: read, digest: RecordDigest(of: read, name: name), versionCount: summary.versionCount,
                hasExpiry: summary.hasExpiry))
    }

    /// Like `update`, but without the fast path for ordinary puts.
    public static func updateDecoded(_ stored: StoredRecord, _ update: Update, name: ObjectName) -> RecordDecision {
        guard var siblings = self.siblings(of: stored) else { return RecordDecision(.refused(.corrupt)) }
        var entry: ByteBuffer?
        switch update {
        case .put(
            var version, var seen, let ifAbsent, let now, let collecting, let isDated, var byRules, let skipsLimits,
            let proposal, _):
            if let proposal, !self.admits(proposal, over: siblings) { return RecordDecision(.refused(.outbid)) }
            if !isDated { self.date(&version, after: siblings) }
            guard self.fit(&version, into: siblings.context) else { return RecordDecision(.refused(.contextFull)) }
            let marked = proposal == nil ? nil : self.dotToMark(of: version)
            if let collecting, case .present(let record) = stored, record.hasExpiry {
                siblings = siblings.withoutExpiredPlainValues(at: collecting)
            }
            if collecting != nil, seen == .overwrite, version.metadata.increment != nil, siblings.versions.count > 1,
                siblings.kept(at: now).versions.count > 1
            {
                return RecordDecision(.refused(.hasSiblings))
            }
            // Garbage collection never removes a busy key's expired siblings, so let a `SET` supersede them.
            if byRules, siblings.versions.count >= Siblings.siblingsMax, version.isSet { seen = .overwrite }
            byRules = byRules || version.isPlain && !version.metadata.carriesRead && siblings.followsRules
            if byRules {
                guard
                    let storedVersion = siblings.stored(
                        version, seen: seen, at: now, isDated: isDated, keepsSiblings: collecting != nil)
                else {
                    if let proposal, !siblings.isEmpty {
                        return self.unchanged(siblings, under: proposal, stored, name: name)
                    }
                    return self.updateDecoded(stored, .delete(seen: .blind), name: name)
                }
                version = storedVersion
            }
            let before = self.liveCount(siblings, at: now)
            if ifAbsent, before > 0 { return RecordDecision(.refused(.exists)) }
            guard siblings.isFresh(version.dot) else { return RecordDecision(.refused(.dotCovered)) }
            let mark = version.metadata.appendsTo
            if let mark, mark != .start {
                guard let longer = self.append(version, at: mark, to: siblings, seen) else {
                    return RecordDecision(.refused(.journalChanged))
                }
                (version, entry) = (longer, longer.last(longer.bytes(after: mark)))
            } else {
                if !byRules {
                    version = Counter.version(version, beside: siblings, covered: { seen.covers($0.dot) }, at: now)
                        .keepingOrigins(of: version)
                }
                if mark != nil {
                    let whole = version.entry(after: .start)
                    if whole == nil, version.metadata.trim != nil {
                        return RecordDecision(.refused(.recordTooLarge(limit: Siblings.restoredBytesMax)))
                    }
                    version = whole ?? version
                }
            }
            siblings.put(version, seen: seen)
            if let proposal { siblings.propose(proposal.ballot, of: proposal.cluster, adding: marked) }
            // Expired versions only await garbage collection, and a client cannot merge them, so they do not count.
            let after = self.liveCount(siblings, at: now)
            if after > Siblings.siblingsMax, after > before, !skipsLimits {
                return RecordDecision(.refused(.tooManySiblings(limit: Siblings.siblingsMax)))
            }
            let shown = siblings.contextAfterPut(of: version.dot)
            return self.decision(for: siblings, after: stored, update, shown: shown, entry: entry, name: name)
        case .delete(let seen, let now, let marker):
            return self.delete(from: siblings, stored, seen: seen, now: now, marker: marker, name: name)
        }
    }

    private static func delete(
        from before: Siblings, _ stored: StoredRecord, seen: Seen, now: WallTime, marker: Version?, name: ObjectName
    ) -> RecordDecision {
        // A context without room for the marker's dot must not prevent the delete.
        if var marker, before.needsDeleteMarker(seen: seen), self.fit(&marker, into: before.context) {
            let put = Update.put(marker, seen: seen, ifAbsent: false, now: now, collecting: .ended, byRules: true)
            return self.updateDecoded(stored, put, name: name)
        }
        var siblings = before
        siblings.delete(seen: seen)
        let shown = siblings.contextAfterDelete()
        // A delete that changes nothing needs no write.
        if siblings == before, case .present(let record) = stored {
            return RecordDecision(.updated(record.body, record.digest, context: shown, change: nil))
        }
        let update = Update.delete(seen: seen, now: now, marker: marker)
        return self.decision(for: siblings, after: stored, update, shown: shown, entry: nil, name: name)
    }

    /// Decodes the stored record. An absent record gives empty siblings, and a corrupt record gives nil.
    private static func siblings(of stored: StoredRecord) -> Siblings? {
        switch stored {
        case .absent: Siblings()
        case .corrupt: nil
        case .present(let record): self.decoded(record.body)
        }
    }

    /// The dot to record with the ballot, so that a higher ballot can drop the version (see `Ballots`). It is nil for a
    /// write replayed from another region, because the context would still cover that region's writes after the drop.
    private static func dotToMark(of version: Version) -> Dot? {
        version.metadata.intent?.has(.replays) == true ? nil : version.dot
    }

    /// Builds the record and the reply for an update, or refuses it if it exceeds a limit. `entry` is what a put has
    /// appended to a journal.
    private static func decision(
        for siblings: Siblings, after stored: StoredRecord, _ update: Update, shown: VersionVector, entry: ByteBuffer?,
        name: ObjectName
    ) -> RecordDecision {
        if self.isUnreadable(siblings) {
            return RecordDecision(.refused(.tooManySiblings(limit: Siblings.siblingsDecodedMax)))
        }
        let record = self.record(of: siblings, name: name)
        if let refusal = self.refusal(ofSize: record, siblings, after: stored, update) {
            return RecordDecision(.refused(refusal))
        }
        if siblings.isEmpty {
            return RecordDecision(.updated(record.body, record.digest, context: shown, change: nil))
        }
        let change = RecordChange(stored, after: record)
        let told = entry.map { siblings.with(entries: $0).encoded } ?? record.body
        return RecordDecision(.updated(told, record.digest, context: shown, change: change), write: record)
    }

    /// Makes the version's timestamp later than those of all stored siblings. The node's clock may be behind, or may
    /// have been behind at startup, and only the storage engine knows all siblings for certain.
    private static func date(_ version: inout Version, after siblings: Siblings) {
        var latest: HybridTime?
        for index in siblings.versions.indices { latest = max(latest ?? .zero, siblings.versions[index].time) }
        guard let latest, version.time <= latest else { return }
        version = Version(
            dot: version.dot, time: latest.next, expiry: version.expiry, metadata: version.metadata,
            value: version.value)
    }

    /// Removes the versions that expired before `moment`. If `date` is given, versions written before it are kept.
    /// Replicas end up with the same record even if they do this at different times, because the expiry is part of the
    /// version and the context is kept.
    public static func collect(
        _ stored: StoredRecord, expiredBefore moment: WallTime, datedSince date: WallTime? = nil, retires: Bool = false,
        name: ObjectName
    ) -> RecordDecision {
        switch stored {
        case .absent: return RecordDecision(.absent)
        case .corrupt: return RecordDecision(.refused(.corrupt))
        case .present(let record):
            guard record.hasExpiry else {
                return RecordDecision(.merged(record.digest, clash: false, change: nil))
            }
            guard let siblings = self.decoded(record.body) else { return RecordDecision(.refused(.corrupt)) }
            let left =
                retires
                ? siblings.retiringExpired(at: moment, datedSince: date)
                : siblings.collectingExpired(at: moment, datedSince: date)
            guard left != siblings else {
                return RecordDecision(.merged(record.digest, clash: false, change: nil))
            }
            let collected = self.record(of: left, name: name)
            let change = RecordChange(stored, after: collected)
            return RecordDecision(.merged(collected.digest, clash: false, change: change), write: collected)
        }
    }

    /// Like `collect`, for an encoded record. Returns nil if nothing changes.
    public static func collected(
        _ record: ByteBuffer, expiredBefore moment: WallTime, datedSince date: WallTime?, retires: Bool,
        name: ObjectName
    ) -> ByteBuffer? {
        let stored = self.storedRecord(record, name)
        return self.collect(stored, expiredBefore: moment, datedSince: date, retires: retires, name: name).write?.body
    }

    /// Merges another replica's record into the stored one. With `heals`, a corrupt stored record is replaced.
    ///
    /// An empty record, which stands for a key that was never written, is never stored and cannot heal a corrupt one.
    public static func merge(
        _ stored: StoredRecord, _ incoming: ByteBuffer, name: ObjectName, heals: Bool
    ) -> RecordDecision {
        let digest = RecordDigest(of: incoming, name: name)
        if case .present(let record) = stored, record.digest == digest, record.body == incoming {
            return RecordDecision(.merged(digest, clash: false, change: nil))
        }
        if case .corrupt = stored, !heals { return RecordDecision(.refused(.corrupt)) }
        // The usual case: the incoming record supersedes the stored one, so neither is decoded.
        if case .present(let old) = stored, let version = Siblings.outline(of: incoming, ifItReplaces: old.body) {
            let record = ObjectRecord(body: incoming, digest: digest, of: version)
            return RecordDecision(
                .merged(digest, clash: false, change: RecordChange(stored, after: record)), write: record)
        }
        let decoded = self.decoded(incoming)
        if let decoded, let decision = self.mergeTails(stored, decoded, name: name) { return decision }
        var mine: Siblings?
        if case .present(let record) = stored {
            mine = self.decoded(record.body)
            if mine == nil, !heals { return RecordDecision(.refused(.corrupt)) }
        }
        guard let theirs = decoded else { return RecordDecision(.refused(.malformed)) }
        guard let old = mine else {
            if theirs.isEmpty {
                if case .absent = stored { return RecordDecision(.merged(digest, clash: false, change: nil)) }
                return RecordDecision(.refused(.corrupt))
            }
            let record = self.record(of: theirs, as: incoming, digest)
            let effect: RecordChange.Effect = heals ? .write : .init(from: Siblings(), to: theirs)
            let change = RecordChange(stored, after: record, effect: effect)
            return RecordDecision(.merged(digest, clash: false, change: change), write: record)
        }
        var merged = old
        let result = merged.merge(theirs)
        if !result.changed, case .present(let record) = stored {
            return RecordDecision(.merged(record.digest, clash: result.clashed, change: nil))
        }
        if self.isUnreadable(merged) {
            return RecordDecision(.refused(.tooManySiblings(limit: Siblings.siblingsDecodedMax)))
        }
        // If the result equals the incoming record, store its bytes without encoding them again.
        let record =
            merged == theirs ? self.record(of: theirs, as: incoming, digest) : self.record(of: merged, name: name)
        let change = RecordChange(stored, after: record, effect: .init(from: old, to: merged))
        return RecordDecision(.merged(record.digest, clash: result.clashed, change: change), write: record)
    }

    /// Heals a record that is corrupt on disk by merging `incoming` into `known`, an intact copy from the cache. The
    /// result is written even if it equals `known`.
    public static func restore(_ known: ObjectRecord, _ incoming: ByteBuffer, name: ObjectName) -> RecordDecision {
        let decision = self.merge(.present(known), incoming, name: name, heals: false)
        guard case .merged(let digest, let clash, _) = decision.outcome else { return decision }
        let record = decision.write ?? known
        return RecordDecision(
            .merged(digest, clash: clash, change: RecordChange(.corrupt, after: record)), write: record)
    }

    /// Whether a hint that was delivered with `digest` may be dropped, which requires that it has not changed since. A
    /// nil digest drops a corrupt hint, and anti-entropy then repairs its target.
    public static func mayDrop(_ stored: StoredRecord, _ digest: RecordDigest?) -> Bool {
        switch stored {
        case .absent: false
        case .corrupt: digest == nil
        case .present(let record): record.digest == digest
        }
    }

    /// The number of versions that have not expired at `now`.
    private static func liveCount(_ siblings: Siblings, at now: WallTime) -> Int {
        siblings.versions.indices.count { siblings.versions[$0].expiry.map { $0 > now } ?? true }
    }

    /// Returns a refusal if a put results in several siblings, exceeds the size limit, and makes the record grow.
    private static func refusal(
        ofSize record: ObjectRecord, _ siblings: Siblings, after stored: StoredRecord, _ update: Update
    )
        -> StorageRefusal?
    {
        guard case .put(_, _, _, _, _, _, _, let skipsClientLimits, _, _) = update, record.versionCount > 1 else {
            return nil
        }
        let longestString = siblings.versions.lazy.filter { $0.collectionKind == nil }.map(\.value.readableBytes).max()
        let clientBytesMax = max(ObjectRecord.siblingBytesMax, (longestString ?? 0) + ObjectRecord.besideStringBytesMax)
        let bytesMax = skipsClientLimits ? Siblings.restoredBytesMax : clientBytesMax
        guard record.body.readableBytes > bytesMax else { return nil }
        if case .present(let before) = stored, record.body.readableBytes <= before.body.readableBytes { return nil }
        return .recordTooLarge(limit: bytesMax)
    }

    /// Whether the record exceeds the decoder's limits, so that storing it would lose the object. Correct nodes never
    /// produce such a record.
    private static func isUnreadable(_ siblings: Siblings) -> Bool {
        siblings.versions.count > Siblings.siblingsDecodedMax
            || siblings.context.entries.count > VersionVector.actorsMax
            || siblings.ballots.entries.count > Ballots.clustersMax
    }

    static func decoded(_ body: ByteBuffer) -> Siblings? {
        try? Siblings(encoded: body)
    }

    static func record(of siblings: Siblings, name: ObjectName) -> ObjectRecord {
        let body = siblings.encoded
        return self.record(of: siblings, as: body, RecordDigest(of: body, name: name))
    }

    /// The record of `siblings` whose canonical bytes and digest are known already.
    private static func record(of siblings: Siblings, as body: ByteBuffer, _ digest: RecordDigest) -> ObjectRecord {
        ObjectRecord(
            body: body, digest: digest, versionCount: siblings.versions.count,
            hasExpiry: siblings.versions.contains { $0.expiry != nil },
            mayHaveIndexedMetadata: siblings.versions.contains { $0.outline.hasIndexedMetadata })
    }
}
