import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// What another N would move and risk; nothing is done yet.
package struct ReplicasPlan: Sendable {
    /// N, and R and W of requests that say none.
    package struct Numbers: Sendable {
        /// N.
        package let replicas: Int
        /// R.
        package let reads: Int
        /// W.
        package let writes: Int
    }

    /// What becomes of one owner.
    package struct Share: Sendable {
        /// Its name.
        package let name: String
        /// The partitions that it owns today, and afterwards.
        package let before: Int
        /// See `before`.
        package let after: Int
        /// About as many bytes as it fetches, and as it removes afterwards.
        package let bytesFetched: UInt64
        /// See `bytesFetched`.
        package let bytesFreed: UInt64
    }

    /// The numbers of today, and afterwards.
    package let before: Numbers
    /// See `before`.
    package let after: Numbers
    /// Sorted by name.
    package let shares: [Share]
    /// About as long as it takes.
    package let seconds: Double
    /// What would go wrong, a sentence each.
    package let risks: [String]

    /// Bytes that move in all.
    package var bytes: UInt64 { self.shares.reduce(0) { $0 &+ $1.bytesFetched } }
}

/// Another N, as operators ask for it.
extension GyreClient {
    /// N, and what it is once the change that goes on is over.
    package func replicas() async throws(GyreError) -> (today: Int, coming: Int) {
        let state = try await self.ringReport().state
        if let replicas = state.replicas { return (replicas, state.nextReplicas ?? replicas) }
        guard case .status(let report) = try await self.call(.admin(.status)) else { throw Self.unexpectedResponse }
        return (Int(report.replicas), Int(report.replicas))
    }

    /// What it takes to have `count` replicas of every key.
    /// - Throws: `badRequest` when that cannot be, or cannot begin now.
    package func plan(replicas count: Int) async throws(GyreError) -> ReplicasPlan {
        let status = try await self.gatherStatus()
        let state = try await self.ringReport().state
        guard case .buckets(let buckets) = try await self.call(.admin(.bucketList)) else {
            throw Self.unexpectedResponse
        }
        let change = ReplicasChange(to: count, from: Int(buckets.replicas), state: state, members: status.members)
        let silent = state.base.map(\.node).filter { status.report(of: $0) == nil }
        if let reason = change.objection(nodes: state.base.count, silent: silent) {
            throw GyreError(.badRequest, reason)
        }
        guard state.next == nil else { throw GyreError(.badRequest, ReplicasChange.busy) }
        do throws(RingError) {
            return try ReplicasPlan(replicas: count, status, state, buckets)
        } catch { throw GyreError(.badRequest, "the ring cannot be computed: \(ErrorText.text(of: error))") }
    }

    /// Begins the change; it is on the disk of an owner when this returns.
    package func change(replicas count: Int) async throws(GyreError) {
        // The first time, every node has to note the format on its disk.
        guard case .ring = try await self.call(.admin(.ring(.replicas(count))), timeout: .seconds(10)) else {
            throw Self.unexpectedResponse
        }
    }
}

extension ReplicasPlan {
    fileprivate init(
        replicas count: Int, _ status: ClusterStatus, _ state: RingState, _ buckets: BucketReport
    ) throws(RingError) {
        let partitions = Int(status.reports[0].partitionCount)
        let before = Numbers(replicas: Int(buckets.replicas), reads: Int(buckets.reads), writes: Int(buckets.writes))
        // Where nodes have different settings, the least ones decide what a client can count on.
        func size(_ name: String) -> Int {
            status.reports.map { RingOptions.quorumSize(setting: $0.setting(name), replicas: count) }.min() ?? 1
        }
        let after = Numbers(
            replicas: count, reads: size(StatusReport.readsSetting), writes: size(StatusReport.writesSetting))
        let base = try Ring(
            members: state.base, options: RingOptions(partitionCount: partitions, replicas: before.replicas))
        let next = try Ring(members: state.base, options: RingOptions(partitionCount: partitions, replicas: count))
        var gained: [NodeID: Int] = [:]
        for partition in (0..<partitions).map(PartitionID.init) {
            for node in next.owners(of: partition) where !base.owners(of: partition).contains(node) {
                gained[node, default: 0] += 1
            }
        }
        let bytes = status.reports.reduce(0) { $0 &+ $1.diskBytes } / UInt64(partitions * base.ownersPerPartition)
        var (shares, risks) = ([Share](), Self.staleReads(before, after, buckets))
        for node in state.base.map(\.node) {
            let (owned, owns, gains) = (base.share(of: node).owned, next.share(of: node).owned, gained[node] ?? 0)
            let share = Share(
                name: nodeName(node, among: status.members), before: owned, after: owns,
                bytesFetched: UInt64(gains) &* bytes, bytesFreed: UInt64(owned + gains - owns) &* bytes)
            shares.append(share)
            if gains > 0, status.report(of: node)?.lacksRoom(for: share.bytesFetched) ?? false {
                risks.append(
                    "the disk of \(share.name) does not have enough free space for the new replicas, so the "
                        + "change would wait until you free up space"
                )
            }
        }
        // Nodes hand over a part of what they would if they left.
        let fetching = ChangeEstimate(status, gained: gained, leaving: []).seconds
        let leaving = ChangeEstimate(status, gained: gained, leaving: state.base.map(\.node)).seconds - fetching
        let surplus = max(0, 1 - Double(next.ownersPerPartition) / Double(base.ownersPerPartition))
        self.init(
            before: before, after: after, shares: shares.sorted { $0.name < $1.name },
            seconds: fetching + leaving * surplus, risks: risks)
    }

    /// Where a read meets every acknowledged write today, and would not afterwards.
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

extension StatusReport {
    /// Whether the node would refuse puts after it has fetched so much.
    fileprivate func lacksRoom(for bytes: UInt64) -> Bool {
        func value(_ name: String) -> UInt64? { self.counters.first { $0.name == name }?.value }
        guard let free = value(Self.diskFree), let size = value(Self.diskSize) else { return false }
        return DiskRoom(freeBytes: free - min(free, bytes), sizeBytes: size).refusesPuts(already: false)
    }
}
