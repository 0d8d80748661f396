package import GyreBase
package import GyreCausality
package import NIOCore

/// The node's own number for one storage request; the reply carries it back.
package struct StorageTag: Hashable, Sendable {
    /// Chosen by the node, unique among its requests in flight.
    package let rawValue: UInt64

    /// Wraps a number.
    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// A 64-bit fingerprint of one object's canonical record; equal records of one key have equal digests.
///
/// XXH3 of the canonical bytes, seeded with the key's token, and the same number that guards the record on disk.
package struct RecordDigest: Hashable, Sendable {
    /// The fingerprint.
    package let rawValue: UInt64

    /// Wraps a fingerprint.
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The fingerprint of `record`, the canonical `Siblings` bytes stored under `name`.
    package init(of record: ByteBuffer, name: ObjectName) {
        self.rawValue = Siblings.hash(record, seed: name.token.rawValue)
    }
}

/// What a coordinator does to its own record: a client's put or delete.
package enum Update: Sendable {
    /// Adds a version whose dot was never used before; with `ifAbsent`, only where no sibling is held that lives at `now`. What expired
    /// before `collecting` is taken out with it; nil to leave that to the scrub. Unless it `isDated` by whoever asks for it, a version
    /// that is not later than all that is held is dated anew. `byRules` where siblings are read as `Heads`.
    /// With `skipsClientLimits`, the sibling limits for clients do not apply, so that a restore can write a merged record.
    /// With a `proposal`, the new version is marked and the record gets that ballot.
    /// With `mayDelegate`, the put is refused if it would add an entry to a long context.
    case put(
        Version, seen: Seen, ifAbsent: Bool, now: WallTime = WallTime(milliseconds: 0), collecting: WallTime? = nil,
        isDated: Bool = false, byRules: Bool = false, skipsClientLimits: Bool = false, proposal: WriteProposal? = nil,
        mayDelegate: Bool = false)
    /// Removes what `seen` covers; issues no dot.
    case delete(seen: Seen, now: WallTime = WallTime(milliseconds: 0))

    /// Whether the new version may take over the value that is held, so that the tail of a journal is not enough.
    ///
    /// An increment that meets a string which is not a number keeps that string.
    package var mayKeepValue: Bool {
        guard case .put(let version, _, _, _, _, _, _, _, _, _) = self else { return false }
        return version.metadata.increment != nil
    }
}

/// How much of an object a read wants.
package enum ReadDepth: Hashable, Sendable {
    /// The digest only.
    case digest
    /// The whole record.
    case record
    /// The record; of a journal only the entries behind the mark, and none where that is of another one.
    case tail(after: JournalMark)
    /// As `tail(after: .start)`, but a single plain value may be left out, and the digest is then not verified. Such a
    /// record must never be merged, stored or sent to another replica.
    case head
    /// As `digest`, but the digest need not be verified.
    case headDigest
}

/// How urgent a merge is, and whether its reply waits for a sync.
package enum MergeKind: Hashable, Sendable {
    /// A client may be waiting for it.
    case foreground
    /// No client is waiting for it, so other requests may overtake it.
    case background
    /// The record is already durable in the prepared entry of a committed transaction, so the reply need not wait for a
    /// sync. The reply to any other write means that all earlier merges of this kind are durable too.
    case prepared
}

/// One thing the node asks of its disk. Every request gets exactly one reply, unless the process dies first.
///
/// Writes take effect in the order of their replies, which is the order in which they were asked for, except that background ones
/// (`isBackground`) and large ones (`largeBytes`) are overtaken by others, where those are not to the same object. A reply to a write means that it is durable in the sense of the node's `durability`
/// setting: with `always`, that the bytes were synced. The exception is a merge of the kind `prepared`.
package enum StorageRequest: Sendable {
    /// Looks an object up. Replies: `record`, `digest`, `absent`, `refused(.corrupt)`.
    case read(StorageTag, ObjectName, ReadDepth)
    /// Reads, applies the update, writes, as one step. Replies: `updated`, `refused`.
    indirect case update(StorageTag, ObjectName, Update)
    /// Reads, merges canonical `Siblings` bytes from a replica, writes, as one step.
    /// A record of another region has `receivedAt`, and goes into the change log. Replies: `merged`, `refused`.
    case merge(
        StorageTag, ObjectName, record: ByteBuffer, kind: MergeKind = .foreground, receivedAt: WallTime? = nil,
        check: BallotCheck? = nil)
    /// As `merge`, but over a record that is corrupt: the old bytes are replaced. Replies: `merged`, `refused`.
    case heal(StorageTag, ObjectName, record: ByteBuffer)
    /// Makes sure that after any crash the dot counter restarts at `ceiling` or above.
    /// Reply: `leased`.
    case lease(StorageTag, ceiling: UInt64)
    /// Replaces a small document kept beside the objects, such as the membership. Reply: `kept`.
    case keep(StorageTag, document: Document, ByteBuffer)
    /// Writes records of transactions, or with nil removes them, in order and as one step. Reply: `kept`.
    case transactions(StorageTag, [(key: ByteBuffer, value: ByteBuffer?)])
    /// Work on the change log. Reply: `changes`.
    indirect case changes(StorageTag, LogRequest)
    /// Asks for figures. Reply: `figures`.
    case figures(StorageTag)
    /// Keeps the checkpoints of hash trees, at most one a partition, until the next change of an object. Reply: `kept`.
    case checkpoint(StorageTag, trees: [ByteBuffer])
    /// Work on the hints kept for another node; replies as `HintRequest` says.
    indirect case hint(StorageTag, HintRequest)
    /// Lists objects in storage order. Replies: `listed`, or `refused(.corrupt)` if the scan meets a damaged block.
    indirect case list(StorageTag, ObjectRange)
    /// Removes the versions that expired before a moment, and were written since a date if there is one, as one step; what they leave is their context, as after a delete.
    /// With `retires` they stay, retired. Replies: `merged`, `refused`.
    case collect(StorageTag, ObjectName, expiredBefore: WallTime, datedSince: WallTime? = nil, retires: Bool = false)
    /// Lists objects that are dead or whose time is up, by an index: what lives costs nothing. A request to the writer, whatever it
    /// looks for: all that the answer shows is synced, with every `durability`. Replies as for `list`, with names and digests.
    indirect case endings(StorageTag, EndingRange)
    /// Removes objects that this node owns no longer and that their owners have: each only while it has the digest given, or, with
    /// nil, while it cannot be read. Reply: `removed`.
    indirect case remove(StorageTag, [(name: ObjectName, digest: RecordDigest?)])
    /// Work on the read-only view with this number. Reply: `viewed`.
    indirect case view(StorageTag, UInt64, ViewRequest)

    /// The small documents a node keeps.
    package enum Document: UInt8, Sendable, CaseIterable {
        // On disk; never renumber.
        /// The members known at the last change, read again at the next start.
        case members = 1
        /// What buckets do differently, as the node encodes it.
        case buckets = 2
        /// The name under which the node issues dots, when it is no longer its identity: 8 bytes, big-endian.
        case author = 4
        /// Who owns ranges, as the node encodes it.
        case ring = 5
        /// Written when a lost disk has been made up for.
        case refilled = 3
        /// When the node last took part in its cluster, as the process around the node encodes it.
        case presence = 6
        /// Written when the index that `endings` asks has been made up for a store that older programs wrote.
        case endings = 7
        /// In which leaves buckets have keys, as the node encodes it; true of the partitions whose trees it names.
        case bucketLeaves = 8
        /// Who may do what, as the node encodes it.
        case access = 9
        /// Keys and bytes of buckets, as the node encodes them; true of the partitions whose trees it names.
        case usage = 10
        /// The linked regions and how far each has the change log, as the node encodes them.
        case regions = 11
        /// The owners that have missed writes which no hint covers, as the node encodes them.
        case missedWrites = 12
        /// The leased ceiling of ballot numbers: 8 bytes, big-endian.
        case ballots = 13
        /// The `strict-redis` setting and the buckets that are strict, as the node encodes them.
        case strictness = 14
        /// The runs of the change log, as the node encodes them.
        case logRuns = 15
    }

    /// The request's number.
    package var tag: StorageTag {
        switch self {
        case .read(let tag, _, _), .update(let tag, _, _), .merge(let tag, _, _, _, _, _), .heal(let tag, _, _),
            .lease(let tag, _), .keep(let tag, _, _), .figures(let tag), .hint(let tag, _), .list(let tag, _),
            .collect(let tag, _, _, _, _), .checkpoint(let tag, _), .remove(let tag, _), .endings(let tag, _),
            .transactions(let tag, _), .changes(let tag, _), .view(let tag, _, _):
            tag
        }
    }

    /// Whether the request only looks; such requests may overtake others and run on another thread.
    package var isRead: Bool {
        switch self {
        case .read, .figures, .changes(_, .read), .view: true
        case .update, .merge, .heal, .lease, .keep, .collect, .checkpoint, .remove, .endings, .transactions, .changes:
            false
        case .hint(_, let request): request.isRead
        case .list(_, let range): !range.isOrdered
        }
    }

    /// Whether the request is of work that comes by the hundred and that no client waits for: requests of clients overtake it,
    /// and it is done in pieces of `pieceMax`.
    package var isBackground: Bool {
        switch self {
        case .merge(_, _, _, let kind, _, _): kind == .background
        case .list(_, let range): range.isOrdered || range.shape != .heads
        case .remove, .collect, .endings: true
        case .read, .update, .heal, .lease, .keep, .figures, .checkpoint, .hint, .transactions, .changes, .view: false
        }
    }

    /// Whether it may be answered before it is synced, whatever the `durability`.
    package var isPreparedMerge: Bool {
        if case .merge(_, _, _, .prepared, _, _) = self { true } else { false }
    }

    /// Whether it is answered from what is on disk, to which writes of the same commit have not come yet.
    package var seesDiskOnly: Bool {
        switch self {
        case .list, .remove, .endings: true
        case .read, .update, .merge, .heal, .lease, .keep, .figures, .checkpoint, .hint, .collect, .transactions,
            .changes, .view:
            false
        }
    }

    /// About how much work the request is, where a merge is 1.
    package var weight: Int {
        switch self {
        case .remove(_, let objects): objects.count
        case .list(_, let range): range.countMax / 2
        case .endings(_, .passed(_, _, let countMax)): countMax / 8
        case .endings(_, let range): range.countMax
        default: 1
        }
    }

    /// The object that a client's write, or a replica's copy of it, changes.
    package var written: ObjectName? {
        switch self {
        case .update(_, let name, _), .merge(_, let name, _, _, _, _), .heal(_, let name, _): name
        case .hint(_, .keep(_, let name, _, _)), .hint(_, .update(_, let name, _, _)), .hint(_, .drop(_, let name, _)):
            name
        default: nil
        }
    }

    /// How many bytes of values or records the request brings, about.
    package var writtenBytes: Int {
        switch self {
        case .update(_, _, .put(let version, _, _, _, _, _, _, _, _, _)),
            .hint(_, .update(_, _, .put(let version, _, _, _, _, _, _, _, _, _), _)):
            version.value.readableBytes
        case .merge(_, _, let record, _, _, _), .heal(_, _, let record), .hint(_, .keep(_, _, let record, _)):
            record.readableBytes
        default: 0
        }
    }

    /// From so many bytes on a write is large, and small ones overtake it.
    package static let largeBytes = 32 << 10
    /// So many bytes of large writes together, or a single one, go to the disk at once.
    package static let largePieceBytes = 1 << 20

    /// Background requests of this weight together, or a single one, are done between two looks at what clients want: some three
    /// milliseconds on one processor.
    package static let pieceMax = 192
}

/// Questions about many: asked one by one from another module, each request would be copied.
extension [StorageRequest] {
    /// How many only look.
    package var readCount: Int { self.indices.count { self[$0].isRead } }

    /// Whether `range` is not empty, and all requests in it are merges that need no sync.
    package func arePreparedMerges(in range: Range<Int>) -> Bool {
        !range.isEmpty && range.allSatisfy { self[$0].isPreparedMerge }
    }

    /// Whether all are reads, or none is, and none may be overtaken.
    package func arePlain(reads: Bool) -> Bool {
        self.allSatisfy { $0.isRead == reads && !$0.isBackground && $0.writtenBytes < StorageRequest.largeBytes }
    }

    /// The tokens of what those in `range` write.
    package func writtenTokens(in range: Range<Int>) -> [Token] {
        var tokens: [Token] = []
        tokens.reserveCapacity(range.count)
        for index in range { if let token = self[index].written?.token { tokens.append(token) } }
        return tokens
    }
}

/// Why storage did not do what was asked; nothing was changed.
package enum StorageRefusal: Hashable, Sendable {
    /// The record on disk fails its checksum or cannot be decoded; other replicas have it.
    case corrupt
    /// The bytes to merge are not a canonical record.
    case malformed
    /// The object already has a live sibling and the put asked for none, or it is not the journal that the put appends to.
    case exists
    /// The put appends to a journal that no longer ends where its writer saw it end.
    case journalChanged
    /// The tail to merge does not go on from what is held, which is a journal up to this mark, or none.
    case behind(JournalMark)
    /// The dot of the put is covered by the context held: somebody forged a context. Another coordinator can do it.
    case dotCovered
    /// The put would add an entry to this long context, which another coordinator may be able to avoid.
    case longContext(VersionVector)
    /// An open transaction appends to the record, which has to stay as it is until then.
    case prepared
    /// The put has a ballot that is too low, or it is a plain `SET` and the record has an unmarked version.
    case outbid
    /// The record to merge has a lower ballot than this owner has promised.
    case promised
    /// The proposal has a lower ballot than the stored record, whose context may or may not cover the proposed versions.
    case superseded(wasSeen: Bool)
    /// One more sibling would exceed the limit for new client data.
    case tooManySiblings(limit: Int)
    /// Several siblings would make the record longer than `limit` bytes.
    case recordTooLarge(limit: Int)
    /// The hints kept here have reached their limit, in bytes; none is ever dropped to make room.
    case hintsFull(bytesMax: UInt64)
}

/// Figures of one store, for `gyre status` and metrics.
package struct StorageFigures: Hashable, Sendable {
    /// Objects with at least one sibling.
    package var keys: UInt64 = 0
    /// Fully deleted objects whose causal context is kept.
    package var tombstones: UInt64 = 0
    /// Bytes of all files.
    package var diskBytes: UInt64 = 0
    /// Records found corrupt since the start.
    package var corruptRecords: UInt64 = 0
    /// Whether a file of the store was found damaged since the start. Healing its records does not repair the file.
    package var isDamaged = false
    /// Group commits since the start, and the writes in them.
    package var commits: UInt64 = 0
    /// Writes in all group commits since the start.
    package var committedWrites: UInt64 = 0
    /// Bloom filter questions asked since the start.
    package var filterChecks: UInt64 = 0
    /// Bloom filter questions answered "not here".
    package var filterNegatives: UInt64 = 0
    /// What is kept for other nodes, sorted by node; only nodes for which something is.
    package var hints: [HintBacklog] = []

    /// All zero.
    package init() {}
}

/// What became of one request.
package enum StorageOutcome: Sendable {
    /// The whole record, as canonical `Siblings` bytes.
    case record(ByteBuffer, RecordDigest)
    /// The digest of the record held.
    case digest(RecordDigest)
    /// Nothing is held under that name, not even a tombstone.
    case absent
    /// The update is durable; this is the record that now stands, of a journal perhaps a tail, and the context its writer may be told: it covers no
    /// sibling that the writer was not shown.
    case updated(ByteBuffer, RecordDigest, context: VersionVector, change: RecordChange?)
    /// The merge is durable; `clash` when one dot was found with two values (a broken invariant to report).
    case merged(RecordDigest, clash: Bool, change: RecordChange?)
    /// Objects or hints in storage order.
    case listed(ObjectPage)
    /// The hint is gone, and that is durable; not `wasDropped` when there was none, or when it has learned more since and stays.
    /// `backlog` is what is left for its target.
    case dropped(backlog: HintBacklog, wasDropped: Bool)
    /// By place in the request: whether the object is gone, and that is durable.
    case removed([Bool])
    /// The lease is durable.
    case leased(ceiling: UInt64)
    /// The document is durable.
    case kept
    /// The change log as it stands, and what was read of it.
    indirect case changes(LogPage)
    /// The figures asked for.
    case figures(StorageFigures)
    /// The answer about a view.
    indirect case viewed(ViewOutcome)
    /// Nothing was changed.
    case refused(StorageRefusal)
}

/// The answer to one request.
package struct StorageReply: Sendable {
    /// The request's number.
    package let tag: StorageTag
    /// What became of it.
    package let outcome: StorageOutcome

    /// Joins the two.
    package init(tag: StorageTag, outcome: StorageOutcome) {
        self.tag = tag
        self.outcome = outcome
    }
}

/// What a node learns from its disk before its first input.
package struct RecoveredState: Sendable {
    /// Every dot this node ever issued has a counter below this one.
    package var counterFloor: UInt64
    /// The document `members`, if there is one.
    package var members: ByteBuffer?
    /// The document `buckets`, if there is one.
    package var buckets: ByteBuffer?
    /// The document `ring`, if there is one.
    package var ring: ByteBuffer?
    /// The hints found, by target.
    package var hints: [HintBacklog] = []
    /// The document `author`, if there is one.
    package var author: NodeID?
    /// Whether `author` was drawn when the store was opened, so that the disk needs no confirmation.
    package var isAuthorUnused = false
    /// The document `presence`, if there is one.
    package var presence: ByteBuffer?
    /// The document `bucketLeaves`, if there is one that can be read.
    package var bucketLeaves: ByteBuffer?
    /// The document `usage`, if there is one that can be read.
    package var usage: ByteBuffer?
    /// The document `strictness`, if there is one.
    package var strictness: ByteBuffer?
    /// The document `access`, if there is one.
    package var access: ByteBuffer?
    /// The document `regions`, if there is one.
    package var regions: ByteBuffer?
    /// The document `missedWrites`, if there is one.
    package var missedWrites: ByteBuffer?
    /// The document `ballots`, if there is one.
    package var ballots: ByteBuffer?
    /// The document `logRuns`, if there is one.
    package var logRuns: ByteBuffer?
    /// The change log.
    package var changes = LogExtent()
    /// Whether the last life may have sent writes to other nodes that this disk does not have.
    package var mayHaveForgotten = false
    /// Whether the document `refilled` is there.
    package var isRefilled = false
    /// Whether the index of what is dead or will be is complete. In a store of an older program it becomes so by ordered listings of
    /// all objects; whoever has made them keeps the document `endings`.
    package var hasEndings = true
    /// Whether there are objects or tombstones.
    package var holdsObjects = false
    /// Checkpoints of hash trees, when no object was changed after them.
    package var trees: [ByteBuffer] = []
    /// The records of transactions, sorted by key.
    package var transactions: [(key: ByteBuffer, value: ByteBuffer)] = []

    /// Reads the document `author`; nil for anything that is none.
    package static func author(from body: ByteBuffer) -> NodeID? {
        guard body.readableBytes == 8, let value = body.getInteger(at: body.readerIndex, as: UInt64.self), value != 0
        else { return nil }
        return NodeID(rawValue: value)
    }

    /// What a new directory holds.
    package init(
        counterFloor: UInt64 = 1, members: ByteBuffer? = nil, buckets: ByteBuffer? = nil, hints: [HintBacklog] = []
    ) {
        self.counterFloor = counterFloor
        self.members = members
        self.buckets = buckets
        self.hints = hints
    }
}

/// The disk no longer does what it is told: the process must stop acknowledging and exit.
package struct StorageFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// What was being done, and what the system answered, for a person.
    package let description: String

    /// Wraps the explanation.
    package init(_ description: String) { self.description = description }
}
