package import GyreBase
package import GyreCausality
package import NIOCore

/// Names one client operation, so that a coordinator that sees it again answers again instead of doing it again.
///
/// `client` is drawn at random once per client process; `sequence` counts that client's operations.
package struct RequestID: Hashable, Sendable {
    /// The client, a random number.
    package let client: UInt64
    /// The operation, unique within the client.
    package let sequence: UInt64

    /// Joins the two.
    package init(client: UInt64, sequence: UInt64) {
        self.client = client
        self.sequence = sequence
    }
}

/// How many replicas an operation asks for (the R or W of Dynamo §4.5).
package enum QuorumSize: Hashable, Sendable {
    /// The bucket's, else the cluster's default.
    case standard
    /// Any one.
    case one
    /// More than half of N.
    case quorum
    /// All N.
    case all
    /// That many, 1 to N; the node refuses anything else.
    case count(UInt8)
    /// For PR and PW only: as many as R or W, so that no fallback counts.
    case matching
}

/// A put on its way in.
package struct PutRequest: Hashable, Sendable {
    /// The operation, for deduplication.
    package var id: RequestID
    /// What is put.
    package var name: ObjectName
    /// What the client has seen of it.
    package var seen: Seen
    /// The value, at most the node's `valueBytesMax`.
    package var value: ByteBuffer
    /// Content type and user metadata.
    package var metadata: VersionMetadata
    /// How long the value lives, in milliseconds; nil for as long as the bucket says, else for ever.
    package var timeToLiveMilliseconds: UInt64?
    /// Refuse when the object has a value.
    package var ifAbsent: Bool
    /// Fail with `exists` unless a locked read finds a value, and no write that the given context lacks. The node that
    /// takes the lock clears it. Since `FormatVersion.openPromises`.
    package var ifUnchanged = false
    /// See `WriteRequest.isDelegable`.
    package var isDelegable = false
    /// W.
    package var writes: QuorumSize
    /// PW: how many of W must be primaries; `standard` asks for as many as the bucket, else for none.
    package var primaryWrites: QuorumSize
    /// The date of the version, where a node has read the object for its client first; nil for the coordinator's own.
    package var time: HybridTime?
    /// Whether the put brings back data that a cluster has held. Merges can grow a key beyond the limits for clients, so only
    /// `Siblings.siblingsDecodedMax` and `Siblings.restoredBytesMax` apply to it. Sent from `FormatVersion.safeguards` on.
    package var skipsClientLimits = false
    /// How much of a full disk's reserve it may use.
    package var diskNeed = DiskNeed.addition
    /// The ballot of a write to a strict key. Only nodes set it, from `FormatVersion.ballots` on.
    package var proposal: WriteProposal?

    /// A put with the cluster's default quorum.
    package init(
        id: RequestID, name: ObjectName, seen: Seen, value: ByteBuffer, metadata: VersionMetadata = .none,
        timeToLiveMilliseconds: UInt64? = nil, ifAbsent: Bool = false, writes: QuorumSize = .standard,
        primaryWrites: QuorumSize = .standard
    ) {
        self.id = id
        self.name = name
        self.seen = seen
        self.value = value
        self.metadata = metadata
        self.timeToLiveMilliseconds = timeToLiveMilliseconds
        self.ifAbsent = ifAbsent
        self.writes = writes
        self.primaryWrites = primaryWrites
    }
}

/// A delete on its way in: a put of nothing.
package struct DeleteRequest: Hashable, Sendable {
    /// The operation, for deduplication.
    package var id: RequestID
    /// What is deleted.
    package var name: ObjectName
    /// What the client has seen of it.
    package var seen: Seen
    /// W.
    package var writes: QuorumSize
    /// PW: how many of W must be primaries; `standard` asks for none.
    package var primaryWrites: QuorumSize
    /// See `WriteRequest.isDelegable`.
    package var isDelegable = false

    /// A delete with the cluster's default quorum.
    package init(
        id: RequestID, name: ObjectName, seen: Seen, writes: QuorumSize = .standard,
        primaryWrites: QuorumSize = .standard
    ) {
        self.id = id
        self.name = name
        self.seen = seen
        self.writes = writes
        self.primaryWrites = primaryWrites
    }
}

