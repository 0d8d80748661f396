import GyreBase
import GyreS3
import NIOCore

/// The storage behind a destination: a local directory or a prefix in an S3 bucket.
///
/// A file is named `FOLDER/NAME`. All calls block, and are safe from any thread.
protocol BackupStore: Sendable {
    /// The path or URL, for messages.
    var path: String { get }
    /// Whether reading is cheap enough for a backup to verify its files by reading them back.
    var isLocal: Bool { get }

    /// Prepares the store for a backup. If a lock is returned, it excludes other writers until it is released.
    func openForWriting() throws(BackupError) -> DirectoryLock?

    /// Fails if the directory or the prefix does not exist.
    func checkExists() throws(BackupError)

    /// The folders, sorted by name. They may include entries that are not folders.
    func folders() throws(BackupError) -> [BackupFolder]

    /// The folders below the top level that have a receipt or a list of checksums. Their names are relative paths.
    func nestedBackups() throws(BackupError) -> [BackupFolder]

    /// The files in a folder, by name.
    func files(in folder: String) throws(BackupError) -> [String: StoredFile]

    /// Whether a folder has a file. Fails if that cannot be determined.
    func has(_ name: String, in folder: String) throws(BackupError) -> Bool

    /// Whether a file or folder is a symbolic link.
    func isLink(_ entry: String) -> Bool

    /// Reads exactly `range` of a file, or the whole file.
    func read(_ file: String, range: Range<UInt64>?) throws(BackupError) -> ByteBuffer

    /// Creates or replaces a file, atomically and durably. Returns the file's tag, if the store has tags.
    @discardableResult
    func write(_ bytes: ByteBuffer, to file: String) throws(BackupError) -> FileTag?

    /// Removes a file if it exists.
    func remove(_ file: String) throws(BackupError)

    /// Makes the removal of a folder's files durable, and removes the folder if it is empty.
    func removeFolder(_ folder: String) throws(BackupError)

    /// Until when the store refuses to delete a file; nil if the file has no object lock.
    func objectLock(of file: String) throws(BackupError) -> S3Retention?

    /// Sets the object lock of a file, in a store that has object locks.
    func setObjectLock(_ lock: S3Retention, of file: String) throws(BackupError)
}

/// A value that changes when a file's contents are replaced: the XXH3 of an S3 object's ETag. Never 0.
struct FileTag: Hashable, Sendable {
    let rawValue: UInt64

    init?(rawValue: UInt64) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }

    init?(entityTag: String?) {
        guard let entityTag else { return nil }
        self.init(rawValue: StableHash.xxh3(entityTag))
    }
}

/// A file in the listing of a folder.
struct StoredFile {
    let bytes: UInt64
    var tag: FileTag?
    /// Whether the file is in a storage class from which it cannot be read directly.
    var isArchived = false
}

/// An entry of a store that may be the folder of a backup.
struct BackupFolder {
    let name: String
    /// The names of the folder's files, if the store's listing included them.
    var files: Set<String>?
}

extension BackupStore {
    func objectLock(of file: String) -> S3Retention? { nil }

    func setObjectLock(_ lock: S3Retention, of file: String) throws(BackupError) {
        throw BackupError("\(self.path) does not support object locks")
    }

    /// Whether a listed folder has a file. Fails if that cannot be determined.
    func has(_ name: String, inListed folder: BackupFolder) throws(BackupError) -> Bool {
        if let files = folder.files { return files.contains(name) }
        return try self.has(name, in: folder.name)
    }

    /// The error for a file whose contents do not match their checksum.
    func damage(of file: String) -> BackupError { BackupError("\(self.path)/\(file) is damaged", damagedFile: file) }

    /// The error for a file that is too short.
    func truncation(of file: String) -> BackupError {
        BackupError("\(self.path)/\(file) is truncated", damagedFile: file)
    }

    /// The error for a file that does not exist.
    func absence(of file: String) -> BackupError { BackupError("\(self.path)/\(file) is missing", damagedFile: file) }
}
