package import GyreBase
package import NIOCore

/// What a bucket is called: 1 to 255 opaque bytes. Pure value with bytes of its own; safe from any thread.
package struct BucketName: Hashable, Comparable, Sendable {
    /// The bytes.
    package let bytes: ByteBuffer

    /// Checks the length and copies, so that a name that is kept does not keep the message alive that brought it.
    /// Throws `ObjectNameError.bucket`.
    package init(_ bytes: ByteBuffer) throws(ObjectNameError) {
        guard (1...ObjectName.bucketBytesMax).contains(bytes.readableBytes) else {
            throw .bucket(bytes: bytes.readableBytes, bytesMax: ObjectName.bucketBytesMax)
        }
        self.bytes = ByteBuffer(bytes: bytes.readableBytesView)
    }

    /// The buckets of the 16 Redis databases.
    package static let redisDatabases = (0...15).map { Self(checked: $0 == 0 ? "redis" : "redis:\($0)") }

    private init(checked name: String) { self.bytes = ByteBuffer(string: name) }

    /// Whether `bytes` name a Redis database: `redis`, or `redis:1` to `redis:15`. Does not allocate.
    package static func isRedisDatabase(_ bytes: ByteBuffer) -> Bool {
        guard (5...8).contains(bytes.readableBytes) else { return false }
        return bytes.withUnsafeReadableBytes { name in
            guard name.starts(with: "redis".utf8) else { return false }
            if name.count == 5 { return true }
            guard name.count > 6, name[5] == UInt8(ascii: ":") else { return false }
            if name.count == 7 { return (UInt8(ascii: "1")...UInt8(ascii: "9")).contains(name[6]) }
            return name[6] == UInt8(ascii: "1") && (UInt8(ascii: "0")...UInt8(ascii: "5")).contains(name[7])
        }
    }

    /// In the order of the bytes.
    package static func < (a: Self, b: Self) -> Bool {
        a.bytes.readableBytesView.lexicographicallyPrecedes(b.bytes.readableBytesView)
    }
}

/// What a get of a bucket shows where there are several siblings.
package enum SiblingRule: UInt8, Hashable, Sendable {
    // On the wire and on disk; never renumber.
    /// All of them (`conflicts=siblings`).
    case showAll = 1
    /// One value, as `Heads` merge them (`conflicts=lww`), under the context of all.
    case lastWriteWins = 2

    /// The rule of a bucket that has none: `lastWriteWins` for the databases of Redis clients, which know no siblings (`redis` and
    /// `redis:1` to `redis:15`), and `showAll` for all others.
    package static func standard(of bucket: ByteBuffer) -> SiblingRule {
        BucketName.isRedisDatabase(bucket) ? .lastWriteWins : .showAll
    }
}

/// What a bucket does differently from the rest of the cluster; everything may be left unset. Pure value.
package struct BucketProperties: Hashable, Sendable {
    /// R where a get does not say; `standard` when not set.
    package var reads = QuorumSize.standard
    /// W where a put or delete does not say; `standard` when not set.
    package var writes = QuorumSize.standard
    /// PR where a get does not say; `standard` when not set, which asks for none.
    package var primaryReads = QuorumSize.standard
    /// PW where a put does not say; `standard` when not set, which asks for none.
    package var primaryWrites = QuorumSize.standard
    /// What a get shows; nil when not set, which is `SiblingRule.standard`.
    package var siblings: SiblingRule?
    /// How long a value lives whose put does not say, in milliseconds, at least 1; nil for ever.
    package var timeToLiveMilliseconds: UInt64?
    /// Whether fallbacks may stand in for primaries; nil when not set, which is yes unless `strict-redis` applies.
    package var sloppy: Bool?
    /// Where it is written; nil for every region.
    package var home: BucketHome?

    /// Nothing set.
    package init() {}

    /// Whether nothing is set.
    package var isEmpty: Bool { self == BucketProperties() }

    /// Whether fallbacks count towards a quorum (sloppy quorum), unless a request asks for primaries.
    package var allowsFallbacks: Bool { self.sloppy ?? true }

    /// Sets or unsets one property; `replicas` is only checked, by the node, and not kept.
    package mutating func apply(_ change: BucketChange) {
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
package enum BucketChange: Hashable, Sendable {
    /// N; a node refuses anything but the cluster's.
    case replicas(UInt8)
    /// R.
    case reads(QuorumSize)
    /// W.
    case writes(QuorumSize)
    /// PR.
    case primaryReads(QuorumSize)
    /// PW.
    case primaryWrites(QuorumSize)
    /// What a get shows of several siblings.
    case siblings(SiblingRule?)
    /// The default time to live in milliseconds, at least 1.
    case timeToLive(UInt64?)
    /// Whether fallbacks may stand in.
    case sloppy(Bool?)
    /// Where it is written. One that is not `isMoving` is forced.
    case home(BucketHome?)

    /// The most changes in one request.
    package static let countMax = 32
}

/// Records of buckets with what stands in for properties that are not set.
package struct BucketReport: Hashable, Sendable {
    /// N, the same for all buckets.
    package var replicas: UInt8
    /// R of the answering node, where a bucket has none.
    package var reads: UInt8
    /// W of the answering node, where a bucket has none.
    package var writes: UInt8
    /// The buckets asked for, by name.
    package var buckets: [BucketRecord]
    /// One entry for each of `buckets`, in the same order; empty before `FormatVersion.ballots`.
    package var strictness: [BucketStrictness]

    /// The entry of `strictness` for one of `buckets`, if the node sent any.
    package func strictness(of name: BucketName) -> BucketStrictness? {
        zip(self.buckets, self.strictness).first { $0.0.name == name }?.1
    }

    /// Joins the parts.
    package init(
        replicas: UInt8, reads: UInt8, writes: UInt8, buckets: [BucketRecord], strictness: [BucketStrictness] = []
    ) {
        self.strictness = strictness
        self.replicas = replicas
        self.reads = reads
        self.writes = writes
        self.buckets = buckets
    }
}

/// What nodes tell each other about buckets.
package typealias BucketMessage = GossipMessage<BucketRecord>
