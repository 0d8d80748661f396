import GyreBase
import GyreCausality
import GyreReports
import NIOCore

/// Verifies backups. Backups share files, so the verifier remembers the files that it has verified and skips them
/// later.
package struct BackupVerifier {
    /// The data files whose hashes have been verified.
    private var hashed: Set<String> = []
    /// The shared data files whose records have been verified. Once is enough, because a later backup uses only a
    /// subset of the records that an earlier backup used in the same file.
    private var checked: Set<String> = []
    /// The number of keys in each verified index file of formats 1 to 6, by file name.
    private var separateKeys: [String: UInt64] = [:]

    package init() {}

    /// Checks everything that a restore reads, and the hash of every file.
    package mutating func verify(_ backup: StoredBackup) throws(BackupError) {
        let destination = backup.destination
        let present = try destination.dataFiles()
        _ = try backup.users()
        if let manifest = backup.layout.manifest {
            let checksums = "\(backup.name)/\(BackupNames.checksums)"
            guard try destination.store.read(checksums, range: nil) == manifest.checksums else {
                throw destination.store.damage(of: checksums)
            }
            for file in manifest.distinctFiles {
                try destination.checkSize(of: file, in: present)
                try self.checkHash(of: file, in: destination)
            }
        }
        try self.checkKeys(of: backup, hashingSeparateFilesOf: present)
    }

    /// Checks the indexes and the records, which are the only parts of the data files that a restore reads.
    static func checkKeys(of backup: StoredBackup) throws(BackupError) {
        var verifier = BackupVerifier()
        try verifier.checkKeys(of: backup, hashingSeparateFilesOf: nil)
    }

    private mutating func checkKeys(of backup: StoredBackup, hashingSeparateFilesOf present: [String: StoredFile]?)
        throws(BackupError)
    {
        let began = backup.began
        var keys: UInt64 = 0
        switch backup.layout {
        case .shared(let manifest):
            let skipped = Set(manifest.files.filter { self.checked.contains($0.value.name) }.keys)
            var scan = RecordScan(IndexReader(backup.destination, backup.layout)) { _, object in
                object.place.map { !skipped.contains($0.file) } ?? false
            }
            while let partition = try scan.next() { keys += try Self.check(partition, at: began) }
            self.checked.formUnion(manifest.files.values.map(\.name))
        case .separate(let names):
            let partitions = names.indices.filter { self.separateKeys[names[$0]] == nil }
            var scan = RecordScan(IndexReader(backup.destination, backup.layout, partitions: partitions)) { _, _ in true
            }
            for number in partitions {
                guard let partition = try scan.next() else { break }
                // The records are checked as well as the file hashes, because early versions copied records between
                // files without verifying them.
                for file in partition.index.files.values {
                    guard let bytes = present?[file.name]?.bytes else { continue }
                    try self.checkHash(of: Manifest.File(name: file.name, bytes: bytes), in: backup.destination)
                }
                self.separateKeys[names[number]] = try Self.check(partition, at: began)
            }
            for name in names { keys += self.separateKeys[name, default: 0] }
        }
        guard keys == backup.receipt.keys else {
            throw BackupError(
                "\(backup.destination.path)/\(backup.name) is damaged: it contains \(countText(keys, "key")), but its "
                    + "receipt lists \(backup.receipt.keys)")
        }
    }

    /// Reads the selected records, and returns the number of keys in the partition.
    private static func check(_ partition: SelectedRecords, at time: WallTime) throws(BackupError) -> UInt64 {
        for batch in partition.batches() { _ = try partition.records(of: batch) }
        return partition.index.keyCount(at: time)
    }

    private mutating func checkHash(of file: Manifest.File, in destination: BackupDestination) throws(BackupError) {
        guard !self.hashed.contains(file.name) else { return }
        try destination.checkHash(of: file)
        self.hashed.insert(file.name)
    }
}
