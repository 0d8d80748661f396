import GyreBase
import GyreCausality
public import GyreMessages
import NIOCore

/// The arguments of `KeyState.request` that the node determines. They can be used on a background thread.
struct WriteEncoder: Sendable {
    let id: RequestID
    let mayAppend: Bool
    let byRules: Bool
    let removalTime: UInt64
    let isLinked: Bool

    /// Throws `deferred` for a full rewrite of more than `bytesMax` bytes.
    func write(of key: borrowing KeyState, upTo bytesMax: Int) throws(KeyError) -> WriteRequest? {
        let request = try key.request(
            self.id, mayAppend: self.mayAppend, byRules: self.byRules, wholeBytesMax: bytesMax,
            removalTime: self.removalTime, isLinked: self.isLinked)
        guard case .write(let write) = request else { return nil }
        return write
    }
}

/// Builds the write that stores the changes to a key.
extension KeyState {
    /// Expired hash fields are removed only after this many milliseconds, so that a clock that is briefly ahead does
    /// not remove live fields.
    private static let expiredMargin: UInt64 = 120_000

    var isChanged: Bool { if case .none = self.edit { false } else { true } }
    /// Whether the changes must be written. A new key that was deleted again needs no write.
    var needsWrite: Bool { self.isChanged && (self.exists || self.stored != nil || self.isTouched) }
    private var buildsOnStored: Bool { self.stamp != nil && !self.isOverwritten && !self.isReplaced }
    var wasCollection: Bool { self.stored?.version.collectionKind != nil }
    /// Whether the value that was read or the one to be written merges with its siblings in every bucket.
    var isCounterOrCollection: Bool {
        if case .sum = self.edit { return true }
        return self.kind != nil || self.stored?.version.isPlain == false
    }
    var wasJournal: Bool { self.stored?.journal != nil || self.stored?.stringJournal != nil }
    var journal: CollectionJournal? { self.stored?.journal }
    var cachedJournal: CachedJournal? {
        self.stored?.journal.map { .collection($0) } ?? self.stored?.stringJournal.map { .string($0) }
    }
    var changedMembers: Collection? { self.hasOtherMembers ? self.members : nil }
    var hasOtherMembers: Bool { if case .members = self.edit { true } else { false } }
    /// Whether so many members have changed that even a journal entry takes too long to encode on the node's thread.
    var hasManyChanges: Bool { self.members?.changeCount ?? 0 > 16_384 }
    /// How much of a full disk's reserve the key's write may use. Removing members is allowed over every protocol.
    private var diskNeed: DiskNeed {
        let hasShrunk = self.hasOtherMembers && !self.hasGrown
        if hasShrunk, self.mayUseReserve || self.gainedAt == 0 { return .removal }
        return self.mayUseReserve ? .update : .addition
    }
    /// Whether blocked clients must be woken: a list, sorted set or stream was created, or a stream was changed or
    /// deleted.
    public var isFilled: Bool {
        if self.concernsReaders || self.removedAt > 0 && self.stored?.version.collectionKind == .stream { return true }
        return self.gainedAt > 0 && (self.stamp == nil || self.isReplaced)
            && (self.kind == .stream || self.kind?.isQueue ?? false)
    }

    /// Returns `isFilled`. Like `measure`, it is `mutating` so that an element of an array is not copied.
    mutating func checkFilled() -> Bool { self.isFilled }

