public import GyreBase
import GyreCausality
public import GyreMessages
import GyreRing
public import NIOCore

/// Keeps buckets that contain large collections strict, because such collections are read-only in other buckets
/// (docs/internals/collections.md#large-collections).
extension Node {
    /// The buckets that would be less strict after `request`. It must be refused if one of them has a large collection.
    public mutating func bucketsWeakened(by request: AdminRequest) -> [ByteBuffer] {
        switch request {
        case .bucketSet(let name, let changes):
            // An invalid change is rejected elsewhere, with a more specific error.
            guard self.refusal(of: changes, to: name) == nil else { return [] }
            var properties = self.buckets.staged.properties(of: name.bytes) ?? BucketProperties()
            for change in changes { properties.apply(change) }
            let isRedisStrict = self.isRedisStrict
            let staysStrict = self.usesBallots(in: name.bytes, with: properties, isRedisStrict: isRedisStrict)
            return self.usesBallots(in: name.bytes) && !staysStrict ? [name.bytes] : []
        case .strictRedis(isOn: false) where self.isRedisStrict:
            return BucketName.redisDatabases.map(\.bytes).filter { self.dependsOnStrictRedis($0) }
        case .ring(.replicas(let count)): return self.bucketsLosingMajority(withReplicas: count)
        default: return []
        }
    }

    /// The strict buckets with a fixed R or W that would not be a majority of `count` replicas.
    private mutating func bucketsLosingMajority(withReplicas count: Int) -> [ByteBuffer] {
        let quorum = Quorum(self.options.quorum, replicas: count)
        let names = BucketName.redisDatabases + self.buckets.table.records.map(\.name)
        return names.map(\.bytes).filter { bucket in
            let properties = self.buckets.table.properties(of: bucket)
            return self.usesBallots(in: bucket) && !quorum.forBucket(bucket).hasMajorities(with: properties)
        }
    }

    /// The error for a request that would weaken the bucket of the large collection `name`.
    public static func refusal(of request: AdminRequest, toWeakenBucketOf name: ObjectName) -> Failure {
        let reason = "bucket \(name.bucket.excerpt) must remain strict, because \(Self.explanation(ofLarge: name))"
        guard case .ring(.replicas(let count)) = request else { return .badRequest(reason) }
        return .badRequest(
            "R or W would not be a majority of \(count) replicas, so run "
                + "'gyre bucket set BUCKET r=quorum w=quorum' first: \(reason)")
    }

    /// Names a large collection that prevents a change, and says what to do next.
    static func explanation(ofLarge name: ObjectName) -> String {
        let limit = Collection.bytesMax >> 20
        return "the collection \"\(name.key.excerpt)\" in \(name.bucket.excerpt) has exceeded \(limit) MiB; delete it "
            + "or shrink it below \(limit - limit / 4) MiB first, and find others with 'gyre top'"
    }

    /// The number of this node's large collections in each state, for the status report.
    public mutating func largeCollectionStates() -> [LargeCollectionState: Int] {
        var counts: [LargeCollectionState: Int] = [:]
        for key in self.storedLargeCollections() {
            if let state = self.largeCollectionState(in: key.name.bucket) { counts[state, default: 0] += 1 }
        }
        return counts
    }

    private mutating func largeCollectionState(in bucket: ByteBuffer) -> LargeCollectionState? {
        guard !self.isLinked else { return .linked }
        let dependsOnSetting = self.dependsOnStrictRedis(bucket)
        if self.usesBallots(in: bucket) { return dependsOnSetting ? .needsStrictRedis : nil }
        switch self.obstacle(to: bucket) {
        case .hasSiblings: return .siblings
        case .hasSmallQuorum: return .smallQuorum
        case .hasFallbacks: return dependsOnSetting ? .strictRedisOff : .sloppy
        case .inForce, .awaitsRing, .awaitsNodes, .awaitsHints, .awaitsRepair: return nil
        }
    }

    /// Whether `strict-redis` decides if the bucket is strict.
    private mutating func dependsOnStrictRedis(_ bucket: ByteBuffer) -> Bool {
        let properties = self.buckets.table.properties(of: bucket)
        return self.usesBallots(in: bucket, with: properties, isRedisStrict: true)
            && !self.usesBallots(in: bucket, with: properties, isRedisStrict: false)
    }
}
