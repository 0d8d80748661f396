import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreS3
import NIOCore

package struct BackupOptions: Sendable {
    /// Which of the cluster's backups to keep.
    package var retention = Retention()
    /// Whether the users are included, if the caller may read them.
    package var wantsUsers = true
    /// The age at which the nodes report the last backup to this destination as overdue; nil leaves it unchanged.
    package var maxAge: Duration?
    /// Whether to proceed although a cluster on other copies of the disks may have taken the newest backup.
    package var takesOver = false

    /// The default options, which include users and remove no older backups.
    package init() {}
}

/// The error for a backup that is complete, but after which outdated backups could not be removed.
package struct CleanupFailure: Error, CustomStringConvertible {
    package let receipt: BackupReceipt
    package let description: String
}

/// Copies all keys of a running cluster to a destination, or those that have changed since the last backup.
package struct Backup: Sendable {
    /// The maximum number of restarts after finding a damaged file of an earlier backup.
    private static let restartsMax = 3
    /// The maximum number of attempts to claim a backup name. They are about a quarter of a second apart.
    private static let namesMax = 40

    private let client: GyreClient
    private let location: BackupLocation
    private let options: BackupOptions
    private let meter: any BackupMeter

    package init(_ client: GyreClient, _ location: BackupLocation, _ options: BackupOptions, _ meter: any BackupMeter) {
        self.client = client
        self.location = location
        self.options = options
        self.meter = meter
    }

    /// Creates a backup, and then removes this cluster's outdated backups as `Rotation` determines.
    package func run() async throws -> BackupReceipt {
        do {
            return try await BackupRun.perform(
                self.client, location: self.location, maxAge: self.options.maxAge, self.meter
            ) { run in
                try await withTaskExecutorPreference(BlockingExecutor.shared) { try await self.backUp(run) }
            }
        } catch let error as GyreError where error.code == .noNodeReachable && error.hasReachedCluster {
            // The cluster was reachable earlier, so report it as unavailable rather than unreachable.
            throw GyreError(.unavailable, error.message, try: error.commandHint)
        }
    }

    private func backUp(_ run: BackupRun) async throws -> BackupReceipt {
        let (destination, folder) = try self.location.open()
        if let folder {
            throw GyreError(
                .badRequest,
                "\(folder) is the subdirectory of an existing backup, so a new backup cannot be written there",
                try: "gyre backup \(destination.path)")
        }
        let lock = try destination.store.openForWriting()
        defer { withExtendedLifetime(lock) {} }
        let locks = ObjectLocks(store: destination.store, meter: self.meter)
        var (copy, lockSupport) = try await self.copy(to: destination, locks, run)
        copy.receipt.kmsKey = self.location.s3Options.kmsKey
        var buckets = ByteWriter()
        try BucketRecord.encode(try await self.client.bucketRecords(), into: &buckets)
        let access = self.options.wantsUsers ? try await UserBackup(of: self.client, self.meter) : nil
        copy.receipt.auth = access?.mode.text
        copy.receipt.omitsUsers = access != nil && access?.users == nil
        copy.receipt.users = access?.users.map { UInt64($0.count { !$0.rights.isRemoved }) }
        let elapsed = (ContinuousClock.now - copy.began) / .milliseconds(1)
        var receipt = copy.receipt
        receipt.endedMilliseconds = receipt.beganMilliseconds + UInt64(max(0, elapsed))
        let users = try access?.users.map { try UsersFile.encoded($0) }
        try await destination.commit(&receipt, manifest: copy.manifest, buckets: buckets.finish(), users: users) {
            try await run.confirmLease()
        }
        if lockSupport == .extendable {
            do { try locks.extend(to: receipt.backup, manifest: copy.manifest) } catch {
                throw BackupError("backup \(receipt.backup) is stored, but not all of its files are locked: \(error)")
            }
        }
        if let caveat = copy.caveat { self.meter.warn("backup \(receipt.backup) may not be consistent: \(caveat)") }
        await run.reportStored(receipt)
        receipt.deletedBackups = try await self.rotate(destination, after: receipt, run)
        return receipt
    }

    /// Copies the cluster's keys into the data files of a new backup.
    private func copy(to destination: BackupDestination, _ locks: ObjectLocks, _ run: BackupRun) async throws -> (
        ClusterCopy.Result, ObjectLocks.Support
    ) {
        var restarts = 0
        while true {
            let first = try await self.client.gatherStatus(timeout: .seconds(2))
            guard first.clusterID != nil || !self.location.isS3 else {
                throw BackupError(
                    "a backup to S3 requires a cluster ID, which this cluster does not have yet; start or remove "
                        + "the nodes that are down, or back up to a directory")
            }
            let owner = first.clusterID?.description ?? BackupNames.noOwner
            let history = try BackupHistory(of: destination)
            let base = BackupBase(
                destination: destination, owner: owner, meter: self.meter, kmsKey: self.location.s3Options.kmsKey,
                latest: history.latest(of: owner))
            let previous = self.options.takesOver ? nil : base.latest
            if let previous { try await BackupOrigin.check(previous, in: destination.path, first, run.audience) }
            let partitionCount = Int(first.reports[0].partitionCount)
            // Two copies of a disk can give different values the same digest, so a takeover reuses no files.
            let manifest =
                self.options.takesOver
                ? Manifest(partitionCount: partitionCount)
                : try base.load(partitionCount: partitionCount, at: first.clock)
            var copy = ClusterCopy(
                client: self.client, destination: destination, clusterID: first.clusterID, base: manifest,
                checkpointName: base.checkpointName, meter: self.meter)
            let status = try await self.claimName(in: destination, for: owner, copy)
            let marker = "\(BackupNames.backup(at: status.clock))/\(BackupNames.marker(of: owner))"
            let lockSupport = try locks.support(probing: marker)
            if lockSupport == .fixed { copy.base = Manifest(partitionCount: manifest.partitionCount) }
            do {
                var result = try await copy.run(status)
                result.receipt.takenAfter = history.names(after: result.receipt)
                result.receipt.lastGap = BackupGap.latest(after: base.latest, at: status.clock)
                if status.hasAdoptedCurrent {
                    result.receipt.origin = try await BackupOrigin.register(after: previous?.origin, with: run)
                }
                return (result, lockSupport)
            } catch let error as BackupError where error.damagedFile != nil && restarts < Self.restartsMax {
                base.warn(ofDamage: error)
                restarts += 1
            }
        }
    }

    /// Claims a name for the backup, derived from the cluster time. Returns the status that supplied that time.
    private func claimName(in destination: BackupDestination, for owner: String, _ copy: ClusterCopy) async throws
        -> ClusterStatus
    {
        let taken = Set(try destination.store.folders().map(\.name))
        for _ in 0..<Self.namesMax {
            let status = try await copy.calmStatus()
            let name = BackupNames.backup(at: status.clock)
            if !taken.contains(name), try destination.claim(name, for: owner) { return status }
            // The random delay keeps two clusters that chose the same name from colliding again.
            try await Task.sleep(for: .milliseconds(Int.random(in: 150...350)))
        }
        throw BackupError("a backup with the current timestamp already exists; check the clocks of the nodes")
    }

    /// Removes outdated backups and files, and returns the names of the deleted backups.
    private func rotate(_ destination: BackupDestination, after receipt: BackupReceipt, _ run: BackupRun) async throws
        -> [String]
    {
        var receipt = receipt
        func report(_ failure: String) throws(CleanupFailure) {
            let text = "backup \(receipt.backup) is complete, but \(failure)"
            // If the user did not ask for any removal, this is only a warning.
            guard self.options.retention.keepsAll else { throw CleanupFailure(receipt: receipt, description: text) }
            self.meter.warn(text)
        }
        let rotation: Rotation
        do throws(BackupError) {
            rotation = try Rotation(destination, after: receipt, retention: self.options.retention)
        } catch {
            try report(
                "no old backups or files were removed: \(error). Fix that, or delete the affected backup if it is "
                    + "no longer needed.")
            return []
        }
        for remark in rotation.remarks { self.meter.warn(remark) }
        do {
            try await rotation.carryOut {
                try await run.confirmLease()
            } onDeletion: { name in
                receipt.deletedBackups.append(name)
            }
        } catch {
            try report("removing old backups failed partway: \((error as? GyreError)?.message ?? "\(error)")")
        }
        return receipt.deletedBackups
    }
}
