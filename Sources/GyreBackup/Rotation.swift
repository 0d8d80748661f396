import Glibc
import GyreReports

/// What goes from a directory after a backup: older backups of the same cluster, and files that no backup needs.
///
/// All is worked out before anything is removed, and there is no plan while something that may be a backup cannot be understood.
struct Rotation {
    private let directory: BackupDirectory
    private var backups: [String] = []
    private var files: [String] = []
    /// What stays although somebody may expect it to go, in words.
    private(set) var remarks: [String] = []

    /// Plans that `count` backups of the cluster of `made` stay, itself among them; nil for all.
    init(_ directory: BackupDirectory, after made: BackupReceipt, keep count: Int?) throws(BackupError) {
        self.directory = directory
        var finished: [String] = []
        var older: [BackupReceipt] = []
        var needed: Set<String> = []
        var foreign = 0
        for name in try BackupDirectory.names(in: directory.path) where name != "lost+found" {
            guard try directory.has(BackupDirectory.receiptName, in: name) else {
                // It may be on its way here, or have lost only its receipt.
                guard try directory.has(BackupDirectory.checksumsName, in: name) else { continue }
                needed.formUnion(try directory.listedFiles(of: name))
                self.remarks.append(
                    "\(directory.path)/\(name) has no receipt.json, so it is not a complete backup; its files "
                        + "are kept until you delete the directory"
                )
                continue
            }
            let receipt = try directory.receipt(of: name)
            finished.append(name)
            if !receipt.isOf(cluster: made.cluster, nodes: made.nodes) {
                foreign += 1
            } else if receipt.backup > made.backup {
                self.remarks.append(
                    "keeping backup \(name), whose timestamp is later than the new backup's; check the clocks")
            } else if name == receipt.backup, name != made.backup, Self.isKind(S_IFDIR, "\(directory.path)/\(name)") {
                // One that was renamed or linked was put aside by somebody.
                older.append(receipt)
            }
        }
        if let count {
            let spared: [BackupReceipt]
            (self.backups, spared) = Self.outdated(of: older + [made], keep: max(1, count))
            self.remarks += spared.map { receipt in
                "most keys have disappeared: backup \(receipt.backup) has \(countText(receipt.keys, "key")), but "
                    + "the new backup has \(made.keys). The older backup is kept despite --keep. To restore its keys, "
                    + "run: gyre restore \(directory.path)/\(receipt.backup)"
            }
            if foreign > 0 {
                self.remarks.append(
                    "keeping \(countText(foreign, "backup")) of other clusters; --keep applies "
                        + "only to this cluster's backups"
                )
            }
        }
        let outdated = Set(self.backups)
        let staying = finished.filter { !outdated.contains($0) }
        for backup in staying { needed.formUnion(try directory.listedFiles(of: backup)) }
        self.files = try BackupDirectory.names(in: directory.files).filter { name in
            BackupNames.partition(ofFile: name) != nil && !needed.contains(name)
                && Self.isKind(S_IFREG, directory.file(name))
        }
        if !self.files.isEmpty || !self.backups.isEmpty { try self.spareFiles(of: staying) }
    }

    /// Which of the backups, oldest first, go when `count` are kept, and which stay beyond that: one with more than twice the keys of every later
    /// one that stays. So the last backup before a flush outlasts any number of those after it, and at most 64 are spared.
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

    /// A list of files has no checksum of its own, so the indexes have the last word on what a backup needs.
    private mutating func spareFiles(of backups: [String]) throws(BackupError) {
        var heads: [String: PartitionIndex] = [:]
        var seen: Set<String> = []
        var unknown: Set<Int?> = []
        for backup in backups {
            let listed = try self.directory.listedFiles(of: backup)
            let indexes = listed.filter { $0.hasSuffix(".keys") }
            for name in indexes where seen.insert(name).inserted {
                heads[name] = try? self.directory.index(name, withObjects: false)
                // Any file of its partition may be what it names.
                if heads[name] == nil { unknown.insert(BackupNames.partition(ofFile: name)) }
            }
            let partitionCount = indexes.compactMap { heads[$0]?.partitionCount }.first ?? 0
            _ = try self.directory.indexes(of: backup, listed: listed, partitionCount: partitionCount)
        }
        let named = Set(heads.values.flatMap(\.files))
        self.files.removeAll { named.contains($0) || unknown.contains(BackupNames.partition(ofFile: $0)) }
    }

    /// Removes what was planned.
    func carryOut() throws(BackupError) {
        for backup in self.backups {
            let path = "\(self.directory.path)/\(backup)"
            // Without its receipt it is no backup any more, whatever comes in between.
            for name in [
                BackupDirectory.receiptName, BackupDirectory.checksumsName, BackupDirectory.bucketsName,
                BackupDirectory.usersName,
            ] {
                try Self.remove("\(path)/\(name)")
            }
            try BackupDirectory.sync(path)
            // What somebody else has put there stays, and the directory with it.
            guard rmdir(path) == 0 || errno == ENOTEMPTY else { throw BackupError("remove the directory", path) }
        }
        for name in self.files { try Self.remove(self.directory.file(name)) }
    }

    private static func remove(_ path: String) throws(BackupError) {
        guard unlink(path) == 0 || errno == ENOENT else { throw BackupError("remove", path) }
    }

    private static func isKind(_ kind: mode_t, _ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == kind
    }
}
