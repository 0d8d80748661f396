import GyreAdmin
import GyreBase
package import GyreMessages
package import NIOCore

/// What a get returns when concurrent puts have left several values. The rule does not affect what is stored.
public enum ConflictRule: String, Hashable, Sendable, CaseIterable {
    /// A get returns all concurrent values.
    case siblings
    /// A get returns the value that was written last, according to the clock of its coordinator.
    case lww
}

/// The effective properties of a bucket, as reported by the node that answered.
public struct Bucket: Hashable, Sendable {
    /// The name of the bucket.
    public let name: String
    /// N, the same for all buckets of a cluster.
    public let replicas: Int
    /// The default R for gets.
    public let reads: Int
    /// The default W for puts and deletes.
    public let writes: Int
    /// The default PR for gets; 0 if no primary is required.
    public let primaryReads: Int
    /// The default PW for puts; 0 if no primary is required.
    public let primaryWrites: Int
    /// What a get returns when a key has concurrent values.
    public let conflicts: ConflictRule
    /// The default TTL for puts; nil if values do not expire by default.
    public let timeToLive: Duration?
    /// Whether fallback nodes may count toward a quorum in place of primaries.
    public let isSloppy: Bool
    /// Whether the strict guarantee is in force: operations on one key are linearizable.
    public var isStrict: Bool { self.guarantee == .inForce }
    /// The state of the strict guarantee; nil if the node's version does not report it.
    package let guarantee: StrictGuarantee?
    /// The only region that may write to the bucket; nil if all regions may.
    public let home: String?
    /// Whether the home region is still waiting for the last writes of the previous home region.
    public let isHomeMoving: Bool
    /// The properties that were set explicitly, named as in `gyre bucket set`. The others have the cluster's defaults.
    public let ownProperties: [String]
    /// The node and counter of the latest change, for comparing nodes; empty if no property was ever set.
    public let version: String

    /// Creates a bucket from its record. Properties that are not set take their defaults from `report`.
    init(_ record: BucketRecord, _ report: BucketReport) {
        let replicas = Int(report.replicas)
        func count(_ size: QuorumSize, standard: Int) -> Int {
            size.resolved(replicas: replicas).map { min($0, replicas) } ?? standard
        }
        let properties = record.properties
        self.name = String(buffer: record.name.bytes)
        self.replicas = replicas
        let standard = report.standardQuorums(of: record.name.bytes)
        self.reads = count(properties.reads, standard: standard.reads)
        self.writes = count(properties.writes, standard: standard.writes)
        self.primaryReads = count(properties.primaryReads, standard: 0)
        self.primaryWrites = count(properties.primaryWrites, standard: 0)
        self.conflicts = (properties.siblings ?? .standard(of: record.name.bytes)) == .lastWriteWins ? .lww : .siblings
        self.timeToLive = properties.timeToLiveMilliseconds.map { .milliseconds(Int64(clamping: $0)) }
        let strictness = report.strictness(of: record.name)
        self.isSloppy = strictness?.isSloppy ?? properties.allowsFallbacks
        self.guarantee = strictness?.guarantee ?? (self.conflicts == .siblings ? .hasSiblings : nil)
        (self.home, self.isHomeMoving) = (properties.home?.region, properties.home?.isMoving ?? false)
        let all = [
            ("r", properties.reads != .standard), ("w", properties.writes != .standard),
            ("pr", properties.primaryReads != .standard), ("pw", properties.primaryWrites != .standard),
            ("conflicts", properties.siblings != nil), ("ttl", properties.timeToLiveMilliseconds != nil),
            ("sloppy", properties.sloppy != nil), ("home", properties.home != nil),
        ]
        self.ownProperties = all.filter(\.1).map(\.0)
        self.version = record.version.counter == 0 ? "" : "\(record.version.node):\(record.version.counter)"
    }
}

extension Bucket {
    /// Whether the bucket is configured to be strict, even if its strict guarantee is not in force yet.
    package var isConfiguredStrict: Bool { self.isStrict || self.guarantee?.isWaiting ?? false }
}

extension QuorumSize {
    /// The number of replicas that this size means, which may exceed N. It is nil for `standard` and `matching`.
    package func resolved(replicas: Int) -> Int? {
        switch self {
        case .standard, .matching: nil
        case .one: 1
        case .quorum: replicas / 2 + 1
        case .all: replicas
        case .count(let count): Int(count)
        }
    }
}

/// A new value for a property of a bucket. Use nil or `standard` to restore the cluster's default.
public enum BucketProperty: Hashable, Sendable {
    /// N. Any value other than the cluster's N is refused.
    case replicas(Int)
    /// The default R for gets.
    case reads(ReplicaCount)
    /// The default W for puts and deletes.
    case writes(ReplicaCount)
    /// The default PR for gets.
    case primaryReads(ReplicaCount)
    /// The default PW for puts.
    case primaryWrites(ReplicaCount)
    /// What a get returns when a key has concurrent values.
    case conflicts(ConflictRule?)
    /// The default TTL for puts, at least one millisecond; nil for no expiry. Values that are already stored keep their
    /// TTL.
    case timeToLive(Duration?)
    /// Whether fallback nodes may count toward a quorum in place of primaries.
    case sloppy(Bool?)

