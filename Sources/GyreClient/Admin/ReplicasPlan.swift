import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// A preview of the data movement and the risks of changing N.
package struct ReplicasPlan: Sendable {
    /// N and the default R and W.
    package struct Numbers: Sendable {
        package let replicas: Int
        package let reads: Int
        package let writes: Int
    }

    /// The effect of the change on one owner.
    package struct Share: Sendable {
        package let name: String
        /// The number of partitions that the node owns before the change.
        package let before: Int
        /// The number of partitions that the node owns after the change.
        package let after: Int
        /// The estimated number of bytes that the node fetches.
        package let bytesFetched: UInt64
        /// The estimated number of bytes that the node deletes after the change.
        package let bytesFreed: UInt64
        /// The free disk space after the node has fetched its partitions; nil if it is unknown.
        package let freeBytesAfter: UInt64?
    }

    /// N, R and W before the change.
    package let before: Numbers
    /// N, R and W after the change.
    package let after: Numbers
    /// Sorted by name.
    package let shares: [Share]
    /// The estimated duration of the change.
    package let seconds: Double
    /// One sentence for each quorum setting under which reads could become stale.
    package let staleReads: [String]
    package let space: SpaceEstimate

    /// The total number of bytes to transfer.
    package var bytes: UInt64 { self.shares.reduce(0) { $0 &+ $1.bytesFetched } }
}

/// Operator commands that change N.
extension GyreClient {
    /// Returns the current N, and the N that will apply when the change in progress is complete.
    package func replicas() async throws(GyreError) -> (today: Int, coming: Int) {
        let state = try await self.ringReport().state
        if let replicas = state.replicas { return (replicas, state.nextReplicas ?? replicas) }
        let report = try await self.ask(StatusQuestion())
        return (Int(report.replicas), Int(report.replicas))
    }

    /// Plans a change to `count` replicas of every key.
    ///
    /// - Throws: `badRequest` if the change is impossible or cannot start now.
    package func plan(replicas count: Int) async throws(GyreError) -> ReplicasPlan {
        let status = try await self.gatherStatus()
        let state = try await self.ringReport().state
        let buckets = try await self.ask(BucketQuestion.list)
        let change = ReplicasChange(to: count, from: Int(buckets.replicas), state: state, members: status.members)
        let rings = try ClusterRings(status, state)
        let silent = rings.base.members.map(\.node).filter { status.report(of: $0) == nil }
        if let reason = change.objection(nodes: state.base.count, silent: silent) {
            throw GyreError(.badRequest, reason)
        }
        guard state.next == nil else { throw GyreError(.badRequest, ReplicasChange.busy) }
        do throws(RingError) {
            return try ReplicasPlan(replicas: count, rings, buckets)
        } catch { throw GyreError(error) }
    }

    /// Starts to change N. When this returns, an owner has recorded the change on disk.
    package func change(replicas count: Int) async throws(GyreError) {
        // The timeout is long, because every node must first record a new format version on disk if N has never
        // changed.
        try await self.ask(RingRequest.replicas(count), timeout: .seconds(10))
    }
}

extension ReplicasPlan {
    fileprivate init(replicas count: Int, _ rings: ClusterRings, _ buckets: BucketReport) throws(RingError) {
        let status = rings.status
        let partitions = Int(status.reports[0].partitionCount)
        let before = Numbers(replicas: Int(buckets.replicas), reads: Int(buckets.reads), writes: Int(buckets.writes))
        // If the nodes have different R or W settings, a client can rely only on the smallest.
        func size(_ setting: (NodeStatus.Quorums) -> Int?) -> Int {
            status.reports.map { RingOptions.quorumSize(setting: setting($0.quorums), replicas: count) }.min() ?? 1
        }
        let after = Numbers(
            replicas: count, reads: size(\.readsSetting), writes: size(\.writesSetting))
        let base = rings.base
        let next = try Ring(members: base.members, options: RingOptions(partitionCount: partitions, replicas: count))
        var gained: [NodeID: Int] = [:]
        for partition in (0..<partitions).map(PartitionID.init) {
            for node in next.owners(of: partition) where !base.owners(of: partition).contains(node) {
                gained[node, default: 0] += 1
            }
        }
        let bytes = ChangeEstimate(status, gained: [:], leaving: []).bytesOfPartition
        let space = SpaceEstimate(status, before: base, after: next)
        let shares = space.disks.map { disk in
            let (owned, owns) = (base.share(of: disk.node).owned, next.share(of: disk.node).owned)
            return Share(
                name: disk.name, before: owned, after: owns, bytesFetched: disk.bytesFetched,
                bytesFreed: UInt64(owned + gained[disk.node, default: 0] - owns) &* bytes,
                freeBytesAfter: disk.freeBytesAfter)
        }
        // When N decreases, nodes hand over a fraction of the data that they would hand over if they left.
        let fetching = ChangeEstimate(status, gained: gained, leaving: []).seconds
        let leaving = ChangeEstimate(status, gained: gained, leaving: base.members.map(\.node)).seconds - fetching
        let surplus = max(0, 1 - Double(next.ownersPerPartition) / Double(base.ownersPerPartition))
        self.init(
            before: before, after: after, shares: shares, seconds: fetching + leaving * surplus,
            staleReads: Self.staleReads(before, after, buckets), space: space)
    }

    /// Describes the quorum settings under which reads see every acknowledged write now, but would not after the
    /// change.
    private static func staleReads(_ before: Numbers, _ after: Numbers, _ today: BucketReport) -> [String] {
        func risk(_ before: Numbers, _ after: Numbers) -> String? {
            guard before.reads + before.writes > before.replicas, after.reads + after.writes <= after.replicas else {
                return nil
            }
            return
                "with R = \(after.reads) and W = \(after.writes) of \(after.replicas) replicas, a read could miss a write"
        }
        var risks = [risk(before, after).map { "\($0): first restart the nodes without --reads and --writes" }]
        let later = BucketReport(
            replicas: UInt8(after.replicas), reads: UInt8(after.reads), writes: UInt8(after.writes), buckets: [])
        for record in today.buckets where record.properties.reads != .standard || record.properties.writes != .standard
        {
            let (old, new) = (Bucket(record, today), Bucket(record, later))
            risks.append(
                risk(Numbers(old), Numbers(new)).map {
                    "in bucket \(new.name), \($0): first set r=quorum and w=quorum with 'gyre bucket set'"
                })
        }
        return risks.compactMap { $0 }
    }
}

extension ReplicasPlan.Numbers {
    fileprivate init(_ bucket: Bucket) {
        self.init(
            replicas: bucket.replicas, reads: max(bucket.reads, bucket.primaryReads),
            writes: max(bucket.writes, bucket.primaryWrites))
    }
}
