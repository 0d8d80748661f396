public import GyreBase
public import GyreCausality
public import NIOCore

/// Identifies a storage request. The reply carries the same tag.
public struct StorageTag: Hashable, Sendable {
    /// Chosen by the node, unique among its requests in flight.
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Dictionary` calls.
    public func _rawHashValue(seed: Int) -> Int { tableHash(self.rawValue, seed: seed) }
}

/// A 64-bit hash of an object's canonical record. Equal records of one key have equal digests.
///
/// It is the XXH3 of the canonical bytes, seeded with the key's token. It also serves as the record's checksum on disk.
public struct RecordDigest: Hashable, Sendable {
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Computes the digest of `record`, the canonical `Siblings` bytes stored under `name`.
    public init(of record: ByteBuffer, name: ObjectName) {
        self.rawValue = Siblings.hash(record, seed: name.token.rawValue)
    }
}

/// A client's put or delete, which the coordinator applies to its local record.
public enum Update: Sendable {
    /// Adds a version with a new dot.
    ///
    /// - `ifAbsent`: the put is refused if any sibling is live at `now`.
    /// - `collecting`: set if the bucket keeps siblings. Plain values that expired before this time are removed too.
    /// - `isDated`: the caller chose the timestamp. Otherwise it is advanced past those of all stored versions.
    /// - `byRules`: the put follows the merge rules (`Heads`). A plain value beside a counter or collection always does.
    /// - `skipsClientLimits`: the sibling limits for clients do not apply, so that a restore can write a merged record.
    /// - `proposal`: the record gets this ballot, and a higher ballot can drop the new version.
    /// - `mayDelegate`: the put is refused if it would add an entry to a long context (`RecordRules.longContext`).
    case put(
        Version, seen: Seen, ifAbsent: Bool, now: WallTime = WallTime(milliseconds: 0), collecting: WallTime? = nil,
        isDated: Bool = false, byRules: Bool = false, skipsClientLimits: Bool = false, proposal: WriteProposal? = nil,
        mayDelegate: Bool = false)
    /// Removes what `seen` covers. If that needs a delete marker, `marker` is stored instead.
    case delete(seen: Seen, now: WallTime = WallTime(milliseconds: 0), marker: Version? = nil)

    /// Whether the new version may reuse the stored value, in which case the tail of a journal is not enough.
    ///
    /// An increment of a string that is not a number keeps that string.
    public var mayKeepValue: Bool {
        guard case .put(let version, _, _, _, _, _, _, _, _, _) = self else { return false }
        return version.metadata.increment != nil
    }
}

/// The part of a record that a read returns.
public enum ReadDepth: Hashable, Sendable {
    /// The digest only.
    case digest
    /// The whole record.
    case record
    /// The record, but for a journal only the entries after the mark. A mark of another journal selects no entries.
    case tail(after: JournalMark)
    /// Like `tail(after: .start)`, but if the record has a single plain value, the value is omitted and the rest may be
    /// unverified. The digest is then comparable only with that of another such read. Such a record must never be merged,
    /// stored or sent to another replica.
    case head
    /// The digest that a read at the depth `head` returns.
    case headDigest
}

/// How urgent a merge is, and whether its reply waits for a sync.
public enum MergeKind: Hashable, Sendable {
    /// A client may be waiting for it.
    case foreground
    /// No client is waiting for it, so other requests may overtake it.
    case background
    /// The record is already durable in the prepared entry of a committed transaction, so the reply need not wait for a
    /// sync. The merge itself is durable once any later write of another kind has been answered.
    case prepared
}

/// A request from the node to its storage engine. Each request gets exactly one reply, unless the process dies first.
///
/// Writes take effect in the order of their replies. This is the order of the requests, except that writes to other
/// objects may overtake background writes (`isBackground`) and large writes (`largeBytes`).
///
/// A reply to a write means that the write is durable, as defined by the node's `durability` setting. With `always`, it
/// has been synced. The exception is a merge of the kind `prepared`.
public enum StorageRequest: Sendable {
    /// Looks an object up. Replies: `record`, `digest`, `absent`, `refused(.corrupt)`.
    case read(StorageTag, ObjectName, ReadDepth)
    /// Atomically applies an update to the stored record. Replies: `updated`, `refused`.
    indirect case update(StorageTag, ObjectName, Update)
    /// Atomically merges a replica's encoded record into the stored one. A record from another region has `receivedAt`,
    /// and is added to the change log. Replies: `merged`, `refused`.
    case merge(
        StorageTag, ObjectName, record: ByteBuffer, kind: MergeKind = .foreground, receivedAt: WallTime? = nil,
        check: BallotCheck? = nil)
    /// Like `merge`, but replaces the stored record if it is corrupt. Replies: `merged`, `refused`.
    case heal(StorageTag, ObjectName, record: ByteBuffer)
    /// Makes sure that after any crash the dot counter restarts at `ceiling` or above.
    /// Reply: `leased`.
    case lease(StorageTag, ceiling: UInt64)
    /// Replaces a small document kept beside the objects, such as the membership. Reply: `kept`.
    case keep(StorageTag, document: Document, ByteBuffer)
    /// Atomically writes and removes transaction records. Reply: `kept`.
    case transactions(StorageTag, TransactionChanges)
    /// Reads or writes the change log. Reply: `changes`.
    indirect case changes(StorageTag, LogRequest)
    /// Requests the store's statistics. Reply: `figures`.
    case figures(StorageTag)
    /// Stores a checkpoint of the Merkle trees in several steps. `CheckpointRequest` lists the replies.
    indirect case checkpoint(StorageTag, CheckpointRequest)
    /// Reads or writes the hints for another node. `HintRequest` lists the replies.
    indirect case hint(StorageTag, HintRequest)
    /// Lists objects in storage order. Replies: `listed`, or `refused(.corrupt)` if the scan meets a damaged block.
    indirect case list(StorageTag, ObjectRange)
    /// Atomically removes the versions that expired before `expiredBefore`, keeping the context as a delete does.
    /// Versions written before `datedSince` are kept. Counters and collections, and with `retires` all expired
    /// versions, are instead reduced to what later merges need (`Siblings.retiringExpired`). Replies: `merged`, `refused`.
    indirect case collect(
        StorageTag, ObjectName, expiredBefore: WallTime, datedSince: WallTime? = nil, retires: Bool = false)
    /// Lists tombstones or expired objects from their index (`Ending`), without scanning live objects. The writer
    /// thread executes this request, so everything in the reply is synced under any `durability`. Replies as for
    /// `list`, with names and digests.
    indirect case endings(StorageTag, EndingRange)
    /// Reads the first entries of a range in a sorted index. Replies: `indexed`, or `refused(.corrupt)` if the scan
    /// meets a damaged block.
    indirect case index(StorageTag, IndexRange, countMax: Int)
    /// Removes objects that this node has handed over to their new owners. Each is removed only if it still has the
    /// given digest, or is corrupt and the digest is nil. Reply: `removed`.
    indirect case remove(StorageTag, [(name: ObjectName, digest: RecordDigest?)])
    /// A request to the read-only view with this number. Reply: `viewed`.
    indirect case view(StorageTag, UInt64, ViewRequest)

    /// The small pieces of node state that are stored beside the objects.
    public enum Document: UInt8, Sendable, CaseIterable {
        // On disk; never renumber.
        /// The members known at the last change, read again at the next start.
        case members = 1
        /// The properties of the buckets.
        case buckets = 2
        /// The author ID under which the node issues dots, if it differs from the node ID: 8 bytes, big-endian.
        case author = 4
        /// The ring state.
        case ring = 5
        /// Written when the rebuild of a lost disk has finished.
        case refilled = 3
        /// When the node last took part in its cluster. The shell encodes this document.
        case presence = 6
        /// Written when the index of tombstones and expiries has been built for a store from an older program.
        case endings = 7
        /// The Merkle leaves in which each bucket has keys. The document lists the Merkle trees that it was computed
        /// from, and is valid only for their partitions.
        case bucketLeaves = 8
        /// The users and their permissions.
        case access = 9
        /// The number of keys and bytes in each bucket. Valid only for the partitions whose Merkle trees it lists.
        case usage = 10
        /// The linked regions, and each one's position in the change log.
        case regions = 11
        /// The owners that have missed writes for which no hint exists.
        case missedWrites = 12
        /// The highest ballot number that the node has reserved: 8 bytes, big-endian.
        case ballots = 13
        /// The `strict-redis` setting and the list of strict buckets.
        case strictness = 14
        /// The history of the change log across restarts (`LogRuns`).
        case logRuns = 15
        /// What the store has lost (`GapDocument`).
        case gaps = 16
        /// The lease numbers that the members have published.
        case leases = 17
        /// Where the scrub continues, as partition × 1,024 + leaf: 4 bytes, big-endian.
        case scrub = 18
    }

    public var tag: StorageTag {
        switch self {
        case .read(let tag, _, _), .update(let tag, _, _), .merge(let tag, _, _, _, _, _), .heal(let tag, _, _),
            .lease(let tag, _), .keep(let tag, _, _), .figures(let tag), .hint(let tag, _), .list(let tag, _),
            .collect(let tag, _, _, _, _), .checkpoint(let tag, _), .remove(let tag, _), .endings(let tag, _),
            .transactions(let tag, _), .changes(let tag, _), .view(let tag, _, _), .index(let tag, _, _):
            tag
        }
    }

    /// Whether the request is read-only. Such requests may overtake others and run on another thread.
    public var isRead: Bool {
        switch self {
        case .read, .figures, .changes(_, .read), .view, .index: true
        case .update, .merge, .heal, .lease, .keep, .collect, .checkpoint, .remove, .endings, .transactions, .changes:
            false
        case .hint(_, let request): request.isRead
        case .list(_, let range): !range.isOrdered
        }
    }

    /// Whether the request is bulk work for which no client is waiting. Client requests overtake it, and it is executed
    /// in batches of weight `pieceMax`.
    public var isBackground: Bool {
        switch self {
        case .merge(_, _, _, let kind, _, _): kind == .background
        case .list(_, let range): range.isOrdered || !range.shape.isOfHeads
        case .remove, .collect, .endings, .checkpoint: true
        case .read, .update, .heal, .lease, .keep, .figures, .hint, .transactions, .changes, .view, .index: false
        }
    }

    /// Whether the request may be answered before it is synced, under any `durability`.
    public var isPreparedMerge: Bool {
        if case .merge(_, _, _, .prepared, _, _) = self { true } else { false }
    }

    /// Whether the request reads only from disk, and so does not see earlier writes of the same commit.
    public var seesDiskOnly: Bool {
        switch self {
        case .list, .remove, .endings: true
        case .read, .update, .merge, .heal, .lease, .keep, .figures, .checkpoint, .hint, .collect, .transactions,
            .changes, .view, .index:
            false
        }
    }

    /// The approximate cost of the request, where a merge costs 1.
    public var weight: Int {
        switch self {
        case .remove(_, let objects): objects.count
        case .list(_, let range): range.countMax / 2
        case .endings(_, .passed(_, _, let countMax)): countMax / 8
        case .endings(_, let range): range.countMax
        default: 1
        }
    }

    /// The object that an update, merge, heal or hint write changes. Nil for all other requests.
    public var written: ObjectName? {
        switch self {
        case .update(_, let name, _), .merge(_, let name, _, _, _, _), .heal(_, let name, _): name
        case .hint(_, .keep(_, let name, _, _)), .hint(_, .update(_, let name, _, _)), .hint(_, .drop(_, let name, _)):
            name
        default: nil
        }
    }

    /// The approximate size of the value or record that the request writes.
    public var writtenBytes: Int {
        switch self {
        case .update(_, _, .put(let version, _, _, _, _, _, _, _, _, _)),
            .hint(_, .update(_, _, .put(let version, _, _, _, _, _, _, _, _, _), _)):
            version.value.readableBytes
        case .merge(_, _, let record, _, _, _), .heal(_, _, let record), .hint(_, .keep(_, _, let record, _)):
            record.readableBytes
        default: 0
        }
    }

    /// A write of this size or more is large, and small writes may overtake it.
    public static let largeBytes = 32 << 10
    /// Large writes go to disk in batches of this many bytes. A batch has at least one write.
    public static let largePieceBytes = 1 << 20

    /// The total weight of the background requests that run between two checks for client requests. A batch has at
    /// least one request, and takes about three milliseconds on one processor.
    public static let pieceMax = 192
}

/// Queries over a batch. They are defined here because another module would copy each request to inspect it.
extension StorageRequest {
    public var isIndexScan: Bool { if case .index = self { true } else { false } }
}

extension [StorageRequest] {
    /// The number of read-only requests.
    public var readCount: Int { self.indices.count { self[$0].isRead } }

    /// Whether `range` is not empty, and all requests in it are merges that need no sync.
    public func arePreparedMerges(in range: Range<Int>) -> Bool {
        !range.isEmpty && range.allSatisfy { self[$0].isPreparedMerge }
    }

    /// Whether `isRead` equals `reads` for every request, and none is a background request or a large write.
    public func arePlain(reads: Bool) -> Bool {
        self.allSatisfy { $0.isRead == reads && !$0.isBackground && $0.writtenBytes < StorageRequest.largeBytes }
    }

    /// The tokens of the objects that the requests in `range` write.
    public func writtenTokens(in range: Range<Int>) -> [Token] {
        var tokens: [Token] = []
        tokens.reserveCapacity(range.count)
        for index in range { if let token = self[index].written?.token { tokens.append(token) } }
        return tokens
    }
}

/// Why storage refused a request. A refused request changes nothing.
public enum StorageRefusal: Hashable, Sendable {
    /// The stored record fails its checksum or cannot be decoded. It must be recovered from other replicas.
    case corrupt
    /// The bytes to merge are not a canonical record.
    case malformed
    /// The put has `ifAbsent`, but the object has a live sibling.
    case exists
    /// The put appends to a journal that has changed since its writer read it.
    case journalChanged
    /// The tail to merge does not continue the stored journal, which ends at this mark (`start` if there is none).
    case behind(JournalMark)
    /// The stored context already covers the put's dot, so a context was forged. Another coordinator can accept the
    /// put.
    case dotCovered
    /// The put would add this node to an already long causal context. A node that is in it should coordinate instead.
    case longContext(VersionVector)
    /// The put would add an entry to a causal context that has `VersionVector.actorsMax` entries.
    case contextFull
    /// An open transaction appends to the record, which must not change until the transaction ends.
    case prepared
    /// The put's ballot is too low, or it is a plain `SET` over a version that a higher ballot would have to keep.
    case outbid
    /// The record to merge has a lower ballot than this owner has promised.
    case promised
    /// The proposal has a lower ballot than the stored record. `wasSeen` tells whether the stored context covers a
    /// proposed version.
    case superseded(wasSeen: Bool)
    /// One more sibling would exceed the limit for new client data.
    case tooManySiblings(limit: Int)
    /// An increment without a lock would replace siblings that its writer has not seen.
    case hasSiblings
    /// Several siblings would make the record longer than `limit` bytes.
    case recordTooLarge(limit: Int)
    /// The stored hints have reached their size limit. Hints are never dropped to make room.
    case hintsFull(bytesMax: UInt64)
}

/// The statistics of one store, for `gyre status` and metrics.
public struct StorageFigures: Hashable, Sendable {
    /// Objects with at least one sibling.
    public var keys: UInt64 = 0
    /// Fully deleted objects whose causal context is kept.
    public var tombstones: UInt64 = 0
    /// Bytes of all files.
    public var diskBytes: UInt64 = 0
    /// Records found corrupt since the start.
    public var corruptRecords: UInt64 = 0
    /// Whether a file of the store was found damaged since the start. Healing its records does not repair the file.
    public var isDamaged = false
    /// The number of group commits since startup.
    public var commits: UInt64 = 0
    /// Writes in all group commits since the start.
    public var committedWrites: UInt64 = 0
    /// The number of Bloom filter lookups since startup.
    public var filterChecks: UInt64 = 0
    /// The number of Bloom filter lookups that reported the key as absent.
    public var filterNegatives: UInt64 = 0
    /// The non-empty hint backlogs, sorted by node.
    public var hints: [HintBacklog] = []

    public init() {}
}

/// The result of one storage request.
public enum StorageOutcome: Sendable {
    /// The whole record, as canonical `Siblings` bytes.
    case record(ByteBuffer, RecordDigest)
    /// The digest of the stored record.
    case digest(RecordDigest)
    /// No record exists under that name, not even a tombstone.
    case absent
    /// The update is durable. The payload is the new record, which may be only the tail of a journal. `context` is safe
    /// to return to the writer, because it covers no sibling that the writer has not seen.
    case updated(ByteBuffer, RecordDigest, context: VersionVector, change: RecordChange?)
    /// The merge is durable. `clash` means that one dot had two values, a broken invariant that must be reported.
    case merged(RecordDigest, clash: Bool, change: RecordChange?)
    /// Objects or hints in storage order.
    indirect case listed(ObjectPage)
    /// Entries of a sorted index.
    indirect case indexed(IndexPage)
    /// The drop is durable. `wasDropped` is false if the hint did not exist, or was kept because it had changed.
    /// `backlog` describes the target's remaining hints.
    indirect case dropped(backlog: HintBacklog, wasDropped: Bool)
    /// For each object in the request, whether it was durably removed.
    case removed([Bool])
    /// The dot counters up to `ceiling` are durably reserved.
    case leased(ceiling: UInt64)
    /// The document is durable.
    case kept
    /// The checkpoint is durable. `isComplete` is false if obsolete log entries remain.
    case trimmed(isComplete: Bool)
    /// The current extent of the change log, and any entries that were read.
    indirect case changes(LogPage)
    /// The store's statistics.
    indirect case figures(StorageFigures)
    /// The reply to a view request.
    indirect case viewed(ViewOutcome)
    /// Nothing was changed.
    case refused(StorageRefusal)
}

/// The answer to one request.
public struct StorageReply: Sendable {
    /// The tag of the request.
    public let tag: StorageTag
    public let outcome: StorageOutcome

    public init(tag: StorageTag, outcome: StorageOutcome) {
        self.tag = tag
        self.outcome = outcome
    }
}

/// A fatal disk error. The process must stop acknowledging writes and exit.
public struct StorageFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// A human-readable description of the failed operation and the system's error.
    public let description: String

    public init(_ description: String) { self.description = description }
}
