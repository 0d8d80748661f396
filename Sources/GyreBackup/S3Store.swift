import GyreS3
import NIOCore

/// Keeps backups under a prefix in an S3 bucket.
struct S3Store: BackupStore {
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
        guard let name = self.prefix.split(separator: "/").last else { return nil }
        let prefix = String(self.prefix.dropLast(name.count + 1).dropLast())
        let parent = S3Store(self.client, bucket: self.bucket, prefix: prefix)
        // Use a listing, because its reply says why a request was refused and a reply to HEAD does not.
        return try parent.files(in: String(name))[BackupNames.receipt] == nil ? nil : (parent, String(name))
    }

    /// Takes no lock, because the lease that `BackupRun` holds on the destination excludes other writers.
    func openForWriting() -> DirectoryLock? { nil }

    /// S3 has no directories, so a prefix exists only if some object's key starts with it.
    func checkExists() throws(BackupError) {
        guard try self.list(self.prefix, delimiter: nil).isEmpty, !self.prefix.isEmpty else { return }
        throw BackupError("cannot open \(self.path): no object has this prefix")
    }

    /// Derives the folders from one listing of all objects, which takes fewer requests than listing each folder.
    func folders() throws(BackupError) -> [BackupFolder] {
        var files: [String: Set<String>] = [:]
        for object in try self.list(self.prefix, delimiter: nil) {
            let parts = object.key.utf8.dropFirst(self.prefix.utf8.count).split(
                separator: UInt8(ascii: "/"), omittingEmptySubsequences: false
            ).map { String(decoding: $0, as: UTF8.self) }
            if parts.count == 2, !parts[0].isEmpty { files[parts[0], default: []].insert(parts[1]) }
        }
        return files.map { BackupFolder(name: $0.key, files: $0.value) }.sorted { $0.name < $1.name }
    }

    func files(in folder: String) throws(BackupError) -> [String: StoredFile] {
        let prefix = "\(self.prefix)\(folder)/"
        var files: [String: StoredFile] = [:]
        for object in try self.list(prefix, delimiter: "/") where object.key != prefix {
            let name = String(decoding: object.key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
            files[name] = StoredFile(bytes: object.size, tag: FileTag(entityTag: object.entityTag))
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

    private func list(_ prefix: String, delimiter: String?) throws(BackupError) -> [S3Object] {
        do { return try self.client.list(prefix: prefix, delimiter: delimiter).objects } catch {
            throw BackupError(error)
        }
    }
}
