public import GyreBase
public import GyreCausality
public import NIOCore

/// Identifies one client operation, so that a coordinator can answer a duplicate without executing it again.
///
/// `client` is chosen at random once for each client process, and `sequence` counts that client's operations.
public struct RequestID: Hashable, Sendable {
    /// The client, a random number.
    public let client: UInt64
    /// The operation, unique within the client.
    public let sequence: UInt64

    public init(client: UInt64, sequence: UInt64) {
        self.client = client
        self.sequence = sequence
    }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Dictionary` and `Set` call.
    public func _rawHashValue(seed: Int) -> Int {
        tableHash(self.sequence, seed: tableHash(self.client, seed: seed))
    }
}

/// How many replicas an operation asks for (the R or W of Dynamo §4.5).
public enum QuorumSize: Hashable, Sendable {
    /// The bucket's default, or else the cluster's.
    case standard
    /// One replica.
    case one
    /// A majority of the N replicas.
    case quorum
    /// All N.
    case all
    /// The given number of replicas, from 1 to N. Nodes refuse other numbers.
    case count(UInt8)
    /// Valid only for PR and PW. It sets PR to R, or PW to W, so that no fallback node counts towards the quorum.
    case matching
}

/// A request to store a value.
public struct PutRequest: Hashable, Sendable {
    /// The operation, for deduplication.
    public var id: RequestID
    public var name: ObjectName
    /// Which existing versions the put replaces.
    public var seen: Seen
    /// The value, at most the node's `valueBytesMax`.
    public var value: ByteBuffer
    /// Content type and user metadata.
    public var metadata: VersionMetadata
    /// The TTL in milliseconds; nil for the bucket's default. Without a default, the value does not expire.
    public var timeToLiveMilliseconds: UInt64?
    /// The time at which the value expires, for a write that preserves an expiry. It requires a TTL, which it
    /// overrides.
    public var exactExpiry: WallTime?
    /// Whether the put fails if the object already has a value.
    public var ifAbsent: Bool
    /// Whether the put is conditional. The key is read under its lock, and the put fails with `exists` unless the key
    /// has a value and `seen` covers all of its writes. The node that takes the lock clears this flag.
    public var ifUnchanged = false
    /// See `WriteRequest.isDelegable`.
    public var isDelegable = false
    /// W.
    public var writes: QuorumSize
    /// PW: how many of the W replicas must be primaries. `standard` means the bucket's PW, or else none.
    public var primaryWrites: QuorumSize
    /// The timestamp of the new version. A node sets it if it has read the object before writing it for a client. If it
    /// is nil, the coordinator chooses the timestamp.
    public var time: HybridTime?
    /// Whether the put restores data that a cluster stored before. Merges can grow a key beyond the limits for clients,
    /// so only `Siblings.siblingsDecodedMax` and `Siblings.restoredBytesMax` apply to it.
    public var skipsClientLimits = false
    /// How much of the space reserved on a full disk the put may use.
    public var diskNeed = DiskNeed.addition
    /// The ballot of a write to a strict key. Only nodes set it.
    public var proposal: WriteProposal?

    /// A put with the cluster's default quorum.
    public init(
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

/// A request to delete a key. It is executed as a put without a value.
public struct DeleteRequest: Hashable, Sendable {
    /// The operation, for deduplication.
    public var id: RequestID
    public var name: ObjectName
    /// Which existing versions the delete removes.
    public var seen: Seen
    /// W.
    public var writes: QuorumSize
    /// PW: how many of the W replicas must be primaries. `standard` requires none.
    public var primaryWrites: QuorumSize
    /// See `WriteRequest.isDelegable`.
    public var isDelegable = false

    /// A delete with the cluster's default quorum.
    public init(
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

/// A request to read a key.
public struct GetRequest: Hashable, Sendable {
    public var name: ObjectName
    /// R.
    public var reads: QuorumSize
    /// PR: how many of the R replicas must be primaries. `standard` means the bucket's PR, or else none.
    public var primaryReads: QuorumSize
    /// Whether to omit the values from the response. Contexts, dots and metadata are still included.
    public var headOnly: Bool
    /// Locks the object at its owners under this ID until the requester has written it and released the lock. Other
    /// locking requests cannot change it in between. This field is local to the process, and is never sent on the wire.
    public var lock: RequestID?
    /// Whether to wait if another request has the lock. Otherwise the get fails with `exists`. Never sent on the wire.
    public var waitsForLock = true
    /// Whether the lock is for a conditional write, which needs a majority of the owners in every bucket. Never sent on
    /// the wire.
    public var isForCondition = false
    /// The position up to which the reader already has the key's journal. The response contains the entries after it,
    /// or the whole journal. Nil if the reader does not support journals.
    public var journal: JournalMark?
    /// Whether the answer is the record as it is stored, with its ballots and expired versions. Never on the wire.
    public var isRaw = false
    /// Whether the caller of a locked read expects to write the key. That write then resolves any *open promise*, which
    /// is a promised ballot above the stored one. A caller that writes nothing must check whether a promise is still
    /// open. Never on the wire.
    public var expectsWrite = false
    /// Whether the reader knows that the journal has hash fields with a TTL. The node cannot detect this itself if it
    /// reads only the journal's tail.
    public var hasExpiringFields = false

    /// A get with the cluster's default quorum.
    public init(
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

/// A put or a delete. It is boxed, like all cases of `ClientRequest`.
public indirect enum WriteRequest: Hashable, Sendable {
    /// Store a version.
    case put(PutRequest)
    /// Remove the versions that the client has seen.
    case delete(DeleteRequest)

    /// The ID by which duplicates of the write are recognized.
    public var id: RequestID {
        switch self {
        case .put(let put): put.id
        case .delete(let delete): delete.id
        }
    }

    public var name: ObjectName {
        switch self {
        case .put(let put): put.name
        case .delete(let delete): delete.name
        }
    }

    /// Which existing versions the write replaces.
    public var seen: Seen {
        switch self {
        case .put(let put): put.seen
        case .delete(let delete): delete.seen
        }
    }

    /// The ballot that a node has assigned to the write.
    public var proposal: WriteProposal? {
        @inline(never) get { if case .put(let put) = self { put.proposal } else { nil } }
    }

    /// Whether the owner that receives this forwarded write may forward it once more. The owner does so to avoid adding
    /// its own entry to a causal context that is already long.
    public var isDelegable: Bool {
        switch self {
        case .put(let put): put.isDelegable
        case .delete(let delete): delete.isDelegable
        }
    }

    /// Whether the write unconditionally replaces the value with a string.
    public var isPlainSet: Bool {
        @inline(never) get {
            guard case .put(let put) = self, case .overwrite = put.seen else { return false }
            guard !put.ifAbsent, put.time == nil, !put.skipsClientLimits else { return false }
            if put.metadata.isOfPlainValue { return true }
            // A `SET` with `EXAT` or `PXAT` is still plain. Its metadata is an `Intent` that contains only the expiry.
            guard let expiry = put.metadata.intent?.expiry else { return false }
            return put.metadata == VersionMetadata.none.intending(Intent(expiry: expiry))
        }
    }

    /// W and PW.
    public var sizes: (all: QuorumSize, primaries: QuorumSize) {
        switch self {
        case .put(let put): (put.writes, put.primaryWrites)
        case .delete(let delete): (delete.writes, delete.primaryWrites)
        }
    }

    /// A copy with these values of W and PW.
    public func with(sizes: (all: QuorumSize, primaries: QuorumSize)) -> WriteRequest {
        switch self {
        case .put(var put):
            (put.writes, put.primaryWrites) = sizes
            return .put(put)
        case .delete(var delete):
            (delete.writes, delete.primaryWrites) = sizes
            return .delete(delete)
        }
    }
}

/// A request other than a read, a write, a listing or a query.
///
/// The cases up to `strictRedis` are the inputs of `Node` for administrative commands. Clients send those as questions,
/// in `inquire`.
public enum AdminRequest: Hashable, Sendable {
    /// Returns this node's view of the members, and its own statistics.
    case status
    /// Returns the token, partition and owners of an object.
    case locate(ObjectName)
    /// What every node knows about an object.
    case explain(ObjectName)
    /// Starts a repair across the cluster. It is answered immediately with the initial counts.
    case repair(RepairRequest)
    /// Returns the progress of a repair that this node coordinates.
    case repairCounts(id: UInt64)
    /// Stop a repair.
    case repairCancel(id: UInt64)
    /// All buckets that have properties.
    case bucketList
    /// The properties of one bucket, set or not.
    case bucketShow(BucketName)
    /// Change properties of one bucket: 1 to `BucketChange.countMax` changes, in order.
    case bucketSet(BucketName, [BucketChange])
    /// Reports or changes the ring.
    case ring(RingRequest)
    /// Views or changes users, permissions or the access mode.
    case access(AccessRequest)
    /// Links or removes a region.
    case changeRegions(RegionChange)
    /// Waits until every region has received all writes made in any region before the request. It also waits for the
    /// writes made during that delivery.
    case regionBarrier
    /// Turns `strict-redis` on or off for the cluster.
    case strictRedis(isOn: Bool)

    /// Returns the encoded `KeyCounts` of a bucket.
    case keyCounts(ByteBuffer)
    /// Returns an encoded `FeedPage`.
    case changes(FeedRequest)
    /// Asks a member what it knows about dead nodes and their successors.
    case takeoverView
    /// Returns a `Moment` that covers everything written in the cluster so far. A node answers another node only for
    /// itself, and gives its future writes timestamps later than `after`. The previous release does not know `isExact`.
    case moment(after: HybridTime?, isExact: Bool = false)
    /// Delete a page of the keys that a bucket had at a moment.
    case clear(ClearRequest)
    /// Authenticates the connection as this user.
    case login(UserName, secret: ByteBuffer)
    /// Commits a client's transaction.
    case transact(ClientCommit)
    /// Changes a counter or a collection.
    case operate(KeyOperationRequest)
    /// A question to the server process.
    case inquire(Inquiry)
    /// Take a consistent cut for a backup, or read a view of one.
    case cut(CutRequest)
    /// Relays a request to another member, for a client that can reach only one node. The request must satisfy
    /// `mayBeRelayed`.
    indirect case relay(NodeID, AdminRequest)
}

/// Anything a client can ask of a node. The payloads are boxed, so that passing a request copies only one pointer.
public enum ClientRequest: Hashable, Sendable {
    /// Change an object.
    case write(WriteRequest)
    /// Read an object.
    indirect case get(GetRequest)
    /// List one page of the keys of a bucket, or of the buckets that have keys.
    indirect case list(ListRequest)
    /// Read one page of a range of keys.
    indirect case query(QueryRequest)
    /// Any other request.
    indirect case admin(AdminRequest)

    /// Store a version.
    public static func put(_ put: consuming PutRequest) -> ClientRequest { .write(.put(put)) }
    /// Remove the versions that the client has seen.
    public static func delete(_ delete: DeleteRequest) -> ClientRequest { .write(.delete(delete)) }

    /// This request with `WriteRequest.isDelegable` set or cleared, if it is a write.
    public func delegable(_ isDelegable: Bool) -> ClientRequest {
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
    public var name: ObjectName? {
        switch self {
        case .write(let write): write.name
        case .get(let get): get.name
        case .admin(.operate(let request)): request.name
        case .list, .query, .admin: nil
        }
    }

    /// Whether the request stores a value, as opposed to a delete marker.
    public var isPut: Bool { if case .write(.put) = self { !self.metadata.isEnding } else { false } }
    /// The disk need of a put; `addition` for any other request.
    public var diskNeed: DiskNeed {
        @inline(never) get { if case .write(.put(let put)) = self { put.diskNeed } else { .addition } }
    }
    /// Whether the request appends to a journal.
    public var isAppending: Bool { self.metadata.isAppending }
    /// The metadata of a put. Use this accessor instead of pattern matching, which would copy the whole put.
    public var metadata: VersionMetadata {
        @inline(never) get { if case .write(.put(let put)) = self { put.metadata } else { .none } }
    }
    /// The size of the values in the request, in bytes.
    public var valueBytes: Int {
        switch self {
        case .write(.put(let put)): put.value.readableBytes
        case .admin(.transact(let commit)): commit.bytes
        case .admin(.operate(let request)): request.bytes
        case .write(.delete), .get, .list, .query, .admin: 0
        }
    }
    /// The transaction that the request commits, if any.
    public var commit: ClientCommit? { if case .admin(.transact(let commit)) = self { commit } else { nil } }
    /// The key operation that the request carries, if any.
    public var keyOperation: KeyOperationRequest? {
        if case .admin(.operate(let request)) = self { request } else { nil }
    }
}