    /// Returns the write that stores the changes, or nil if there are none.
    ///
    /// If `mayAppend` is false, a journal is rewritten in full. Set `byRules` only within a node, and only for
    /// a key that follows the merge rules. A full rewrite above `wholeBytesMax` throws `deferred`. Expired hash fields are
    /// removed only if they have also expired by `removalTime`.
    public func request(
        _ id: RequestID, writes: QuorumSize = .standard, primaryWrites: QuorumSize = .standard, mayAppend: Bool = false,
        byRules: Bool = false, wholeBytesMax: Int = .max, removalTime: UInt64 = .max, isLinked: Bool = false
    ) throws(KeyError) -> ClientRequest? {
        guard self.needsWrite else { return nil }
        guard !self.isTooLarge() else { throw self.sizeError }
        // `expiry` already reflects the bucket's default TTL, which the coordinator would apply to a put without a TTL.
        var put = PutRequest(
            id: id, name: self.name, seen: .given(self.context), value: self.value ?? ByteBuffer(),
            timeToLiveMilliseconds: self.ttl.map { max(1, $0) }
                ?? (self.exists || self.isTouched ? PutRequest.forever : nil),
            writes: writes, primaryWrites: primaryWrites)
        if self.exists { put.diskNeed = self.diskNeed }
        var intent = Intent(expiry: self.expiry)
        if !self.exists, byRules { return self.ending(from: put, intent) }
        if !self.exists, let found = self.stored?.version { return self.removal(of: found, from: put) }
        switch self.edit {
        case .expiry where byRules:
            put.metadata = self.stored?.version.withoutControls.metadata ?? .none
            intent.set(.keepsValue)
            intent.set(.endsAlone, if: self.isHollow)
        case .expiry:
            // The value keeps its timestamp, so that a concurrent `SET` wins in either order.
            (put.metadata, put.time) = (self.stored?.version.metadata ?? .none, self.stored?.version.time.next)
        case .sum(let change)
        where self.isReplaced
            ? byRules && self.lock != nil : self.stored.map({ Counter($0.version).hasRoom(for: change) }) ?? true:
            put.metadata = Counter.adding(change)
            // Without a lock, add to the coordinator's stored counter instead of the one that was read.
            if self.lock == nil { put.seen = .overwrite }
        case .value:
            put.metadata = self.metadata
            intent.set(.keepsOrigin, if: self.buildsOnStored)
        case .hyperLogLog where byRules:
            put.metadata = Counter.adding(0)
            intent.set(.hyperLogLog)
        case .sum, .hyperLogLog: intent.set(.keepsOrigin, if: self.buildsOnStored)
        case .none, .members: break
        }
        if let kind = self.kind {
            // Another region can replay only those journal entries that list removed increments (`HiddenNumbers`).
            let listsHidden = byRules && (isLinked || self.stored?.version.listsHiddenNumbers ?? false)
            try self.encode(
                kind, into: &put, &intent, mayAppend: mayAppend, byRules: byRules, listsHidden: listsHidden,
                wholeBytesMax,
                removalTime: min(self.now, removalTime))
            if !self.isHollow || self.hasOtherMembers, self.members?.hasExpiringMembers == true,
                let members = self.members
            {
                put.metadata = put.metadata.noting(fieldsOf: members)
            }
        } else if let pages = self.pages {
            try self.encode(pages, into: &put, mayAppend: mayAppend, wholeBytesMax)
        }
        guard byRules else { return .put(self.inheritingOrigins(put)) }
        intent.set(.replaces, if: self.isReplaced || self.stored == nil && self.kind != nil)
        intent.set(.adds, if: self.gainedAt > 0)
        intent.set(.setsLifetime, if: self.hasNewLifetime)
        if let replay = self.replay { Self.prepare(&put, &intent, for: replay, context: self.context) }
        if self.kind != nil || intent != Intent() { put.metadata = put.metadata.intending(intent) }
        return .put(put)
    }

    /// Adds the origins of the stored value to a put that builds on it. Under the merge rules, the node does that.
    private func inheritingOrigins(_ put: PutRequest) -> PutRequest {
        guard self.buildsOnStored, let siblings = self.stored?.siblings else { return put }
        var put = put
        put.metadata = put.metadata.inheritingOrigins(of: siblings, at: WallTime(milliseconds: self.now))
        return put
    }

    /// Adapts a put that merges another region's writes. The put then also supersedes that region's version, and uses
    /// majority quorums so that the bucket's W cannot stall the link between the regions.
    private static func prepare(
        _ put: inout PutRequest, _ intent: inout Intent, for replay: Replay, context: VersionVector
    ) {
        var context = context
        context.merge(replay.context)
        put.seen = .given(context)
        put.writes = .quorum
        put.primaryWrites = .quorum
        if let head = replay.head { put.metadata = head.added(to: put.metadata) }
        intent.set(.replays)
    }

