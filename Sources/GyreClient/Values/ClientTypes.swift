import GyreBase
package import GyreCausality
package import GyreMessages
public import NIOCore

/// How many replicas an operation asks for: R, W, PR or PW.
public enum ReplicaCount: Hashable, Sendable {
    /// The bucket's default, or else the cluster's. Without a default, PR and PW require no primary.
    case standard
    /// One replica.
    case one
    /// A majority of the N replicas.
    case quorum
    /// All N replicas.
    case all
    /// The given number of replicas, from 1 to N. Nodes refuse other numbers.
    case count(UInt8)
    /// The same number as R or W, so that fallback nodes do not count toward the quorum. It is valid only for PR and
    /// PW.
    case matching

    /// The representation of this count in the protocol.
    package var size: QuorumSize {
        switch self {
        case .standard: .standard
        case .one: .one
        case .quorum: .quorum
        case .all: .all
        case .count(let count): .count(count)
        case .matching: .matching
        }
    }
}

/// Determines which existing values a put or a delete replaces.
public enum WriteMode: Hashable, Sendable {
    /// Reads the key's context from a quorum, and replaces the values that it covers. Sequential writes therefore leave
    /// one value.
    ///
    /// If W is less than a quorum and no quorum is reachable, the context is read from W replicas instead (see
    /// `WriteResult.readBelowQuorum`). In a strict bucket, the write also replaces anything that was written after the
    /// read, as `SET` and `DEL` do.
    case readFirst
    /// Replaces only the values that this context covers. Concurrent values remain as siblings.
    case given(CausalContext)
    /// Replaces the values that the coordinator stores. This needs no read, so it takes one round trip.
    case overwrite
    /// Replaces nothing. A put always adds a sibling, and a delete has no effect.
    case blind
}

/// A user-defined field that is stored with a value.
public struct UserMetadata: Hashable, Sendable {
    /// The name, as it was stored.
    public let name: ByteBuffer
    /// The value, as it was stored.
    public let value: ByteBuffer

    /// Creates a field with the given name and value.
    public init(name: ByteBuffer, value: ByteBuffer) {
        self.name = name
        self.value = value
    }
}

/// One of the current values of a key. A key has several siblings after concurrent writes.
public struct Sibling: Hashable, Sendable {
    /// The value; empty if the get specified `headOnly`.
    public let value: ByteBuffer
    /// The content type; empty if the put did not specify one.
    public let contentType: String
    /// The user-defined fields that were stored with the value.
    public let metadata: [UserMetadata]
    /// The terms of the value, by the name of their index.
    public var indexes: [String: [IndexTerm]] { self.terms.byName }
    package let terms: IndexTerms
    /// When the coordinator accepted the write, in milliseconds since 1970-01-01T00:00Z. It does not determine which
    /// write replaces which.
    public let modifiedMilliseconds: UInt64
    /// When the value expires, in milliseconds since 1970-01-01T00:00Z; nil if it never expires.
    public let expiryMilliseconds: UInt64?
    /// The unique identifier of the put that wrote the value. It consists of a node and a counter.
    public let dot: String
    /// The type of the collection that `value` encodes; nil for an ordinary value.
    package let collectionKind: StoredCollection.Kind?
    let reader: Reader

    /// The decoder of the client that read a sibling. It does not take part in comparisons.
    struct Reader: Hashable, Sendable {
        let decoder: (any ValueDecoder)?

        static func == (left: Reader, right: Reader) -> Bool { true }

        func hash(into hasher: inout Hasher) {}
    }

    init(_ version: Version, decoder: (any ValueDecoder)?) {
        self.collectionKind = version.collectionKind.map { StoredCollection.Kind($0) }
        self.reader = Reader(decoder: decoder)
        self.value = version.value
        self.contentType = String(buffer: version.metadata.contentType)
        self.metadata = version.metadata.shownFields.filter { !$0.isOfTerms }.map {
            UserMetadata(name: $0.name, value: $0.value)
        }
        self.terms = IndexTerms(version.metadata)
        self.modifiedMilliseconds = version.time.wall.milliseconds
        self.expiryMilliseconds = version.expiry?.milliseconds
        self.dot = version.dot.description
    }
}

/// The result of a get.
public struct GetResult: Hashable, Sendable {
    /// The causal context of this read. Pass it to a later put or delete to replace these siblings. Deleted keys also
    /// have a context.
    public let context: CausalContext
    /// The values of the key. There is usually one, several after concurrent puts, and none if the key does not exist.
    public let siblings: [Sibling]

    /// Whether the key has at least one value.
    public var isFound: Bool { !self.siblings.isEmpty }
}

