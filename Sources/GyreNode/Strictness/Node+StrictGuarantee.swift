import GyreBase
public import GyreMessages
import GyreRing
import NIOCore

/// Status reporting for strict keys.
extension Node {
    /// The effective `sloppy` property of a bucket, and the state of its strict guarantee.
    public mutating func strictness(of bucket: BucketName) -> BucketStrictness {
        BucketStrictness(isSloppy: self.allowsFallbacks(in: bucket.bytes), guarantee: self.guarantee(of: bucket))
    }

    /// The summary for the status report.
    public mutating func strictnessFigures() -> StrictnessFigures {
        var figures = StrictnessFigures()
        figures.isRedisStrict = self.isRedisStrict
        for bucket in self.lastWriteWinsBuckets {
            let isDatabase = BucketName.isRedisDatabase(bucket.bytes)
            let state = self.strictness(of: bucket)
            if state.guarantee == .inForce { figures.inForce.add(isDatabase: isDatabase) }
            if state.guarantee.isWaiting {
                figures.waiting.add(isDatabase: isDatabase)
                if state.guarantee.rawValue < figures.wait?.rawValue ?? .max { figures.wait = state.guarantee }
            }
            if isDatabase, figures.isRedisStrict, state.guarantee != .inForce, !state.guarantee.isWaiting {
                figures.weakenedByProperties += 1
            }
        }
        return figures
    }

    /// This node's progress in the repair that makes buckets strict (`Switchover`); nil unless it is running.
    public var switchRepairCounts: RepairCounts? {
        guard let repair = self.strictness.switchover.round?.repair else { return nil }
        return self.repairs.counts(of: repair)
    }

    private mutating func guarantee(of bucket: BucketName) -> StrictGuarantee {
        guard self.usesBallots(in: bucket.bytes) else { return self.obstacle(to: bucket.bytes) }
        let phase = self.strictness.record(.bucket(bucket)).phase
        if phase == .inForce { return .inForce }
        guard self.ringChange.state.next == nil else { return .awaitsRing }
        let members = self.switchMembers
        guard phase == .switching, members.allSatisfy({ self.isReachable($0) }) else { return .awaitsNodes }
        switch self.strictness.switchover.stage(ofAll: members) {
        case .started: return .awaitsNodes
        case .settled: return .awaitsHints
        case .delivered, .repaired: return .awaitsRepair
        }
    }

    /// Returns the reason why this node does not use ballots for a bucket.
    mutating func obstacle(to bucket: ByteBuffer) -> StrictGuarantee {
        guard self.showsOne(in: bucket) else { return .hasSiblings }
        let properties = self.buckets.table.properties(of: bucket)
        guard self.quorum.forBucket(bucket).hasMajorities(with: properties) else { return .hasSmallQuorum }
        if self.allowsFallbacks(in: bucket) { return .hasFallbacks }
        // The cluster has no ID yet, and gets one through a ring change.
        return .awaitsRing
    }
}