    /// Builds the delete for a key that is written by the merge rules.
    private func ending(from put: PutRequest, _ intent: Intent) -> ClientRequest {
        var put = put
        put.metadata = Counter.ending
        // Include the `HiddenNumbers`. The node cannot derive them, because it reads only the journal's tail.
        if var members = self.stored?.journal?.all, members.hasNumbers, !self.wasLarge {
            var intent = intent
            members.removeAll()
            intent.note(members)
            (put.value, put.metadata) = (members.encodedWithHidden, Counter.ending(members.kind).intending(intent))
        }
        return .put(put)
    }

    /// Builds the delete for a key that is not written by the merge rules. It removes exactly what was read, so
    /// concurrent writes and concurrently added members survive.
    private func removal(of found: Version, from put: PutRequest) -> ClientRequest {
        var put = put
        if let kind = found.collectionKind {
            var members = Collection(found) ?? Collection(kind)
            members.removeAll()
            members.see(self.context)
            put.value = members.encoded
            put.metadata = Counter.ending(kind)
        } else if found.isCounter {
            put.metadata = Counter.ending
        } else {
            return .delete(
                DeleteRequest(
                    id: put.id, name: put.name, seen: put.seen, writes: put.writes, primaryWrites: put.primaryWrites))
        }
        return .put(put)
    }

    private func encode(_ pages: PagedString, into put: inout PutRequest, mayAppend: Bool, _ wholeBytesMax: Int)
        throws(KeyError)
    {
        if mayAppend, let journal = self.stored?.stringJournal, let ranges = self.writtenRanges,
            let entry = journal.entry(for: pages, ranges: ranges)
        {
            put.value = entry
            put.metadata = VersionMetadata.none.appending(to: journal.mark)
            return
        }
        guard pages.count <= wholeBytesMax else { throw .deferred }
        put.value = pages.bytes
        put.metadata = VersionMetadata.none.appending(to: .start)
    }

    private func encode(
        _ kind: Collection.Kind, into put: inout PutRequest, _ intent: inout Intent, mayAppend: Bool, byRules: Bool,
        listsHidden: Bool, _ wholeBytesMax: Int, removalTime: UInt64
    ) throws(KeyError) {
        guard var members = self.members ?? self.stored.flatMap({ Collection($0.version) }) else { throw .corrupt }
        guard wholeBytesMax == .max || !self.hasManyChanges else { throw .deferred }
        members.see(self.context)
        intent.set(.hasPermanentFields, if: members.hasPermanentFields)
        let removalTime = removalTime - min(removalTime, Self.expiredMargin)
        if byRules,
            try self.encodeLarge(
                members, into: &put, mayAppend: mayAppend, workBytesMax: wholeBytesMax, removalTime: removalTime)
        {
            return
        }
        if !byRules, self.wasLarge { throw .largeCollection(.notStrict) }
        defer {
            intent.note(members)
            intent.set(.listsHidden, if: listsHidden && members.hasHidden)
        }
        // A journal whose earlier entries do not list their removed increments is rewritten once.
        let hasUnlisted =
            listsHidden && self.stored.map { $0.version.hasHiddenNumbers && !$0.version.listsHiddenNumbers } ?? false
        if mayAppend, !hasUnlisted, let entry = self.stored?.journal?.entry(for: members, listsHidden: listsHidden) {
            (put.value, put.metadata) = entry
            return
        }
        guard members.bytes <= wholeBytesMax else { throw .deferred }
        if !self.isHollow { members.removeEnded(by: removalTime) }
        if byRules, self.isReplaced, !self.wasLarge, let old = self.stored?.journal?.all, old.kind == kind {
            members.hideNumbers(of: old)
        }
        (put.value, put.metadata) = (byRules ? members.encodedWithHidden : members.encoded, kind.metadata)
    }
}
