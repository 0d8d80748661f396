import Glibc
import GyreSystem

/// A failure to write or read the audit log, with a human-readable message.
package struct AuditError: Error, Hashable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
    init(_ failure: FileError) { self.description = failure.description }
}

/// The current log file and its rotated predecessors, of which `PATH.1` is the newest.
///
/// If a file ends with a truncated line, writing resumes on a new line after it. The hash chain therefore continues
/// across crashes, rotations and restarts. Not `Sendable`: it has one owner at a time.
final class AuditFile {
    private let path: String
    private let bytesMax: Int
    private let filesMax: Int
    private var descriptor: Int32 = -1
    private var identity: (device: dev_t, inode: ino_t) = (0, 0)
    private var bytes = 0
    /// The size above which the file is rotated.
    private var rotationBytes: Int
    /// The sequence number and hash of the last complete line.
    private(set) var last = AuditLink.start

    init(path: String, bytesMax: Int, filesMax: Int) {
        self.path = path
        self.bytesMax = bytesMax
        self.rotationBytes = bytesMax
        self.filesMax = filesMax
    }

    deinit { self.close() }

    /// Closes the file, so that another program can move or delete it. The next write opens the path again.
    func close() {
        if self.descriptor >= 0 { Self.unlockAndClose(self.descriptor) }
        self.descriptor = -1
    }

    /// Unlocks explicitly, because a child process that is being spawned briefly shares the descriptor and its lock.
    private static func unlockAndClose(_ descriptor: Int32) {
        flock(descriptor, LOCK_UN)
        Glibc.close(descriptor)
    }

    /// Opens the file, unless it is already open and the path still refers to it. Lines written to a deleted file would
    /// be lost silently.
    func prepare() throws(FileError) {
        if self.descriptor >= 0 {
            var status = stat()
            if stat(self.path, &status) == 0, (status.st_dev, status.st_ino) == self.identity {
                // An external log rotation may have copied and truncated the file.
                self.bytes = Int(status.st_size)
                return
            }
            self.close()
        }
        try self.open()
    }

    /// Appends complete lines. `link` identifies the last of them. If this throws, none of the lines was appended.
    func append(_ lines: [UInt8], upTo link: AuditLink) throws(FileError) {
        if self.bytes > 0, self.bytes + lines.count > self.rotationBytes { try self.rotate() }
        do throws(FileError) { try FileBytes.write(lines, to: self.descriptor, path: self.path) } catch {
            // If the partial write cannot be undone, close the file. Reopening it detects the leftover bytes.
            if ftruncate(self.descriptor, off_t(self.bytes)) != 0 { self.close() }
            throw error
        }
        self.bytes += lines.count
        self.last = link
    }

    /// Syncs the file to disk.
    func sync() throws(FileError) {
        guard fsync(self.descriptor) == 0 else {
            let failure = FileError("sync", self.path)
            self.close()
            throw failure
        }
    }

    // MARK: - Rotation

    /// Rotates the files. If the file cannot be renamed, writing continues in it.
    private func rotate() throws(FileError) {
        // Sync first, so that a line in the new file is never durable before an earlier line.
        try self.sync()
        for place in stride(from: self.filesMax - 2, to: 0, by: -1) {
            _ = rename("\(self.path).\(place)", "\(self.path).\(place + 1)")
        }
        let isMoved = self.filesMax > 1 ? rename(self.path, self.path + ".1") == 0 : unlink(self.path) == 0
        guard isMoved else {
            self.rotationBytes = self.bytes + self.bytesMax
            return
        }
        self.close()
        try self.open()
    }

    private func open() throws(FileError) {
        let descriptor = Glibc.open(self.path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK, 0o600)
        guard descriptor >= 0 else { throw FileError("open", self.path) }
        do throws(FileError) {
            var status = stat()
            guard fstat(descriptor, &status) == 0 else { throw FileError("open", self.path) }
            guard status.st_mode & S_IFMT == S_IFREG else {
                throw FileError("write", self.path, because: "an audit log must be a regular file")
            }
            guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
                throw FileError("write", self.path, because: "another process is using this file as its audit log")
            }
            self.identity = (status.st_dev, status.st_ino)
            self.bytes = Int(status.st_size)
            try self.continueChain(descriptor)
            // Sync the directory. Otherwise a power failure could lose the file, including its synced lines.
            try Directories.sync(Directories.parent(of: self.path))
        } catch {
            Self.unlockAndClose(descriptor)
            throw error
        }
        self.descriptor = descriptor
        self.rotationBytes = self.bytesMax
    }

    // MARK: - The chain

    /// Sets `last` to the last complete line on disk, which the next line must link to. This changes `last` only if the
    /// process has just started or has failed to undo a write.
    private func continueChain(_ descriptor: Int32) throws(FileError) {
        let found = try Self.lastLine(descriptor, bytes: self.bytes, self.path)
        if let link = found.link {
            if link.sequence > self.last.sequence { self.last = link }
        } else {
            guard found.isOurs else {
                throw FileError(
                    "write", self.path, because: "the file exists and is not an audit log; choose another path")
            }
            if self.last == .start { self.last = try self.lastOfFileBefore() }
        }
        guard !found.isEnded else { return }
        try FileBytes.write([UInt8(ascii: "\n")], to: descriptor, path: self.path)
        self.bytes += 1
    }

    private func lastOfFileBefore() throws(FileError) -> AuditLink {
        let descriptor = Glibc.open(self.path + ".1", O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return .start }
        defer { Glibc.close(descriptor) }
        let bytes = max(0, Int(lseek(descriptor, 0, SEEK_END)))
        return try Self.lastLine(descriptor, bytes: bytes, self.path).link ?? .start
    }

    /// Searches backward from the end of the file for the last complete line.
    ///
    /// `isEnded` is true if the file is empty or ends with a newline. `isOurs` is true if the file is an audit log. A
    /// file without a complete line qualifies if it is empty, contains only the start of a line, or contains the zeros
    /// that a power failure leaves.
    private static func lastLine(
        _ descriptor: Int32, bytes: Int, _ path: String
    ) throws(FileError) -> (link: AuditLink?, isEnded: Bool, isOurs: Bool) {
        var window = AuditLine.bytesMax * 2
        while true {
            let start = max(0, bytes - window)
            var tail = [UInt8](repeating: 0, count: bytes - start)
            var filled = 0
            while filled < tail.count {
                let count = tail.withUnsafeMutableBytes { buffer in
                    pread(
                        descriptor, buffer.baseAddress?.advanced(by: filled), buffer.count - filled,
                        off_t(start + filled))
                }
                guard count > 0 else {
                    if count < 0, errno == EINTR { continue }
                    throw FileError("read", path)
                }
                filled += count
            }
            let isEnded = tail.isEmpty || tail.last == UInt8(ascii: "\n")
            for line in tail.split(separator: UInt8(ascii: "\n")).reversed() {
                if let found = AuditLine.read(line) { return (found.link, isEnded, true) }
            }
            guard start > 0 else { return (nil, isEnded, AuditLine.isBeginning(tail)) }
            window *= 8
        }
    }
}
