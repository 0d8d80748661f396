import GyreReports
import NIOCore

/// Plans and performs the cleanup after a backup. It removes older backups of the same cluster, and that cluster's data
/// files that no backup needs.
///
/// The whole plan is computed before anything is removed. Planning fails if any entry that may be a backup cannot be
/// read.
struct Rotation {
    /// How many files are removed before the lease is confirmed again.
    private static let batchCount = 16

    /// A folder that has a receipt.
    private struct Finished {
        let name: String
        let receipt: BackupReceipt
    }

    private let destination: BackupDestination
    /// The prefixes of the file names that this cluster may remove: its ID, and `BackupNames.noOwner`. Files with the
    /// latter prefix are written only under a `DirectoryLock`, so any cluster may remove them.
    private let owners: [String]
    /// The folders of outdated backups, and of backups that were abandoned before they had a receipt.
    private var backups: [String] = []
    private var files: [String] = []
    /// The complete backups among `backups`.
    private var outdatedBackups: [String] = []
    /// Messages about backups and files that are kept although the operator may expect them to be removed.
    private(set) var remarks: [String] = []

    /// Plans the cleanup after the new backup `made`.
    init(_ destination: BackupDestination, after made: BackupReceipt, retention: Retention) throws(BackupError) {
        self.destination = destination
        let owners = [made.owner, BackupNames.noOwner]
        self.owners = owners
        var finished: [Finished] = []
        var needed: Set<String> = []
        for folder in try destination.store.folders() where !["lost+found", BackupNames.files].contains(folder.name) {
            let name = folder.name
            if folder.files == [BackupNames.receipt] {
                // A delayed request can store a receipt after the rest of its backup has been removed.
                self.remarks.append("\(destination.path)/\(name) has only a receipt and cannot be restored; delete it")
            } else if try destination.store.has(BackupNames.receipt, inListed: folder) {
                finished.append(Finished(name: name, receipt: try destination.receipt(of: name)))
            } else if try self.isAbandoned(folder) {
                self.backups.append(name)
            } else if try destination.store.has(BackupNames.checksums, inListed: folder) {
                // Keep the listed files, because the backup may still be being copied here, or may have lost only its
                // receipt.
                needed.formUnion(try destination.listedFiles(of: name))
                self.remarks.append(
                    "\(destination.path)/\(name) has no receipt.json, so it is not a complete backup; its files "
                        + "are kept until you delete the directory"
                )
            }
        }
        self.chooseBackups(among: finished, after: made, retention: retention)
        // Backups that the operator has moved into other folders are never removed, and still need their data files.
        for folder in try destination.store.nestedBackups() {
            if try destination.store.has(BackupNames.receipt, inListed: folder) {
                finished.append(Finished(name: folder.name, receipt: try destination.receipt(of: folder.name)))
            } else {
                needed.formUnion(try destination.listedFiles(of: folder.name))
            }
        }
        let outdated = Set(self.backups)
        let staying = finished.filter { !outdated.contains($0.name) && owners.contains($0.receipt.owner) }
        for backup in staying {
            needed.formUnion(try destination.listedFiles(of: backup.name))
            guard backup.receipt.hasManifest else { continue }
            needed.formUnion(try destination.manifest(of: backup.name, backup.receipt).files.values.map(\.name))
        }
        let present = try destination.dataFiles().keys
        let known = owners + finished.map(\.receipt.owner)
        for owner in Set(present.compactMap(BackupNames.owner)).subtracting(known).sorted() {
            self.remarks.append(
                "keeping the data files of cluster \(owner), which has no complete backup here; if that cluster no "
                    + "longer uses this destination, delete \(destination.path)/\(BackupNames.files)/\(owner)*")
        }
        self.files = present.sorted().filter { name in
            BackupNames.owner(ofFile: name).map(owners.contains) ?? false && !needed.contains(name)
                && !destination.store.isLink(BackupNames.path(ofDataFile: name))
        }
        if !self.backups.isEmpty || self.files.contains(where: { BackupNames.partition(ofFile: $0) != nil }) {
            try self.spareFiles(of: staying.filter { !$0.receipt.hasManifest }.map(\.name))
        }
    }

    /// Whether a folder without a receipt was left by a backup of this cluster. That backup cannot still be running,
    /// because a cluster runs only one backup to a destination at a time.
    private func isAbandoned(_ folder: BackupFolder) throws(BackupError) -> Bool {
        let store = self.destination.store
        guard BackupNames.isBackup(folder.name), !store.isLink(folder.name) else { return false }
        for owner in self.owners {
            if try store.has(BackupNames.marker(of: owner), inListed: folder) { return true }
        }
        return false
    }

