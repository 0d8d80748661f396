import GyreBase
import NIOCore

/// The place where backups are kept.
///
/// Each backup has a folder with its receipt, its manifest, the bucket properties, the users, and the checksums of the data files that it
/// needs. The data files are in the folder `files`, and backups share them.
package struct BackupDestination: Sendable {
    /// The number of bytes read at a time when hashing a file.
    private static let hashStepBytes: UInt64 = 48 << 20

    let store: any BackupStore

    init(_ store: any BackupStore) { self.store = store }

    /// The path or URL.
    package var path: String { self.store.path }

    /// Fails if the directory or the prefix does not exist.
    package func checkExists() throws(BackupError) { try self.store.checkExists() }

    // MARK: - Finished backups

    /// The names of the finished backups, oldest first. Unreadable backups are included, so that an older backup is not
    /// mistaken for the newest.
    package func backups() throws(BackupError) -> [String] {
        try self.store.folders().filter { folder in
            !folder.name.hasPrefix(".")
                && (try? self.store.has(BackupNames.receipt, inListed: folder)) ?? BackupNames.isBackup(folder.name)
        }.map(\.name)
    }

    /// The receipt of a backup.
    package func receipt(of backup: String) throws(BackupError) -> BackupReceipt {
        let file = "\(backup)/\(BackupNames.receipt)"
        guard let receipt = BackupReceipt(try self.store.read(file, range: nil)) else {
            throw BackupError("\(self.path)/\(file) is not a valid backup receipt")
        }
        guard receipt.format <= BackupReceipt.formatVersion else {
            throw BackupError("\(self.path)/\(file) was written by a newer version of Gyre")
        }
        guard receipt.format > 0, receipt.backup == BackupNames.backup(at: receipt.beganMilliseconds) else {
            throw self.store.damage(of: file)
        }
        return receipt
    }

    /// The newest backup whose receipt can be read and satisfies `isWanted`. Renamed backups are considered last.
    func newest(where isWanted: (BackupReceipt) -> Bool) throws(BackupError) -> (name: String, receipt: BackupReceipt)?
    {
        let all = try self.backups().reversed()
        for name in all.filter({ BackupNames.isBackup($0) }) + all.filter({ !BackupNames.isBackup($0) }) {
            do throws(BackupError) {
                let receipt = try self.receipt(of: name)
                if isWanted(receipt) { return (name, receipt) }
            } catch {
                guard !error.isStoreFailure || error.isArchived else { throw error }
            }
        }
        return nil
    }

    /// Returns `name` if that backup exists, or the last name if `name` is nil.
    package func chosen(_ name: String?) throws(BackupError) -> String {
        if let name, BackupNames.isBackup(name), (try? self.store.has(BackupNames.receipt, in: name)) ?? false {
            return name
        }
        let all = try self.backups()
        guard let newest = all.last(where: { BackupNames.isBackup($0) }) ?? all.last else {
            throw BackupError("\(self.path) contains no completed backup")
        }
        guard let name else { return newest }
        guard all.contains(name) else {
            throw BackupError(
                "\(self.path) contains no backup named \(name); available backups: \(all.joined(separator: ", "))")
        }
        return name
    }

    /// The manifest of a backup in format 7.
    func manifest(of backup: String, _ receipt: BackupReceipt) throws(BackupError) -> Manifest {
        let file = "\(backup)/\(BackupNames.manifest)"
        let bytes = try self.store.read(file, range: nil)
        guard FileHash.text(of: bytes) == receipt.manifestHash, let manifest = try? Manifest(decoding: bytes) else {
            throw self.store.damage(of: file)
        }
        return manifest
    }

    /// The names of the data files that are listed in a backup's checksum file.
    func listedFiles(of backup: String) throws(BackupError) -> [String] {
        let text = String(buffer: try self.store.read("\(backup)/\(BackupNames.checksums)", range: nil))
        return text.split(separator: "\n").map { String($0.split(separator: "/").last ?? "") }
    }

    /// Reads and decodes a file in a backup's folder. `hash` comes from the receipt, and is nil if an older version
    /// wrote the receipt.
    func part<Content>(
        _ name: String, of backup: String, hash: String?, decode: (inout ByteReader) throws -> Content
    ) throws(BackupError) -> Content {
        let file = "\(backup)/\(name)"
        let bytes = try self.store.read(file, range: nil)
        let found = FileHash.text(of: bytes)
        var reader = ByteReader(bytes)
        guard hash ?? found == found, let content = try? decode(&reader), reader.readableBytes == 0 else {
            throw self.store.damage(of: file)
        }
        return content
    }

    // MARK: - Data files

    /// All files in the folder of data files, by name.
    func dataFiles() throws(BackupError) -> [String: StoredFile] { try self.store.files(in: BackupNames.files) }

    /// Checks that a data file is unchanged and readable, and returns its current `FileTag`. The file is read and hashed unless its
    /// tag still equals `tag`.
    func check(_ file: Manifest.File, tag: FileTag?, in present: [String: StoredFile]) throws(BackupError) -> FileTag? {
        try self.checkSize(of: file, in: present)
        guard present[file.name]?.isArchived != true else {
            let path = BackupNames.path(ofDataFile: file.name)
            throw BackupError("\(self.path)/\(path) is in an archive storage class", archivedFile: path)
        }
        let found = present[file.name]?.tag
        if found == nil || found != tag { try self.checkHash(of: file) }
        return found
    }

    /// Checks that a data file is in `present`, which is the result of `dataFiles`, with the expected size.
    func checkSize(of file: Manifest.File, in present: [String: StoredFile]) throws(BackupError) {
        let path = BackupNames.path(ofDataFile: file.name)
        guard let bytes = present[file.name]?.bytes else { throw self.store.absence(of: path) }
        guard bytes >= file.bytes else { throw self.store.truncation(of: path) }
        guard bytes == file.bytes else { throw self.store.damage(of: path) }
    }

    /// Reads a data file and compares it with the hash in its name.
    func checkHash(of file: Manifest.File) throws(BackupError) {
        let path = BackupNames.path(ofDataFile: file.name)
        let hash = FileHash()
        for offset in stride(from: 0, to: file.bytes, by: Int(Self.hashStepBytes)) {
            let piece = try self.store.read(path, range: offset..<min(file.bytes, offset + Self.hashStepBytes))
            piece.withUnsafeReadableBytes { hash.add($0) }
        }
        guard BackupNames.hash(ofDataFile: file.name) == hash.text else { throw self.store.damage(of: path) }
    }

    // MARK: - Formats 1 to 6

    /// Reads and checks an index that has its own file.
    func separateIndex(_ name: String, withObjects: Bool = true) throws(BackupError) -> PartitionIndex {
        let path = BackupNames.path(ofDataFile: name)
        let bytes = try self.store.read(path, range: nil)
        guard BackupNames.hash(ofDataFile: name) == FileHash.text(of: bytes) else { throw self.store.damage(of: path) }
        guard let index = try? PartitionIndex(decodingSeparate: bytes, withObjects: withObjects) else {
            throw BackupError("\(self.path)/\(path) is not a backup index, or was written by a newer version of Gyre")
        }
        return index
    }

    /// Returns the index files among the `listed` files of a backup, in partition order. Throws unless there is exactly
    /// one per partition.
    func separateIndexes(of backup: String, listed: [String], partitionCount: Int) throws(BackupError) -> [String] {
        let indexes = listed.filter { $0.hasSuffix(DataFileKind.keys.suffix) }.sorted()
        guard partitionCount > 0, indexes.count == partitionCount,
            indexes.enumerated().allSatisfy({ BackupNames.partition(ofFile: $0.element) == $0.offset })
        else {
            throw BackupError(
                "\(self.path)/\(backup)/\(BackupNames.checksums) is damaged: it does not list every partition")
        }
        return indexes
    }
}

extension FileHash {
    /// The hash of a whole file.
    static func text(of bytes: ByteBuffer) -> String {
        let hash = FileHash()
        bytes.withUnsafeReadableBytes { hash.add($0) }
        return hash.text
    }
}
