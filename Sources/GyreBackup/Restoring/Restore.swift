import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreSystem
import NIOCore

/// Restores a backup into a cluster of any size and name.
///
/// Each key is read. If it differs from the backup, it is written like a client write, but with its original timestamp.
/// A restore is therefore idempotent, resumes where it was interrupted, and copies no state that belongs to the nodes
/// of the original cluster.
package struct Restore: Sendable {
    private let client: GyreClient
    private let destination: BackupDestination
    private let options: RestoreOptions
    private let meter: any BackupMeter
    /// The backup, if it is already verified. `dryRun(of:)` sets this.
    private var verified: StoredBackup?

    package init(
        _ client: GyreClient, _ destination: BackupDestination, _ options: RestoreOptions, _ meter: any BackupMeter
    ) {
        self.client = client
        self.destination = destination
        self.options = options
        self.meter = meter
    }

    /// Runs the restore and returns its report.
    ///
    /// - Parameter onInterruption: receives the report so far if the restore fails after it has begun to write.
    /// - Throws: `NotInBackup` if a named bucket, key or prefix matches nothing.
    package func run(onInterruption: (RestoreReport) -> Void = { _ in }) async throws -> RestoreReport {
        let clock = try await self.client.gatherStatus().clock
        let name = try self.destination.chosen(self.options.backup, at: clock, warn: self.meter.warn)
        let (backup, kept) = try self.checked(name)
        // The verification can take long, so the cluster's time is read again.
        let status = try await self.client.gatherStatus()
        if self.options.backup == nil {
            try self.requireNotNearlyEmpty(backup)
            try self.requireMeant(backup, for: status)
        }
        let job = try self.job(backup, status)
        if !self.options.isDry, !self.options.picksKeys { try await self.checkRemovals(of: job) }
        var report = RestoreReport(receipt: backup.receipt)
        var users = UserRestore(self.client, job.requests, backup.receipt, isDry: self.options.isDry)
        var isFinished = false
        defer {
            if !isFinished, !self.options.isDry {
                report.users = users.outcome
                onInterruption(report)
            }
        }
        if let kept {
            try await users.add(kept, self.meter)
        } else if self.options.isWhole || backup.receipt.mode ?? .off != .off {
            try await users.skip(self.options.wantsUsers ? "the backup does not include users" : "--no-users was given")
        }
        if self.options.isWhole, self.verified == nil {
            report.isRedisStrict = job.checkStrictness(status)
        }
        if !self.options.picksKeys { try await BucketRestore(job: job).run(&report) }
        try await self.restoreKeys(job, &report)
        if !self.options.isWhole, report.all + report.removed == 0, report.setBuckets.isEmpty, report.failures.isEmpty {
            throw try backup.lack(of: self.options.selection)
        }
        try await users.finish(self.meter)
        if self.options.isWhole { report.users = users.outcome }
        report.newerKeys.sort { ($1.shortfall, $0.name) < ($0.shortfall, $1.name) }
        isFinished = true
        return report
    }

    /// Restores small partitions concurrently, so that the nodes can commit many keys together.
    private func restoreKeys(_ job: RestoreJob, _ report: inout RestoreReport) async throws {
        let shared = SharedReport(report)
        defer { report = shared.value }
        let selection = self.options.selection
        let partitions = job.backup.partitions(of: selection)
        var progress = BackupProgress(planned: partitions?.count ?? job.backup.layout.partitionCount)
        var scan = job.backup.scan(partitions: partitions, at: min(job.backup.began, job.now)) { selection.has($0) }
        while let group = try scan.nextGroup() {
            try await sideBySide(group) { records in
                try await PartitionRestore(job: job, records: records, report: shared).run()
            } done: { _ in
                progress.done += 1
                progress.keys = shared.value.all
                self.meter.show(progress)
            }
        }
    }

    /// Verifies the data that the restore will read. Also returns the backup's users if they are to be restored.
    private func checked(_ name: String) throws -> (StoredBackup, users: [UserRecord]?) {
        if let verified = self.verified { return (verified, nil) }
        self.meter.say("verifying the files of backup \(name)")
        do {
            let backup = try StoredBackup(self.destination, name)
            if self.options.backup == nil, let doubt = try backup.doubt() { self.meter.warn(doubt) }
            guard self.options.isWhole else {
                // Accept a bucket without keys, because the restore may still have to set its properties or remove keys
                // that an earlier restore wrote.
                _ = try backup.bucket(of: self.options.selection, mayBeEmpty: !self.options.picksKeys)
                return (backup, nil)
            }
            try BackupVerifier.checkKeys(of: backup)
            return (backup, self.options.wantsUsers ? try backup.users() : nil)
        } catch let error as BackupError where !error.isStoreFailure {
            throw BackupError(
                "\(error); nothing was restored. List the other backups with 'gyre backup --list "
                    + "\(self.destination.path)', and choose one with --backup NAME. If the original cluster still has the keys, "
                    + "take a new backup instead."
            )
        }
    }

    private func job(_ backup: StoredBackup, _ status: ClusterStatus) throws(BackupError) -> RestoreJob {
        let nodes = Set(backup.receipt.nodes.compactMap { NodeID(hexadecimal: $0) })
        guard let source = nodes.min() else {
            throw BackupError("the receipt of backup \(backup.name) is damaged: it lists no nodes")
        }
        let isSameCluster = backup.receipt.isOf(cluster: status.reports[0].cluster, nodes: status.nodeNames)
        let rule = RestoreRule(
            target: self.options.into != nil ? .otherBucket : isSameCluster ? .sameCluster : .otherCluster,
            beganMilliseconds: backup.receipt.beganMilliseconds, nodes: nodes)
        return RestoreJob(
            requests: RestoreRequests(self.client), meter: self.meter, backup: backup, segments: SegmentTable(backup),
            options: self.options,
            rule: rule, source: source,
            clockAhead: Int64(clamping: status.clock) - Int64(clamping: WallTime.current.milliseconds))
    }

    /// Throws if the restore would delete keys that the user probably wants to keep.
    private func checkRemovals(of job: RestoreJob) async throws {
        if self.options.backup == nil, job.rule.target == .sameCluster, let fuller = try job.backup.fuller() {
            try await self.requireNoRemovals(by: job.backup, besides: fuller)
        } else if self.options.refusesMassDeletion {
            try await self.requireNoMassDeletion(by: job)
        }
    }

    private func dryRun(of backup: StoredBackup) async throws -> RestoreReport {
        var options = self.options
        options.backup = backup.name
        options.isDry = true
        var trial = Restore(self.client, self.destination, options, self.meter)
        trial.verified = backup
        return try await trial.run()
    }

    /// Throws if the backup would delete most of the keys that earlier restores wrote, as it does after a flush of the
    /// source. Only the target is examined, because the earlier backups may no longer exist.
    private func requireNoMassDeletion(by job: RestoreJob) async throws {
        let backup = job.backup
        // Avoid the dry run, which reads every key, if too few keys were restored earlier.
        let noted = try await NotePages.countKeys(job.requests, of: backup, self.options.selection)
        guard noted > (self.options.isWhole ? backup.receipt.keys : 0) else { return }
        let report = try await self.dryRun(of: backup)
        guard report.isMassDeletion else { return }
        throw BackupError(
            "nothing was restored, because backup \(backup.name) would delete \(countText(report.removed, "key")) "
                + "and keep only \(report.all). If the keys were deleted from the source on purpose, run the command "
                + "once with --allow-mass-deletion."
        )
    }

    /// Throws if the newest backup would delete keys that an earlier restore recovered. This applies only if the user
    /// did not name a backup.
    private func requireNoRemovals(by newest: StoredBackup, besides fuller: BackupReceipt) async throws {
        let removed = try await self.dryRun(of: newest).removed
        guard removed > 0 else { return }
        throw BackupError(
            "nothing was restored, because the newest backup would delete \(countText(removed, "key")) that an "
                + "earlier restore brought back. Use --backup \(fuller.backup) to restore an older backup with more "
                + "keys, or --backup \(newest.name) --allow-mass-deletion to confirm the deletion."
        )
    }

    /// Throws if an earlier cluster left a backup with more than ten times the keys of the newest. That is the case if a
    /// rebuilt cluster has taken a backup before its data was restored.
    private func requireNotNearlyEmpty(_ newest: StoredBackup) throws(BackupError) {
        let receipt = newest.receipt
        let earlier = try self.destination.newest {
            $0.backup < receipt.backup && !$0.isOf(cluster: receipt.cluster, nodes: receipt.nodes)
                && Double($0.keys) > Double(receipt.keys) * 10
        }
        guard let earlier else { return }
        throw BackupError(
            "nothing was restored, because the newest backup has only \(countText(receipt.keys, "key")), and an "
                + "earlier cluster left a backup with \(earlier.receipt.keys). Use '--backup \(earlier.name)' for the "
                + "backup of the earlier cluster, or '--backup \(newest.name)' for the newest.")
    }

    /// Throws if the choice of backup is ambiguous: the newest is from another cluster, but the destination also has
    /// backups of this cluster.
    private func requireMeant(_ newest: StoredBackup, for status: ClusterStatus) throws(BackupError) {
        let (cluster, nodes) = (status.reports[0].cluster, status.nodeNames)
        guard !newest.receipt.isOf(cluster: cluster, nodes: nodes) else { return }
        guard let matching = try self.destination.newest(where: { $0.isOf(cluster: cluster, nodes: nodes) })?.name
        else {
            return
        }
        throw BackupError(
            "the newest backup is from a different cluster, so nothing was restored. Use "
                + "'--backup \(matching)' for the newest backup of this cluster, or '--backup "
                + "\(newest.name)' for the backup of the other cluster."
        )
    }
}
