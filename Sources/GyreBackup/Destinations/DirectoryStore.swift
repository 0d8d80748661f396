import Glibc
import GyreSystem
import NIOCore

/// Keeps backups in a local directory.
struct DirectoryStore: BackupStore {
    private static let unfinishedSuffix = ".part"
    /// The maximum number of directories that are searched for moved backups.
    private static let searchedMax = 100_000

    let path: String
    let isLocal = true

    /// The directory does not need to exist yet.
    init(_ path: String) {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        self.path = path
    }

    /// The absolute path with symbolic links resolved. It is the same before and after the directory is created.
    var absolutePath: String {
        if let resolved = Self.resolved(self.path) { return resolved }
        guard let name = self.path.split(separator: "/").last else { return self.path }
        let parent = String(self.path.dropLast(name.count))
        guard let resolved = Self.resolved(parent.isEmpty ? "." : parent) else { return self.path }
        return resolved == "/" ? "/\(name)" : "\(resolved)/\(name)"
    }

    /// The enclosing directory and the name of the backup, if this directory is the folder of one backup.
    var enclosing: (store: DirectoryStore, backup: String)? {
        guard access("\(self.path)/\(BackupNames.receipt)", F_OK) == 0 else { return nil }
        // Try the path as typed first, because a symlinked backup may resolve to a place without a `files` folder.
        let places = [self.path, self.absolutePath].compactMap { path -> (store: DirectoryStore, backup: String)? in
            guard let name = path.split(separator: "/").last, name != ".", name != ".." else { return nil }
            let parent = String(path.dropLast(name.count))
            return (DirectoryStore(parent.isEmpty ? "." : parent), String(name))
        }
        return places.first { access("\($0.store.path)/\(BackupNames.files)", F_OK) == 0 } ?? places.first
    }

    /// The enclosing directory; nil for the root directory.
    var parent: DirectoryStore? {
        let path = BackupLocation.absolute(self.path)
        return path == "/" ? nil : DirectoryStore(Directories.parent(of: path))
    }

    func openForWriting() throws(BackupError) -> DirectoryLock? {
        let files = "\(self.path)/\(BackupNames.files)"
        try Self.createParents(of: self.path)
        try Self.create(self.path)
        try Self.create(files)
        let lock = try DirectoryLock(directory: self.path)
        for name in try Self.names(in: files) where BackupNames.isUnfinished(name) { unlink("\(files)/\(name)") }
        return lock
    }

    func checkExists() throws(BackupError) {
        guard access(self.path, F_OK) == 0 else { throw BackupError("open", self.path) }
    }

    func folders() throws(BackupError) -> [BackupFolder] {
        try Self.names(in: self.path).map { BackupFolder(name: $0) }
    }

    func nestedBackups() throws(BackupError) -> [BackupFolder] {
        var found: [BackupFolder] = []
        var pending = try Self.names(in: self.path)
        // Symbolic links are followed, so remember the directories that have been searched.
        var searched: Set<String> = [self.absolutePath]
        while let folder = pending.popLast() {
            let path = "\(self.path)/\(folder)"
            let name = folder.split(separator: "/").last ?? ""
            var status = stat()
            guard name != BackupNames.files, stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR,
                searched.insert(Self.resolved(path) ?? path).inserted
            else { continue }
            guard searched.count <= Self.searchedMax else {
                throw BackupError("\(self.path) has more than \(Self.searchedMax) directories that may contain backups")
            }
            let entries: [String]
            do { entries = try Self.names(in: path) } catch {
                // Other programs may keep private directories here, such as lost+found.
                guard BackupNames.isBackup(name) else { continue }
                throw error
            }
            if folder != name, entries.contains(BackupNames.receipt) || entries.contains(BackupNames.checksums) {
                found.append(BackupFolder(name: folder, files: Set(entries)))
            }
            pending += entries.map { "\(folder)/\($0)" }
        }
        return found
    }

    func files(in folder: String) throws(BackupError) -> [String: StoredFile] {
        var files: [String: StoredFile] = [:]
        for name in try Self.names(in: "\(self.path)/\(folder)") {
            var status = stat()
            guard stat("\(self.path)/\(folder)/\(name)", &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
                continue
            }
            files[name] = StoredFile(bytes: UInt64(clamping: status.st_size))
        }
        return files
    }

