public import GyreBase
public import NIOCore

/// The name of a bucket: 1 to 255 opaque bytes.
public struct BucketName: Hashable, Comparable, Sendable {
    public let bytes: ByteBuffer

    /// Checks the length and copies `bytes`, so that a stored name does not retain the message that contained it.
    /// Throws `ObjectNameError.bucket`.
    public init(_ bytes: ByteBuffer) throws(ObjectNameError) {
        guard (1...ObjectName.bucketBytesMax).contains(bytes.readableBytes) else {
            throw .bucket(bytes: bytes.readableBytes, bytesMax: ObjectName.bucketBytesMax)
        }
        self.bytes = ByteBuffer(bytes: bytes.readableBytesView)
    }

    /// The buckets of the 16 Redis databases.
    public static let redisDatabases = (0...15).map { Self(checked: $0 == 0 ? "redis" : "redis:\($0)") }

    private init(checked name: String) { self.bytes = ByteBuffer(string: name) }

    /// Whether `bytes` name a Redis database: `redis`, or `redis:1` to `redis:15`. Does not allocate.
    public static func isRedisDatabase(_ bytes: ByteBuffer) -> Bool {
        guard (5...8).contains(bytes.readableBytes) else { return false }
        return bytes.withUnsafeReadableBytes { name in
            // The hexadecimal digits are "redi".
            let start = UInt32(bigEndian: name.loadUnaligned(as: UInt32.self))
            guard start == 0x7265_6469, name[4] == UInt8(ascii: "s") else { return false }
            if name.count == 5 { return true }
            guard name.count > 6, name[5] == UInt8(ascii: ":") else { return false }
            if name.count == 7 { return (UInt8(ascii: "1")...UInt8(ascii: "9")).contains(name[6]) }
            return name[6] == UInt8(ascii: "1") && (UInt8(ascii: "0")...UInt8(ascii: "5")).contains(name[7])
        }
    }

    /// Compares names bytewise.
    public static func < (a: Self, b: Self) -> Bool {
        a.bytes.readableBytesView.lexicographicallyPrecedes(b.bytes.readableBytesView)
    }
}

/// What a get returns when a key has several siblings.
public enum SiblingRule: UInt8, Codable, Hashable, Sendable {
    // On the wire and on disk; never renumber.
    /// All siblings (`conflicts=siblings`).
    case showAll = 1
    /// One value merged by `Heads`, with a context that covers all siblings (`conflicts=lww`).
    case lastWriteWins = 2

    /// The default rule of a bucket. It is `lastWriteWins` for Redis databases (`redis` and `redis:1` to `redis:15`),
    /// whose clients cannot handle siblings, and `showAll` for all other buckets.
    public static func standard(of bucket: ByteBuffer) -> SiblingRule {
        BucketName.isRedisDatabase(bucket) ? .lastWriteWins : .showAll
    }
}

/// The settings in which a bucket overrides the defaults of the cluster. All of them are optional.
public struct BucketProperties: Hashable, Sendable {
    /// The default R for gets; `standard` if not set.
    public var reads = QuorumSize.standard
    /// The default W for puts and deletes; `standard` if not set.
    public var writes = QuorumSize.standard
    /// The default PR for gets; `standard` if not set, which requires no primary.
    public var primaryReads = QuorumSize.standard
    /// The default PW for puts; `standard` if not set, which requires no primary.
    public var primaryWrites = QuorumSize.standard
    /// What a get returns for siblings; nil if not set, which means `SiblingRule.standard`.
    public var siblings: SiblingRule?
    /// The default TTL for puts in milliseconds, at least 1; nil for no expiry.
    public var timeToLiveMilliseconds: UInt64?
    /// Whether fallbacks may replace primaries; nil if not set, which means true unless `strict-redis` applies.
    public var sloppy: Bool?
    /// The only region that may write to the bucket; nil if all regions may.
    public var home: BucketHome?

    public init() {}

    /// Whether no property is set.
    public var isEmpty: Bool { self == BucketProperties() }

    /// Whether fallbacks count towards a quorum (sloppy quorum), unless a request asks for primaries.
    public var allowsFallbacks: Bool { self.sloppy ?? true }

    /// Sets or unsets one property. `replicas` is not stored, and is only validated by the node.
    public mutating func apply(_ change: BucketChange) {
        switch change {
        case .replicas: break
        case .reads(let size): self.reads = size
        case .writes(let size): self.writes = size
        case .primaryReads(let size): self.primaryReads = size
        case .primaryWrites(let size): self.primaryWrites = size
        case .siblings(let rule): self.siblings = rule
        case .timeToLive(let milliseconds): self.timeToLiveMilliseconds = milliseconds
        case .sloppy(let isSloppy): self.sloppy = isSloppy
        case .home(let home): self.home = home
        }
    }
}

/// One property to be set, or unset with `standard` or nil.
public enum BucketChange: Codable, Hashable, Sendable {
    /// N. A node refuses any value other than the cluster's N.
    case replicas(UInt8)
    /// R.
    case reads(QuorumSize)
    /// W.
    case writes(QuorumSize)
    /// PR.
    case primaryReads(QuorumSize)
    /// PW.
    case primaryWrites(QuorumSize)
    /// What a get returns for siblings.
    case siblings(SiblingRule?)
    /// The default time to live in milliseconds, at least 1.
    case timeToLive(UInt64?)
    /// Whether fallbacks may replace primaries.
    case sloppy(Bool?)
    /// The home region. Unless `isMoving` is set, the new home takes effect at once, without waiting for the last
    /// writes of the old home.
    case home(BucketHome?)

    /// The maximum number of changes in one request.
    public static let countMax = 32
}

/// The records of some buckets, and the defaults for properties that are not set.
public struct BucketReport: Codable, Hashable, Sendable {
    /// The R and W that a bucket has unless its properties set them.
    public func standardQuorums(of bucket: ByteBuffer) -> (reads: Int, writes: Int) {
        let replicas = Int(self.replicas)
        return (
            reads: QuorumSize.standard(Int(self.reads), in: bucket, replicas: replicas),
            writes: QuorumSize.standard(Int(self.writes), in: bucket, replicas: replicas)
        )
    }

    /// N, the same for all buckets.
    public var replicas: UInt8
    /// The answering node's default R, for buckets that do not set one.
    public var reads: UInt8
    /// The answering node's default W, for buckets that do not set one.
    public var writes: UInt8
    /// The requested buckets, sorted by name.
    public var buckets: [BucketRecord]
    /// One entry for each of `buckets`, in the same order.
    public var strictness: [BucketStrictness]

    /// The entry of `strictness` for one of `buckets`, if the node sent any.
    public func strictness(of name: BucketName) -> BucketStrictness? {
        zip(self.buckets, self.strictness).first { $0.0.name == name }?.1
    }

    public init(
        replicas: UInt8, reads: UInt8, writes: UInt8, buckets: [BucketRecord], strictness: [BucketStrictness] = []
    ) {
        self.strictness = strictness
        self.replicas = replicas
        self.reads = reads
        self.writes = writes
        self.buckets = buckets
    }
}

/// The gossip message that replicates bucket properties.
public typealias BucketMessage = GossipMessage<BucketRecord>