/// A get on its way in.
package struct GetRequest: Hashable, Sendable {
    /// What is read.
    package var name: ObjectName
    /// R.
    package var reads: QuorumSize
    /// PR: how many of R must be primaries; `standard` asks for as many as the bucket, else for none.
    package var primaryReads: QuorumSize
    /// Leave the values out of the answer; contexts, dots and metadata stay.
    package var headOnly: Bool
    /// Hold the object at its owners until whoever asked has written and releases it under this name, so that nobody else changes it in
    /// between in the same way. Only within a process; never on the wire.
    package var lock: RequestID?
    /// Whether it waits for a lock that somebody else has; if not, it fails with `exists`. Never on the wire either.
    package var waitsForLock = true
    /// How much of a journal the reader knows: it is shown what follows, or all of it. Nil for one that knows no journals.
    package var journal: JournalMark?
    /// Whether the answer is the record as it is stored, with its ballots and expired versions. Never on the wire.
    package var isRaw = false
    /// Whether a locked read leaves open promises to the write that follows. A caller that then writes nothing must ask
    /// whether the lock has left one open. Never on the wire.
    package var expectsWrite = false
    /// Whether the reader knows that the journal has expiring fields, which the node cannot see in a tail. Sent from
    /// `FormatVersion.openPromises` on.
    package var hasExpiringFields = false

    /// A get with the cluster's default quorum.
    package init(
        name: ObjectName, reads: QuorumSize = .standard, primaryReads: QuorumSize = .standard, headOnly: Bool = false,
        lock: RequestID? = nil
    ) {
        self.name = name
        self.reads = reads
        self.primaryReads = primaryReads
        self.headOnly = headOnly
        self.lock = lock
    }
}

/// A put or a delete. Boxed, as all of `ClientRequest`.
package indirect enum WriteRequest: Hashable, Sendable {
    /// Store a version.
    case put(PutRequest)
    /// Remove what was seen.
    case delete(DeleteRequest)

    /// What the write is known again by.
    package var id: RequestID {
        switch self {
        case .put(let put): put.id
        case .delete(let delete): delete.id
        }
    }

    /// The object.
    package var name: ObjectName {
        switch self {
        case .put(let put): put.name
        case .delete(let delete): delete.name
        }
    }

    /// What the client has seen of it.
    package var seen: Seen {
        switch self {
        case .put(let put): put.seen
        case .delete(let delete): delete.seen
        }
    }

    /// The ballot that a node has given it.
    package var proposal: WriteProposal? {
        @inline(never) get { if case .put(let put) = self { put.proposal } else { nil } }
    }

    /// Whether the owner that receives this forwarded write may pass it on once, to avoid extending a long context.
    /// Since `FormatVersion.openPromises`.
    package var isDelegable: Bool {
        switch self {
        case .put(let put): put.isDelegable
        case .delete(let delete): delete.isDelegable
        }
    }

    /// Whether it replaces the value by a string, whatever the value is.
    package var isPlainSet: Bool {
        @inline(never) get {
            guard case .put(let put) = self, case .overwrite = put.seen else { return false }
            guard !put.ifAbsent, put.time == nil, !put.skipsClientLimits else { return false }
            if put.metadata.isOfPlainValue { return true }
            // `EXAT` and `PXAT` add an intent that contains only the expiry.
            guard let expiry = put.metadata.intent?.expiry else { return false }
            return put.metadata == VersionMetadata.none.intending(Intent(expiry: expiry))
        }
    }

    /// W and PW.
    package var sizes: (all: QuorumSize, primaries: QuorumSize) {
        switch self {
        case .put(let put): (put.writes, put.primaryWrites)
        case .delete(let delete): (delete.writes, delete.primaryWrites)
        }
    }
}

