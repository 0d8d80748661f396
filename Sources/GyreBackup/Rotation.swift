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
    private(set) var outdatedBackups: [String] = []
    /// Messages about backups and files that are kept although the operator may expect them to be removed.
    private(set) var remarks: [String] = []

    /// Plans to keep `count` backups of the cluster, including the new backup `made`. If `count` is nil, all are kept.
    init(_ destination: BackupDestination, after made: BackupReceipt, keep count: Int?) throws(BackupError) {
        self.destination = destination
        let owners = [made.owner, BackupNames.noOwner]
        self.owners = owners
        var finished: [Finished] = []
        var needed: Set<String> = []
        for folder in try destination.store.folders() where !["lost+found", BackupNames.files].contains(folder.name) {
            let name = folder.name
            if try destination.store.has(BackupNames.receipt, inListed: folder) {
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
        self.chooseBackups(among: finished, after: made, keep: count)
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
        let unneeded = present.filter { name in
            BackupNames.owner(ofFile: name).map(owners.contains) ?? false && !needed.contains(name)
                && !destination.store.isLink(BackupNames.path(ofDataFile: name))
        }
        // A checkpoint must be removed before the files that it lists.
        let checkpoints = owners.map(BackupNames.checkpoint)
        self.files = unneeded.filter(checkpoints.contains) + unneeded.filter { !checkpoints.contains($0) }.sorted()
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

    private mutating func chooseBackups(among finished: [Finished], after made: BackupReceipt, keep count: Int?) {
        var older: [BackupReceipt] = []
        var foreign = 0
        for backup in finished {
            let receipt = backup.receipt
            let hasOtherID = receipt.clusterID != nil && receipt.clusterID != made.clusterID
            if hasOtherID || !receipt.isOf(cluster: made.cluster, nodes: made.nodes) {
                foreign += 1
            } else if receipt.backup > made.backup {
                self.remarks.append(
                    "keeping backup \(backup.name), whose timestamp is later than the new backup's; check the clocks")
            } else if backup.name == receipt.backup, backup.name != made.backup,
                !self.destination.store.isLink(backup.name)
            {
                // The condition above excludes renamed and symlinked backups, which the operator has set aside
                // deliberately.
                older.append(receipt)
            }
        }
        guard let count else { return }
        let (gone, spared) = Self.outdated(of: older + [made], keep: max(1, count))
        self.backups += gone
        if !made.isConsistent, let last = older.last(where: \.isConsistent),
            gone.contains(last.backup)
        {
            self.backups.removeAll { $0 == last.backup }
            self.remarks.append("keeping backup \(last.backup) despite --keep, because no later backup is consistent")
        }
        self.outdatedBackups = gone
        for receipt in spared {
            self.remarks.append(
                "most keys have disappeared: backup \(receipt.backup) has \(countText(receipt.keys, "key")), but "
                    + "the new backup has \(made.keys). The older backup is kept despite --keep. To restore its keys, "
                    + "run: gyre restore \(self.destination.path)/\(receipt.backup)")
        }
        if foreign > 0 {
            self.remarks.append(
                "keeping \(countText(foreign, "backup")) of other clusters; --keep applies only to this cluster's backups"
            )
        }
    }

    /// Determines which backups to remove if `count` are kept. `all` is sorted oldest first.
    ///
    /// An older backup is spared if it has more than twice as many keys as every later backup that is kept. The last
    /// backup before a flush therefore survives any number of later backups. At most 64 backups can be spared.
    static func outdated(of all: [BackupReceipt], keep count: Int) -> (gone: [String], spared: [BackupReceipt]) {
        var most = all.suffix(count).map(\.keys).max() ?? 0
        var (gone, spared) = ([String](), [BackupReceipt]())
        for receipt in all.dropLast(count).reversed() {
            if receipt.hasLostMost(by: most) {
                spared.append(receipt)
                most = receipt.keys
            } else {
                gone.append(receipt.backup)
            }
        }
        return (gone.reversed(), spared)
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
    func carryOut(confirmLease: () async throws -> Void) async throws {
        let store = self.destination.store
        // Remove the receipt first, to invalidate the backup. Remove the marker of an unfinished folder last.
        let names =
            [BackupNames.receipt, BackupNames.checksums, BackupNames.manifest, BackupNames.buckets, BackupNames.users]
            + self.owners.map(BackupNames.marker)
        for backup in self.backups {
            try await confirmLease()
            // The marker lets the next backup finish an interrupted removal. It is optional, as the store may be full.
            _ = try? store.write(ByteBuffer(), to: "\(backup)/\(BackupNames.marker(of: self.owners[0]))")
            for name in names { try store.remove("\(backup)/\(name)") }
            try store.removeFolder(backup)
        }
        for (position, name) in self.files.enumerated() {
            if position.isMultiple(of: Self.batchCount) { try await confirmLease() }
            try store.remove(BackupNames.path(ofDataFile: name))
        }
    }
}
