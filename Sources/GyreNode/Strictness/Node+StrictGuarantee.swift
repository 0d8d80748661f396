import GyreBase
package import GyreMessages
import GyreRing
import NIOCore

/// Status reporting for strict keys.
extension Node {
    /// The effective `sloppy` property of a bucket, and the state of its strict guarantee.
    package mutating func strictness(of bucket: BucketName) -> BucketStrictness {
        BucketStrictness(isSloppy: self.allowsFallbacks(in: bucket.bytes), guarantee: self.guarantee(of: bucket))
    }

    /// The summary for the status report.
    package mutating func strictnessFigures() -> StrictnessFigures {
        var figures = StrictnessFigures()
        figures.isRedisStrict = self.isRedisStrict
        figures.isChosen = self.strictness.record(.redisSetting).counter > 0 || self.options.isRedisStrict != nil
        figures.exceedsReplicas = !self.hasOnlyOwners
        for bucket in self.lastWriteWinsBuckets {
            let isDatabase = BucketName.isRedisDatabase(bucket.bytes)
            let state = self.strictness(of: bucket)
            if state.guarantee == .inForce { figures.inForce.add(isDatabase: isDatabase) }
            if state.guarantee.isWaiting {
                figures.waiting.add(isDatabase: isDatabase)
                if state.guarantee.rawValue < figures.wait?.rawValue ?? .max { figures.wait = state.guarantee }
            }
            if isDatabase, state.isSloppy, self.buckets.table.properties(of: bucket.bytes)?.sloppy == nil {
                figures.sloppyByDefault += 1
            }
            guard isDatabase, figures.isRedisStrict else { continue }
            if self.isWeakenedByProperties(bucket.bytes) {
                figures.weakenedByProperties += 1
            } else if state.guarantee == .hasSmallQuorum {
                figures.weakenedByOptions += 1
            }
        }
        return figures
    }

    /// Whether the properties of a Redis database rule out strict keys, regardless of this node's default R and W.
    private mutating func isWeakenedByProperties(_ bucket: ByteBuffer) -> Bool {
        guard var properties = self.buckets.table.properties(of: bucket) else { return false }
        if properties.reads == .standard { properties.reads = .quorum }
        if properties.writes == .standard { properties.writes = .quorum }
        return !self.showsOne(in: bucket) || !self.hasMajorityQuorums(with: properties)
            || self.allowsFallbacks(in: bucket) && !self.hasOnlyOwners
    }

    /// This node's progress in the repair that makes buckets strict (`Switchover`); nil unless it is running.
    package var switchRepairCounts: RepairCounts? {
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
        guard self.hasMajorityQuorums(with: self.buckets.table.properties(of: bucket)) else { return .hasSmallQuorum }
        if self.allowsFallbacks(in: bucket), !self.hasOnlyOwners || !BucketName.isRedisDatabase(bucket) {
            return .hasFallbacks
        }
        // The cluster has no ID yet, and gets one through a ring change.
        return .awaitsRing
    }
}