/// The result of a put or a delete.
public struct WriteResult: Hashable, Sendable {
    /// The causal context of the key on the coordinator after the write.
    public let context: CausalContext
    /// The number of distinct nodes that had the write on disk when the response was sent.
    public let acks: Int
    /// The number of acknowledgments that the write required.
    public let needed: Int
    /// Whether the read before the write could not reach a quorum and used W replicas. Values that only other replicas hold were not replaced.
    public internal(set) var readBelowQuorum = false
}

/// The options of a put. Options that are not set use the defaults of the bucket or the cluster.
public struct PutOptions: Hashable, Sendable {
    /// Which existing values the put replaces.
    public var mode = WriteMode.readFirst
    /// The content type, at most 255 UTF-8 bytes.
    public var contentType = ""
    /// User-defined fields to store with the value: at most 64 fields of up to 4,096 bytes each.
    public var metadata: [UserMetadata] = []
    /// The terms under which queries find the value, by the name of their index. A name ends in `_bin` or `_int`.
    public var indexes: [String: [IndexTerm]] = [:]
    /// The TTL of the value; nil for the bucket's default. If the bucket has no default, the value does not expire.
    public var timeToLive: Duration?
    /// Whether the value never expires, even if its bucket has a default TTL.
    var isPermanent = false
    /// Whether the put fails if the key already has a value. If several clients try at once, one succeeds. During a
    /// network partition, one may succeed on each side.
    public var ifAbsent = false
    /// R for the read in mode `readFirst`. With `standard`, a quorum is read. If no quorum is reachable and W is
    /// smaller, W replicas are read.
    public var reads = ReplicaCount.standard
    /// W: the number of replicas that must acknowledge the put.
    public var writes = ReplicaCount.standard
    /// PW: how many of the W replicas must be primaries.
    public var primaryWrites = ReplicaCount.standard
    /// The time limit; nil for the client's default.
    public var timeout: Duration?

    /// Creates the default options.
    public init() {}

    /// Creates options with the given values. Omitted arguments have their defaults.
    public init(
        mode: WriteMode = .readFirst, contentType: String = "", metadata: [UserMetadata] = [],
        indexes: [String: [IndexTerm]] = [:], timeToLive: Duration? = nil, ifAbsent: Bool = false,
        reads: ReplicaCount = .standard,
        writes: ReplicaCount = .standard,
        primaryWrites: ReplicaCount = .standard, timeout: Duration? = nil
    ) {
        self.mode = mode
        self.contentType = contentType
        self.metadata = metadata
        self.indexes = indexes
        self.timeToLive = timeToLive
        self.ifAbsent = ifAbsent
        self.reads = reads
        self.writes = writes
        self.primaryWrites = primaryWrites
        self.timeout = timeout
    }
}

/// The options of a get.
public struct GetOptions: Hashable, Sendable {
    /// R: the number of replicas that must respond.
    public var reads = ReplicaCount.standard
    /// PR: how many of the R replicas must be primaries.
    public var primaryReads = ReplicaCount.standard
    /// Whether to return only the context and metadata, without the values.
    public var headOnly = false
    /// The time limit; nil for the client's default.
    public var timeout: Duration?

    /// Creates the default options.
    public init() {}

    /// Creates options with the given values. Omitted arguments have their defaults.
    public init(
        reads: ReplicaCount = .standard, primaryReads: ReplicaCount = .standard, headOnly: Bool = false,
        timeout: Duration? = nil
    ) {
        self.reads = reads
        self.primaryReads = primaryReads
        self.headOnly = headOnly
        self.timeout = timeout
    }
}

/// The options of a delete.
public struct DeleteOptions: Hashable, Sendable {
    /// Which existing values the delete removes.
    public var mode = WriteMode.readFirst
    /// R for the read in mode `readFirst`. With `standard`, a quorum is read. If no quorum is reachable and W is
    /// smaller, W replicas are read.
    public var reads = ReplicaCount.standard
    /// W: the number of replicas that must acknowledge the delete.
    public var writes = ReplicaCount.standard
    /// PW: how many of the W replicas must be primaries.
    public var primaryWrites = ReplicaCount.standard
    /// The time limit; nil for the client's default.
    public var timeout: Duration?

    /// Creates the default options.
    public init() {}

    /// Creates options with the given values. Omitted arguments have their defaults.
    public init(
        mode: WriteMode = .readFirst, reads: ReplicaCount = .standard, writes: ReplicaCount = .standard,
        primaryWrites: ReplicaCount = .standard,
        timeout: Duration? = nil
    ) {
        self.mode = mode
        self.reads = reads
        self.writes = writes
        self.primaryWrites = primaryWrites
        self.timeout = timeout
    }
}
