import Glibc
import GyreBase
package import GyreClient
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import NIOCore

/// How far a backup or a restore has come.
package struct BackupProgress: Sendable {
    /// Partitions done, of how many.
    package var done = 0
    /// See `done`.
    package var planned = 0
    /// Keys in them.
    package var keys: UInt64 = 0
}

/// Whoever watches a backup or a restore.
package protocol BackupMeter: Sendable {
    /// What is being done or waited for.
    func say(_ text: String)
    /// What the operator must know, however the output is read.
    func warn(_ text: String)
    /// How far it is.
    func show(_ progress: BackupProgress)
}

/// Copies all keys of a running cluster into a directory, or what has changed since the last time.
///
/// Each partition is compared with its owners (`PartitionCopy`). One that is done stays done: a backup that was interrupted goes on from
/// there, because the next one finds its files. When the ring has changed meanwhile, owners may have removed what others took over, so all
/// partitions are looked at once more; what has not changed costs next to nothing.
package struct Backup: Sendable {
    private static let partitionsAtOnce = 4
    private static let passesMax = 10
    /// How long a change of the ring, or hints for nodes that are up, are waited for.
    private static let calmMax = Duration.seconds(600)
    private static let hintsMax = Duration.seconds(30)
    /// How often the name of a backup may be taken, a quarter of a second apart.
    private static let namesMax = 40

    private let client: GyreClient
    private let directory: BackupDirectory
    private let meter: any BackupMeter

    /// Joins the parts.
    package init(_ client: GyreClient, _ directory: BackupDirectory, _ meter: any BackupMeter) {
        self.client = client
        self.directory = directory
        self.meter = meter
    }

    /// Makes a backup, and afterwards removes all but the `keep` newest ones of this cluster.
    package func run(keep: Int?) async throws -> BackupReceipt {
        let lock = try self.directory.lock()
        defer { withExtendedLifetime(lock) {} }
        for name in try BackupDirectory.names(in: self.directory.files) where BackupNames.isUnfinished(name) {
            unlink(self.directory.file(name))
        }
        var status = try await self.statusOfFreeSecond()
        try status.requireBackups()
        let began = status.clock
        let name = BackupNames.backup(at: began)
        var receipt = BackupReceipt(
            backup: name, cluster: status.reports[0].cluster, nodes: status.nodeNames, beganMilliseconds: began)
        let finished = try await self.passes(&status, name, &receipt)
        if status.members.allSatisfy({ $0.state == .removed || $0.format >= .merging }) { receipt.format = 2 }
        receipt.silent = Set(finished.flatMap(\.silent)).sorted().map { node in
            status.members.first { $0.node == node }?.name ?? "\(node)"
        }
        for partition in finished {
            receipt.keys += partition.keys
            receipt.bytes += partition.bytes
        }
        receipt.endedMilliseconds = status.clock
        guard case .buckets(let buckets) = try await self.client.call(.admin(.bucketList)) else {
            throw BackupError.nonsense
        }
        var properties = ByteWriter()
        try BucketRecord.encode(buckets.buckets, into: &properties)
        let files = Set(finished.flatMap { $0.files + [$0.index] }).sorted()
        try self.directory.finish(&receipt, buckets: Array(properties.finish().readableBytesView), files: files)
        try self.rotate(after: receipt, keep: keep)
        return receipt
    }

    private func rotate(after receipt: BackupReceipt, keep: Int?) throws(BackupError) {
        let rotation: Rotation
        do throws(BackupError) {
            rotation = try Rotation(self.directory, after: receipt, keep: keep)
        } catch {
            let text =
                "backup \(receipt.backup) is complete, but nothing was removed: \(error). "
                + "Make that readable, or move its folder out of \(self.directory.path)"
            // Who has not asked for a removal has all that was asked for.
            guard keep == nil else { throw BackupError(text) }
            return self.meter.warn(text)
        }
        for remark in rotation.remarks { self.meter.warn(remark) }
        do throws(BackupError) {
            try rotation.carryOut()
        } catch {
            throw BackupError(
                "backup \(receipt.backup) is complete, but older ones were removed in part only: \(error)")
        }
    }

    /// A calm status, of a second after which nothing in the directory is named.
    private func statusOfFreeSecond() async throws -> ClusterStatus {
        for _ in 0..<Self.namesMax {
            let status = try await self.calmStatus()
            let name = BackupNames.backup(at: status.clock)
            if !(try BackupDirectory.names(in: self.directory.path)).contains(name) { return status }
            try await Task.sleep(for: .milliseconds(250))
        }
        throw BackupError("there is a backup of this second already; check the clocks")
    }

    /// The cluster at a moment when its ring does not change and no node that is up waits for writes that it missed.
    private func calmStatus() async throws -> ClusterStatus {
        let start = ContinuousClock.now
        var last = ""
        while true {
            let status = try await self.client.gatherStatus(timeout: .seconds(2))
            let waited = ContinuousClock.now - start
            let up = Set(status.reports.map(\.me))
            let hints = status.reports.flatMap(\.hints).filter { $0.count > 0 && up.contains($0.target) }
            let reason: String
            if status.isRingChanging {
                guard waited < Self.calmMax else { throw BackupError("the ring is still changing; try again later") }
                reason = "waits for the change of the ring to end"
            } else if !hints.isEmpty, waited < Self.hintsMax {
                reason = "waits for nodes to get the writes that they missed"
            } else {
                if !hints.isEmpty { self.meter.warn("goes on, although nodes still wait for writes that they missed") }
                return status
            }
            if reason != last { self.meter.say(reason) }
            last = reason
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private func passes(
        _ status: inout ClusterStatus, _ name: String, _ receipt: inout BackupReceipt
    ) async throws -> [FinishedPartition] {
        for _ in 0..<Self.passesMax {
            let finished = try await self.pass(status.reports[0], name)
            receipt.keysFetched += finished.reduce(0) { $0 + $1.fetched }
            receipt.bytesWritten += finished.reduce(0) { $0 + $1.written }
            let before = Set(status.reports.map(\.ringHash))
            status = try await self.calmStatus()
            if before.union(status.reports.map(\.ringHash)).count == 1 { return finished }
            self.meter.say("the ring has changed; looks at what moved")
        }
        throw BackupError("the ring changes all the time; try again later")
    }

    /// Brings every partition up to date.
    private func pass(_ report: StatusReport, _ name: String) async throws -> [FinishedPartition] {
        let view = ClusterView()
        view.learn(report)
        guard let ring = view.ring else { throw BackupError("the cluster has no ring yet") }
        let shape = try MerkleShape(partitionCount: Int(report.partitionCount))
        let newest = try self.directory.newestIndexes()
        return try await withThrowingTaskGroup(of: FinishedPartition.self) { group in
            var progress = BackupProgress(planned: shape.partitionCount)
            var finished: [FinishedPartition] = []
            for partition in 0..<shape.partitionCount {
                if partition >= Self.partitionsAtOnce, let one = try await group.next() {
                    finished.append(one)
                    progress.done += 1
                    progress.keys += one.keys
                    self.meter.show(progress)
                }
                let owners = Array(ring.owners(of: PartitionID(index: partition)))
                group.addTask {
                    try await self.copy(partition, owners, shape, report.cluster, name, earlier: newest[partition])
                }
            }
            for try await one in group { finished.append(one) }
            return finished
        }
    }

    private func copy(
        _ partition: Int, _ owners: [NodeID], _ shape: MerkleShape, _ cluster: String, _ name: String, earlier: String?
    ) async throws -> FinishedPartition {
        let copy = PartitionCopy(partition, self.client, cluster: cluster, shape, self.directory, id: name)
        let earlier = earlier.flatMap { self.begin(copy, with: $0) ? $0 : nil }
        var silent: [NodeID] = []
        var trouble: GyreError?
        // Not all begin with the same one.
        let turn = owners.isEmpty ? 0 : partition % owners.count
        for owner in owners[turn...] + owners[..<turn] {
            do {
                try await copy.take(from: owner)
            } catch let error as GyreError {
                silent.append(owner)
                trouble = error
            }
        }
        guard silent.count * 2 < owners.count else {
            throw trouble ?? GyreError(.unavailable, "partition \(partition) has no owners")
        }
        var finished = try copy.finish(earlier: earlier)
        finished.silent = silent
        if finished.index != earlier { _ = try self.directory.wholeIndex(finished.index) }
        return finished
    }

    /// Lets `copy` begin with what is sound of an earlier index; true when that is all of it. Damage is no reason not to make a backup.
    private func begin(_ copy: PartitionCopy, with earlier: String) -> Bool {
        func warn(_ fault: BackupError) {
            self.meter.warn("\(fault); its keys are copied again. Older backups that need it cannot be restored")
        }
        do throws(BackupError) {
            let index = try self.directory.index(earlier)
            let faults = self.directory.faults(of: index)
            for (_, fault) in faults.sorted(by: { $0.key < $1.key }) { warn(fault) }
            return copy.begin(with: index, without: Set(faults.keys)) && faults.isEmpty
        } catch {
            warn(error)
            return false
        }
    }
}

/// The time of day, in milliseconds since 1970-01-01T00:00Z.
func wallMilliseconds() -> UInt64 {
    var now = timespec()
    clock_gettime(CLOCK_REALTIME, &now)
    return UInt64(now.tv_sec) * 1_000 + UInt64(now.tv_nsec / 1_000_000)
}
