#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// A file that appears under its name complete or not at all, even after a crash or a power failure.
///
/// The bytes go to a temporary file in the same directory. `commit` syncs that file, renames it, and syncs the directory. A file that is
/// released without a commit is removed, so a failed write leaves the previous file as it was and occupies no space.
///
/// All calls block. The type is not `Sendable`: a file has one owner.
public final class AtomicFile {
    /// How the temporary file is named.
    public enum TemporaryName {
        /// The path with this suffix. The next attempt replaces a file that a crash has left. The caller must exclude other writers.
        case suffix(String)
        /// `PATH.NUMBER.part` with a random number, for directories in which other programs write as well.
        case random
    }

    /// How `commit` makes the new name durable.
    public enum DirectorySync {
        /// With `Directories.sync`.
        case required
        /// With `Directories.syncIfSupported`.
        case ifSupported
        /// No sync. The caller commits many files and then syncs their directory once.
        case deferred
    }

    /// The temporary file, open for reading and writing. It stays open after the commit, until this object is released.
    public let descriptor: Int32
    private let path: String
    private let temporaryPath: String
    /// The inode of the temporary file, which shows whether another file has since taken its name.
    private let inode: ino_t
    private var isPending = true
    private var pace = SyncPace()

    /// Creates the temporary file for `path`. It has the permissions `mode`, less the umask, from the moment it exists.
    public init(_ path: String, mode: UInt32, temporaryName: TemporaryName = .suffix(".new")) throws(FileError) {
        let temporaryPath: String
        switch temporaryName {
        case .suffix(let suffix):
            temporaryPath = path + suffix
            // A leftover is not reused: it may have other permissions, be open in another process, or be a symbolic link.
            unlink(temporaryPath)
        case .random:
            temporaryPath = "\(path).\(UInt32.random(in: 0 ... .max)).part"
        }
        let descriptor = open(temporaryPath, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode_t(mode))
        // The error names the temporary file only if the problem is that this name already exists.
        guard descriptor >= 0 else { throw FileError("create", errno == EEXIST ? temporaryPath : path) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            let error = FileError("create", path)
            close(descriptor)
            unlink(temporaryPath)
            throw error
        }
        self.descriptor = descriptor
        self.path = path
        self.temporaryPath = temporaryPath
        self.inode = status.st_ino
    }

    deinit {
        self.discard()
        close(self.descriptor)
    }

    /// Creates or replaces the file `path` in one call.
    public static func write(
        _ bytes: [UInt8], to path: String, mode: UInt32, temporaryName: TemporaryName = .suffix(".new"),
        directorySync: DirectorySync = .required
    ) throws(FileError) {
        let file = try AtomicFile(path, mode: mode, temporaryName: temporaryName)
        try file.append(bytes)
        try file.commit(directorySync: directorySync)
    }

    /// Replaces the contents of an existing file, and keeps its permissions.
    public static func replace(_ path: String, with bytes: [UInt8]) throws(FileError) {
        var status = stat()
        guard stat(path, &status) == 0 else { throw FileError("write", path) }
        let file = try AtomicFile(path, mode: 0o600, temporaryName: .random)
        // Ignore a failure, because some file systems have no permissions.
        _ = fchmod(file.descriptor, status.st_mode & 0o777)
        try file.append(bytes)
        try file.commit(directorySync: .ifSupported)
    }

    /// Appends all of `bytes`. After a failure the file is discarded, because a part of the bytes may be missing.
    public func append(_ bytes: some Collection<UInt8>) throws(FileError) {
        try self.checkPending()
        var rest = bytes[...]
        do throws(FileError) {
            while !rest.isEmpty {
                let step = rest.prefix(self.pace.roomBytes)
                try FileBytes.write(step, to: self.descriptor, path: self.path)
                try self.pace.noteWritten(step.count, to: self.descriptor, path: self.path)
                rest = rest[step.endIndex...]
            }
        } catch {
            self.discard()
            throw error
        }
    }

    /// Gives the file its name. A failure discards the file, except that the file keeps its name if only the directory cannot be synced.
    ///
    /// - Parameters:
    ///   - finalPath: another name in the same directory, for a file whose name depends on its contents.
    ///   - overwrite: whether to replace an existing file. Otherwise the commit fails with `EEXIST`.
    ///   - directorySync: how to make the new name durable.
    public func commit(
        as finalPath: String? = nil, overwrite: Bool = true, directorySync: DirectorySync = .required
    ) throws(FileError) {
        let path = finalPath ?? self.path
        try self.checkPending()
        try self.syncAndRename(to: path, overwrite: overwrite)
        switch directorySync {
        case .required: try Directories.sync(Directories.parent(of: path))
        case .ifSupported: try Directories.syncIfSupported(Directories.parent(of: path))
        case .deferred: break
        }
    }

    /// Removes the temporary file. It has no effect after a commit.
    public func discard() {
        if self.isPending, self.ownsTemporaryPath { unlink(self.temporaryPath) }
        self.isPending = false
    }

    private var ownsTemporaryPath: Bool {
        var status = stat()
        return lstat(self.temporaryPath, &status) == 0 && status.st_ino == self.inode
    }

    private func checkPending() throws(FileError) {
        guard self.isPending else {
            throw FileError("write", self.path, because: "the file was already committed or discarded")
        }
    }

    private func syncAndRename(to path: String, overwrite: Bool) throws(FileError) {
        // A failed fsync is never repeated: a second one may report success for pages that were dropped.
        defer { self.discard() }
        guard fsync(self.descriptor) == 0 else { throw FileError("sync", path) }
        guard self.ownsTemporaryPath else {
            throw FileError(
                "create", path, because: "\(self.temporaryPath) was removed or replaced while it was being written")
        }
        if !overwrite {
            // Unlike rename, link fails if the name exists. `discard` then removes the temporary name.
            if link(self.temporaryPath, path) == 0 { return }
            // Not every file system has hard links, so fall back to `rename` if the name is free.
            var status = stat()
            guard errno != EEXIST, lstat(path, &status) != 0 else { throw FileError("create", path, code: EEXIST) }
        }
        guard rename(self.temporaryPath, path) == 0 else { throw FileError("create", path) }
        self.isPending = false
    }
}