    /// The representation of this property in the protocol.
    var change: BucketChange {
        switch self {
        case .replicas(let count): .replicas(UInt8(clamping: count))
        case .reads(let count): .reads(count.size)
        case .writes(let count): .writes(count.size)
        case .primaryReads(let count): .primaryReads(count.size)
        case .primaryWrites(let count): .primaryWrites(count.size)
        case .conflicts(let rule):
            switch rule {
            case .siblings: .siblings(.showAll)
            case .lww: .siblings(.lastWriteWins)
            case nil: .siblings(nil)
            }
        case .timeToLive(let time): .timeToLive(time.map { UInt64(max(1, $0.span.wholeMilliseconds)) })
        case .sloppy(let isSloppy): .sloppy(isSloppy)
        }
    }
}

extension GyreClient {
    /// Returns the buckets whose properties have ever been set, sorted by name. Other buckets are fully usable, but are
    /// not listed even if they contain keys.
    ///
    /// - Throws: `GyreError`.
    public func buckets(timeout: Duration? = nil) async throws(GyreError) -> [Bucket] {
        let report = try await self.ask(BucketQuestion.list, timeout: timeout)
        return report.buckets.map { Bucket($0, report) }
    }

    /// Returns the buckets that contain keys or whose properties have ever been set, sorted by name. This scans all
    /// keys of the cluster, one page at a time.
    ///
    /// - Parameter timeout: the time limit for each page. The default is ten times `ClientOptions.timeout`.
    /// - Throws: the same errors as `bucketNames`.
    public func allBuckets(timeout: Duration? = nil) async throws(GyreError) -> [(bucket: Bucket, hasKeys: Bool)] {
        var used: Set<ByteBuffer> = []
        var cursor: String?
        repeat {
            let page = try await self.bucketNames(cursor: cursor, limit: ListRequest.limitMax, timeout: timeout)
            used.formUnion(page.names)
            cursor = page.cursor
        } while cursor != nil
        return try await self.buckets(including: used, timeout: timeout)
    }

    /// Returns the buckets in `used`, which contain keys, and those whose properties have ever been set.
    package func buckets(
        including used: Set<ByteBuffer>, timeout: Duration? = nil
    ) async throws(GyreError) -> [(bucket: Bucket, hasKeys: Bool)] {
        let report = try await self.ask(BucketQuestion.list, timeout: timeout)
        var records = report.buckets
        let known = Set(records.map(\.name.bytes))
        for name in used where !known.contains(name) {
            guard let name = try? BucketName(name) else { throw Self.unexpectedResponse }
            let unset = BucketVersion(counter: 0, node: NodeID(rawValue: 0))
            records.append(BucketRecord(name: name, properties: BucketProperties(), version: unset))
        }
        records.sort { $0.name < $1.name }
        var buckets: [(bucket: Bucket, hasKeys: Bool)] = []
        for record in records {
            // The defaults of a Redis database depend on the cluster's settings, which only the node knows.
            let mustAsk = BucketName.isRedisDatabase(record.name.bytes) && !known.contains(record.name.bytes)
            let bucket =
                mustAsk
                ? try await self.bucket(String(buffer: record.name.bytes), timeout: timeout) : Bucket(record, report)
            buckets.append((bucket, used.contains(record.name.bytes)))
        }
        return buckets
    }

    /// Returns the properties of a bucket. Properties that were not set have the cluster's defaults.
    ///
    /// - Throws: `GyreError`. Its code is `badRequest` if the name is not 1 to 255 bytes long.
    public func bucket(_ name: String, timeout: Duration? = nil) async throws(GyreError) -> Bucket {
        try Self.bucket(in: await self.ask(BucketQuestion.show(Self.bucketName(name)), timeout: timeout))
    }

    /// Sets the given properties of a bucket in order, and leaves its other properties unchanged.
    ///
    /// When this method returns, the receiving node has written the change to disk and sent it to all reachable peers.
    /// Other nodes receive it within seconds of becoming reachable. Concurrent changes of different properties all take
    /// effect. If two concurrent changes set the same property, the same one wins on all nodes.
    ///
    /// - Parameters:
    ///   - name: the name of the bucket.
    ///   - properties: 1 to 32 properties to set.
    ///   - force: whether the conflict rule may change although the bucket has keys. Such a change can hide siblings or
    ///     bring overwritten values back. Without `force`, a change of the rule needs the `list` permission.
    ///   - timeout: the time limit; nil for the client's default.
    /// - Returns: all properties of the bucket.
    /// - Throws: `GyreError`. A `badRequest` error names the invalid property, and means that nothing was changed.
    @discardableResult
    public func setBucket(
        _ name: String, _ properties: [BucketProperty], force: Bool = false, timeout: Duration? = nil
    ) async throws(GyreError) -> Bucket {
        try await self.setBucket(name, properties, makesStrict: false, force: force, timeout: timeout)
    }

    /// Fetches the properties of a key's bucket from an owner of the key, so that a stalled node delays only its own
    /// keys.
    func bucket(of name: ObjectName, within time: CallTime) async throws(GyreError) -> Bucket {
        guard let bucket = try? BucketName(name.bucket) else { preconditionFailure("a key has an invalid bucket name") }
        return try Self.bucket(in: await self.ask(BucketQuestion.show(bucket), within: time, routedBy: name))
    }

    static func bucketName(_ name: String) throws(GyreError) -> BucketName {
        do throws(ObjectNameError) {
            return try BucketName(ByteBuffer(string: name))
        } catch {
            let bytesMax = ObjectName.bucketBytesMax
            throw GyreError(
                .badRequest, "a bucket name must be 1 to \(bytesMax) bytes long, but this one has \(name.utf8.count)")
        }
    }

    /// The bucket in the answer to a question about one bucket.
    package static func bucket(in report: BucketReport) throws(GyreError) -> Bucket {
        guard let record = report.buckets.first else { throw Self.unexpectedResponse }
        return Bucket(record, report)
    }
}