    private mutating func chooseBackups(among finished: [Finished], after made: BackupReceipt, retention: Retention) {
        var older: [BackupReceipt] = []
        var foreign = 0
        let misdated = BackupHistory(finished.map(\.receipt)).misdated
        for backup in finished {
            let receipt = backup.receipt
            let hasOtherID = receipt.clusterID != nil && receipt.clusterID != made.clusterID
            if hasOtherID || !receipt.isOf(cluster: made.cluster, nodes: made.nodes) {
                foreign += 1
            } else if receipt.backup > made.backup || (misdated.contains(receipt.backup) && backup.name != made.backup)
            {
                self.remarks.append(
                    "keeping backup \(backup.name), whose timestamp is later than that of a newer backup; check the "
                        + "clocks, and delete it if it is no longer needed")
            } else if backup.name == receipt.backup, backup.name != made.backup,
                !self.destination.store.isLink(backup.name)
            {
                // The condition above excludes renamed and symlinked backups, which the operator has set aside
                // deliberately.
                older.append(receipt)
            }
        }
        guard !retention.keepsAll else { return }
        let verdict = retention.judge(older + [made])
        let option = retention.usesAge ? "the retention options" : "--keep"
        self.backups += verdict.outdated
        self.outdatedBackups = verdict.outdated
        if let name = verdict.lastConsistent {
            self.remarks.append("keeping backup \(name) despite \(option), because no later backup is consistent")
        }
        for receipt in verdict.fuller {
            self.remarks.append(
                "most keys have disappeared: backup \(receipt.backup) has \(countText(receipt.keys, "key")), but "
                    + "the new backup has \(made.keys). The older backup is kept despite \(option). To restore its "
                    + "keys, run: gyre restore \(self.destination.path)/\(receipt.backup)")
        }
        if foreign > 0 {
            self.remarks.append(
                "keeping \(countText(foreign, "backup")) of other clusters; only this cluster's backups are deleted")
        }
    }

    /// Keeps the files that the indexes of `backups` refer to. In formats 1 to 6 the file list has no checksum, so only
    /// the indexes show reliably what a backup needs.
    private mutating func spareFiles(of backups: [String]) throws(BackupError) {
        var heads: [String: PartitionIndex] = [:]
        var seen: Set<String> = []
        var unknown: Set<Int> = []
        for backup in backups {
            let listed = try self.destination.listedFiles(of: backup)
            let indexes = listed.filter { $0.hasSuffix(".keys") }
            for name in indexes where seen.insert(name).inserted {
                heads[name] = try? self.destination.separateIndex(name, withObjects: false)
                // An unreadable index could refer to any file of its partition.
                if heads[name] == nil, let partition = BackupNames.partition(ofFile: name) { unknown.insert(partition) }
            }
            let partitionCount = indexes.compactMap { heads[$0]?.partitionCount }.first ?? 0
            _ = try self.destination.separateIndexes(of: backup, listed: listed, partitionCount: partitionCount)
        }
        let named = Set(heads.values.flatMap { $0.files.values.map(\.name) })
        self.files.removeAll { named.contains($0) || BackupNames.partition(ofFile: $0).map(unknown.contains) ?? false }
    }

    /// Performs the planned removals. `confirmLease` throws once another backup of this cluster may have begun.
    /// `onDeletion` receives the name of each complete backup once its receipt is gone.
    func carryOut(confirmLease: () async throws -> Void, onDeletion: (String) -> Void = { _ in }) async throws {
        let store = self.destination.store
        // Remove the receipt first, to invalidate the backup. Remove the marker of an unfinished folder last.
        let names =
            [BackupNames.checksums, BackupNames.manifest, BackupNames.buckets, BackupNames.users]
            + self.owners.map(BackupNames.marker)
        for backup in self.backups {
            try await confirmLease()
            // The marker lets the next backup finish an interrupted removal. It is optional, as the store may be full.
            _ = try? store.write(ByteBuffer(), to: "\(backup)/\(BackupNames.marker(of: self.owners[0]))")
            try store.remove("\(backup)/\(BackupNames.receipt)")
            if self.outdatedBackups.contains(backup) { onDeletion(backup) }
            for name in names { try store.remove("\(backup)/\(name)") }
            try store.removeFolder(backup)
        }
        for (position, name) in self.files.enumerated() {
            if position.isMultiple(of: Self.batchCount) { try await confirmLease() }
            try store.remove(BackupNames.path(ofDataFile: name))
        }
    }
}