    func has(_ name: String, in folder: String) throws(BackupError) -> Bool {
        let path = "\(self.path)/\(folder)"
        if access("\(path)/\(name)", F_OK) == 0 { return true }
        // Treat a dangling symbolic link as an error, because it may point to a backup on an unmounted disk.
        guard errno == ENOTDIR || (errno == ENOENT && (!BackupNames.isBackup(folder) || access(path, F_OK) == 0)) else {
            throw BackupError("open", path)
        }
        return false
    }

    func isLink(_ entry: String) -> Bool {
        var status = stat()
        return lstat("\(self.path)/\(entry)", &status) == 0 && status.st_mode & S_IFMT == S_IFLNK
    }

    func read(_ file: String, range: Range<UInt64>?) throws(BackupError) -> ByteBuffer {
        let path = "\(self.path)/\(file)"
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw errno == ENOENT ? self.absence(of: file) : BackupError("open", path) }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw BackupError("read", path) }
        let size = UInt64(clamping: status.st_size)
        let range = range ?? 0..<size
        guard range.upperBound <= size else { throw self.truncation(of: file) }
        guard range.count <= Int(Int32.max) else { throw self.damage(of: file) }
        var buffer = ByteBuffer()
        while buffer.readableBytes < range.count {
            let wanted = range.count - buffer.readableBytes
            let offset = off_t(range.lowerBound) + off_t(buffer.readableBytes)
            let count = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: wanted) { bytes in
                max(0, pread(descriptor, bytes.baseAddress, wanted, offset))
            }
            guard count > 0 else { throw BackupError("cannot read \(path) completely", damagedFile: file) }
        }
        return buffer
    }

    func write(_ bytes: ByteBuffer, to file: String) throws(BackupError) -> FileTag? {
        let path = "\(self.path)/\(file)"
        try Self.create(Directories.parent(of: path))
        do throws(FileError) {
            let output = try AtomicFile(path, mode: 0o600, temporaryName: .suffix(Self.unfinishedSuffix))
            Ownership.inherit(path, descriptor: output.descriptor)
            try output.append(bytes.readableBytesView)
            try output.commit(directorySync: .ifSupported)
        } catch {
            throw BackupError(error)
        }
        return nil
    }

    func remove(_ file: String) throws(BackupError) {
        let path = "\(self.path)/\(file)"
        guard unlink(path) == 0 || errno == ENOENT else { throw BackupError("remove", path) }
    }

    func removeFolder(_ folder: String) throws(BackupError) {
        let path = "\(self.path)/\(folder)"
        try Self.sync(path)
        // If another program has put files there, they and the directory are kept.
        guard rmdir(path) == 0 || errno == ENOTEMPTY else { throw BackupError("remove the directory", path) }
    }

    /// Creates a directory unless it exists.
    private static func create(_ path: String, mode: mode_t = 0o700) throws(BackupError) {
        if mkdir(path, mode) == 0 {
            Ownership.inherit(directory: path)
            try Self.sync(path + "/..")
        } else if errno != EEXIST {
            throw BackupError("create the directory", path)
        }
    }

    private static func createParents(of path: String) throws(BackupError) {
        let parent = DirectoryStore(Directories.parent(of: path)).path
        guard parent != path, access(parent, F_OK) != 0, errno == ENOENT else { return }
        try Self.createParents(of: parent)
        try Self.create(parent, mode: 0o755)
    }

    private static func sync(_ path: String) throws(BackupError) {
        do { try Directories.syncIfSupported(path) } catch { throw BackupError(error) }
    }

    private static func resolved(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// The names in a directory, sorted.
    private static func names(in path: String) throws(BackupError) -> [String] {
        guard let directory = opendir(path) else { throw BackupError("open", path) }
        defer { closedir(directory) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(directory) else {
                guard errno == 0 else { throw BackupError("read", path) }
                return names.sorted()
            }
            let name = withUnsafePointer(to: &entry.pointee.d_name) { name in
                name.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
    }
}

/// The lock that a process holds while it writes a backup to a directory.
final class DirectoryLock: Sendable {
    private let descriptor: Int32

    init(directory: String) throws(BackupError) {
        let path = directory + "/lock"
        var descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        if descriptor >= 0 {
            Ownership.inherit(path, descriptor: descriptor)
        } else if errno == EEXIST {
            descriptor = open(path, O_RDWR | O_CLOEXEC)
        }
        guard descriptor >= 0 else { throw BackupError("open", path) }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw BackupError("another backup is being written to \(directory); try again when it has finished")
        }
        self.descriptor = descriptor
    }

    deinit { close(self.descriptor) }
}