/// What operators ask, about the cluster or about one object.
package enum AdminRequest: Hashable, Sendable {
    /// This node's view of the members, and its own figures.
    case status
    /// Where an object lies.
    case locate(ObjectName)
    /// What every node knows about an object.
    case explain(ObjectName)
    /// Start a repair across the cluster; answered at once with its counts.
    case repair(RepairRequest)
    /// How far a repair has come, as the node that it was started on knows.
    case repairCounts(id: UInt64)
    /// Stop a repair.
    case repairCancel(id: UInt64)
    /// All buckets that have properties.
    case bucketList
    /// The properties of one bucket, set or not.
    case bucketShow(BucketName)
    /// Change properties of one bucket: 1 to `BucketChange.countMax` changes, in order.
    case bucketSet(BucketName, [BucketChange])
    /// What an operator asks of the ring.
    case ring(RingRequest)
    /// What this node itself holds of a partition, in the words in which owners compare theirs; only questions that change nothing.
    case compare(partition: UInt32, ExchangeQuestion)
    /// What was written in the cluster until now. With a date a node asks another one, which answers for itself alone and dates later
    /// what it writes from then on.
    case moment(after: HybridTime?)
    /// Delete a page of the keys that a bucket had at a moment.
    case clear(ClearRequest)
    /// About users and permissions.
    case access(AccessRequest)
    /// Ask as this user from now on. Whoever holds the connection answers; a node that is asked refuses.
    case login(UserName, secret: ByteBuffer)
    /// Commit a client's transaction. Whoever holds the connection runs it; a node that is asked refuses.
    case transact(ClientCommit)
    /// Change a counter or a collection. The executor of the process runs it; a node that is asked refuses.
    case operate(KeyOperationRequest)
    /// A question to the process, which answers it; a node that is asked refuses.
    case inquire(Inquiry)
    /// Take a consistent cut for a backup, or read a view of one.
    case cut(CutRequest)
    /// Let that member answer, for a client that reaches one node only. The request is one that `mayBeRelayed`.
    indirect case relay(NodeID, AdminRequest)
}

/// Anything a client can ask of a node. Boxed, so that a request moves between modules as one word.
package enum ClientRequest: Hashable, Sendable {
    /// Change an object.
    case write(WriteRequest)
    /// Read an object.
    indirect case get(GetRequest)
    /// A part of the keys of a bucket, or of the buckets that have keys.
    indirect case list(ListRequest)
    /// Anything else.
    indirect case admin(AdminRequest)

    /// Store a version.
    package static func put(_ put: consuming PutRequest) -> ClientRequest { .write(.put(put)) }
    /// Remove what was seen.
    package static func delete(_ delete: DeleteRequest) -> ClientRequest { .write(.delete(delete)) }

    /// This request with `WriteRequest.isDelegable` set or cleared, if it is a write.
    package func delegable(_ isDelegable: Bool) -> ClientRequest {
        guard case .write(let write) = self, write.isDelegable != isDelegable else { return self }
        switch write {
        case .put(var put):
            put.isDelegable = isDelegable
            return .put(put)
        case .delete(var delete):
            delete.isDelegable = isDelegable
            return .delete(delete)
        }
    }

    /// The object concerned, if there is one.
    package var name: ObjectName? {
        switch self {
        case .write(let write): write.name
        case .get(let get): get.name
        case .admin(.locate(let name)), .admin(.explain(let name)): name
        case .admin(.operate(let request)): request.name
        case .list, .admin: nil
        }
    }

    /// Whether it brings a value.
    package var isPut: Bool { if case .write(.put) = self { !self.metadata.isEnding } else { false } }
    /// That of a put; `addition` for any other request.
    package var diskNeed: DiskNeed {
        @inline(never) get { if case .write(.put(let put)) = self { put.diskNeed } else { .addition } }
    }
    /// Whether it appends to a journal.
    package var isAppending: Bool { self.metadata.isAppending }
    /// That of the value that it brings. Whoever takes the put out to look at it has all of it copied.
    package var metadata: VersionMetadata {
        @inline(never) get { if case .write(.put(let put)) = self { put.metadata } else { .none } }
    }
    /// Bytes of the value that it brings.
    package var valueBytes: Int {
        switch self {
        case .write(.put(let put)): put.value.readableBytes
        case .admin(.transact(let commit)): commit.bytes
        case .admin(.operate(let request)): request.bytes
        case .write(.delete), .get, .list, .admin: 0
        }
    }
    /// The transaction that it commits, if any.
    package var commit: ClientCommit? { if case .admin(.transact(let commit)) = self { commit } else { nil } }
    /// The key operation that it asks for, if any.
    package var keyOperation: KeyOperationRequest? {
        if case .admin(.operate(let request)) = self { request } else { nil }
    }
}
