import GyreS3
import NIOCore

/// Keeps backups under a prefix in an S3 bucket.
struct S3Store: BackupStore {
    private static let slash = UInt8(ascii: "/")

    let isLocal = false
    private let client: S3Client
    private let bucket: String
    /// The prefix of all object keys. It is empty or ends with a slash.
    private let prefix: String

    /// Creates a store. `prefix` must have no slash at either end.
    init(_ client: S3Client, bucket: String, prefix: String) {
        self.client = client
        self.bucket = bucket
        self.prefix = prefix.isEmpty ? "" : prefix + "/"
    }

    var path: String { String("s3://\(self.bucket)/\(self.prefix)".dropLast()) }

    /// The enclosing prefix and the name of the backup, if this prefix is the folder of one backup.
    func enclosing() throws(BackupError) -> (store: S3Store, backup: String)? {
        guard let name = self.prefix.split(separator: "/").last, let parent = self.parent else { return nil }
        // Use a listing, because its reply says why a request was refused and a reply to HEAD does not.
        return try parent.files(in: String(name))[BackupNames.receipt] == nil ? nil : (parent, String(name))
    }

    /// The store of the enclosing prefix; nil at the top of the bucket.
    var parent: S3Store? {
        guard let name = self.prefix.split(separator: "/").last else { return nil }
        let prefix = String(self.prefix.dropLast(name.count + 1).dropLast())
        return S3Store(self.client, bucket: self.bucket, prefix: prefix)
    }

    /// Takes no lock, because the lease that `BackupRun` holds on the destination excludes other writers.
    func openForWriting() -> DirectoryLock? { nil }

    /// S3 has no directories, so a prefix exists only if some object's key starts with it.
    func checkExists() throws(BackupError) {
        guard try self.list(self.prefix, delimiter: nil).isEmpty, !self.prefix.isEmpty else { return }
        throw BackupError("cannot open \(self.path): no object has this prefix")
    }

    func folders() throws(BackupError) -> [BackupFolder] {
        try self.allFolders().filter { !$0.name.utf8.contains(Self.slash) }
    }

    func nestedBackups() throws(BackupError) -> [BackupFolder] {
        try self.allFolders().filter { folder in
            folder.name.utf8.contains(Self.slash)
                && folder.files?.isDisjoint(with: [BackupNames.receipt, BackupNames.checksums]) == false
        }
    }

    /// Derives the folders from one listing of all objects, which takes fewer requests than listing each folder.
    private func allFolders() throws(BackupError) -> [BackupFolder] {
        var files: [String: Set<String>] = [:]
        for object in try self.list(self.prefix, delimiter: nil) {
            let path = object.key.utf8.dropFirst(self.prefix.utf8.count)
            guard let slash = path.lastIndex(of: Self.slash), slash > path.startIndex else { continue }
            let folder = String(decoding: path[..<slash], as: UTF8.self)
            files[folder, default: []].insert(String(decoding: path[slash...].dropFirst(), as: UTF8.self))
        }
        return files.map { BackupFolder(name: $0.key, files: $0.value) }.sorted { $0.name < $1.name }
    }

    func files(in folder: String) throws(BackupError) -> [String: StoredFile] {
        let prefix = "\(self.prefix)\(folder)/"
        var files: [String: StoredFile] = [:]
        for object in try self.list(prefix, delimiter: "/") where object.key != prefix {
            let name = String(decoding: object.key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
            files[name] = StoredFile(
                bytes: object.size, tag: FileTag(entityTag: object.entityTag), isArchived: object.isArchived)
        }
        return files
    }

    func has(_ name: String, in folder: String) throws(BackupError) -> Bool {
        do { return try self.client.size(of: "\(self.prefix)\(folder)/\(name)") != nil } catch {
            throw BackupError(error)
        }
    }

    func isLink(_ entry: String) -> Bool { false }

    func read(_ file: String, range: Range<UInt64>?) throws(BackupError) -> ByteBuffer {
        if range?.isEmpty ?? false { return ByteBuffer() }
        let bytes: ByteBuffer
        do { bytes = try self.client.get(self.prefix + file, range: range) } catch {
            throw error.kind == .notFound ? self.absence(of: file) : BackupError(error)
        }
        if let range, bytes.readableBytes != range.count { throw self.truncation(of: file) }
        return bytes
    }

    func write(_ bytes: ByteBuffer, to file: String) throws(BackupError) -> FileTag? {
        do { return FileTag(entityTag: try self.client.put(self.prefix + file, bytes)) } catch {
            throw BackupError(error)
        }
    }

    func remove(_ file: String) throws(BackupError) {
        do { try self.client.delete(self.prefix + file) } catch { throw BackupError(error) }
    }

    /// Does nothing, because a folder exists only as the prefix of its objects.
    func removeFolder(_ folder: String) {}

    func objectLock(of file: String) throws(BackupError) -> S3Retention? {
        do { return try self.client.retention(of: self.prefix + file) } catch { throw BackupError(error) }
    }

    func setObjectLock(_ lock: S3Retention, of file: String) throws(BackupError) {
        do { try self.client.setRetention(lock, of: self.prefix + file) } catch { throw BackupError(error) }
    }

    private func list(_ prefix: String, delimiter: String?) throws(BackupError) -> [S3Object] {
        do { return try self.client.list(prefix: prefix, delimiter: delimiter).objects } catch {
            throw BackupError(error)
        }
    }
}
