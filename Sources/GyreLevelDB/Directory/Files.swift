import CLevelDBEnvironment
import Glibc
import GyreSystem

/// The file operations that this module needs, implemented without Foundation.
enum Files {
    /// The total size of the files in a directory. Unreadable files count as zero.
    static func bytes(inDirectory path: String) -> UInt64 {
        guard let directory = opendir(path) else { return 0 }
        defer { closedir(directory) }
        var sum: UInt64 = 0
        while let entry = readdir(directory) {
            var status = stat()
            let found = withUnsafePointer(to: &entry.pointee.d_name) { name in
                name.withMemoryRebound(to: CChar.self, capacity: 256) { fstatat(dirfd(directory), $0, &status, 0) }
            }
            guard found == 0, status.st_mode & S_IFMT == S_IFREG else { continue }
            // A sparse file occupies less disk space than its length.
            sum += min(UInt64(clamping: status.st_size), UInt64(clamping: status.st_blocks) * 512)
        }
        return sum
    }

    /// The names in a directory, or an empty array if it cannot be read.
    static func names(inDirectory path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            withUnsafePointer(to: &entry.pointee.d_name) { name in
                name.withMemoryRebound(to: CChar.self, capacity: 256) { names.append(String(cString: $0)) }
            }
        }
        return names
    }

    /// True when anything exists at `path`.
    static func exists(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0
    }

    /// True when `path` is a directory.
    static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// True when a directory holds LevelDB's tables or logs.
    static func containsTables(_ path: String) -> Bool {
        self.names(inDirectory: path).contains { $0.hasSuffix(".ldb") || $0.hasSuffix(".log") }
    }

    /// Durably creates a directory and any missing parents. By default, only the owner can access the directory itself.
    static func makeDirectory(_ path: String, mode: mode_t = 0o700) throws(FileError) {
        if self.isDirectory(path) { return }
        let parent = Directories.parent(of: path)
        // Another node may be creating the same directory concurrently.
        func make() -> Bool { mkdir(path, mode) == 0 || errno == EEXIST && self.isDirectory(path) }
        if !make() {
            guard errno == ENOENT, parent != path else { throw FileError("create", path) }
            try self.makeDirectory(parent, mode: 0o755)
            guard make() else { throw FileError("create", path) }
        }
        try Directories.sync(parent)
    }

    /// Restricts a directory to its owner. A process that uses the directory through its group cannot change the mode,
    /// which is an error only if all users have access.
    static func makePrivate(directory path: String) throws(FileError) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR, status.st_mode & 0o077 != 0 else { return }
        if chmod(path, 0o700) != 0, status.st_mode & 0o007 != 0 { throw FileError("set mode 0700 on", path) }
    }

    /// The available and total bytes of the file system that contains `path`.
    static func room(_ path: String) -> (free: UInt64, size: UInt64)? {
        var figures = statvfs()
        guard statvfs(path, &figures) == 0 else { return nil }
        let unit = UInt64(figures.f_frsize)
        return (UInt64(figures.f_bavail) &* unit, UInt64(figures.f_blocks) &* unit)
    }

    /// The size of a file, or nil if it does not exist.
    static func size(_ path: String) -> UInt64? {
        var status = stat()
        return stat(path, &status) == 0 ? UInt64(clamping: status.st_size) : nil
    }

    /// Whether `path` is on btrfs.
    static func isOnBtrfs(_ path: String) -> Bool { gyre_is_on_btrfs(path) }

    /// Asks the kernel to forget a file, or its first `bytes`, so that the next read comes from the disk.
    static func dropCache(of path: String, bytes: Int = 0) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        posix_fadvise(descriptor, 0, off_t(bytes), POSIX_FADV_DONTNEED)
        close(descriptor)
    }

    /// Reads up to `bytesMax` bytes of a file. Returns nil if the file does not exist.
    ///
    /// Unreadable sectors are filled with 0xFF, so that they fail a checksum like corrupt ones. Zeros would look like the
    /// unwritten end of a log.
    static func read(_ path: String, bytesMax: Int = .max) throws(FileError) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw FileError("open", path)
        }
        defer { close(descriptor) }
        let pageBytes = 4_096
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw FileError("read", path) }
        var bytes = [UInt8](repeating: 0xFF, count: min(Int(status.st_size), bytesMax))
        var offset = 0
        while offset < bytes.count {
            let count = bytes.withUnsafeMutableBytes { buffer in
                pread(descriptor, buffer.baseAddress?.advanced(by: offset), buffer.count - offset, off_t(offset))
            }
            if count == 0 { return Array(bytes[..<offset]) }
            if count > 0 {
                offset += count
            } else if errno == EIO {
                offset = (offset / pageBytes + 1) * pageBytes
            } else if errno != EINTR {
                throw FileError("read", path)
            }
        }
        return bytes
    }

    /// Names the calling thread for debuggers and `top -H`, in at most 15 bytes. Does nothing if /proc is missing.
    static func nameThread(_ name: String) {
        let descriptor = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        _ = name.withCString { Glibc.write(descriptor, $0, strlen($0)) }
        close(descriptor)
    }
}
