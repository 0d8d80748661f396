import Glibc
import GyreSystem

/// Why the audit log cannot be written or read, in words for a person.
package struct AuditError: Error, Hashable, CustomStringConvertible {
    /// The whole message.
    package let description: String

    init(_ description: String) { self.description = description }
    init(_ failure: FileError) { self.description = failure.description }
}

/// The file that lines go to, and those that it becomes: `PATH.1` is the one before it, and so on.
///
/// Every file ends with a whole line or is continued behind a cut one, so that the chain goes on after a crash, in the next file and in the next
/// process. Not `Sendable`: one owner at a time.
final class AuditFile {
    private let path: String
    private let bytesMax: Int
    private let filesMax: Int
    private var descriptor: Int32 = -1
    private var identity: (device: dev_t, inode: ino_t) = (0, 0)
    private var bytes = 0
    /// Above this size it is rotated.
    private var rotationBytes: Int
    /// The last whole line.
    private(set) var last = AuditLink.start

    init(path: String, bytesMax: Int, filesMax: Int) {
        self.path = path
        self.bytesMax = bytesMax
        self.rotationBytes = bytesMax
        self.filesMax = filesMax
    }

    deinit { self.close() }

    /// Gives the file back to whoever wants to move or remove it; the next line opens what is there then.
    func close() {
        if self.descriptor >= 0 { Self.unlockAndClose(self.descriptor) }
        self.descriptor = -1
    }

    /// A process that is being started has a copy of the descriptor for a moment, and with it the lock.
    private static func unlockAndClose(_ descriptor: Int32) {
        flock(descriptor, LOCK_UN)
        Glibc.close(descriptor)
    }

    /// Opens the file unless it is open and still has its name: lines to a file that was removed would be lost without a word.
    func prepare() throws(FileError) {
        if self.descriptor >= 0 {
            var status = stat()
            if stat(self.path, &status) == 0, (status.st_dev, status.st_ino) == self.identity {
                // Whoever rotates logs by copying them cuts this one off.
                self.bytes = Int(status.st_size)
                return
            }
            self.close()
        }
        try self.open()
    }

    /// Appends whole lines, of which `link` is the last. None of them is there when this throws.
    func append(_ lines: [UInt8], upTo link: AuditLink) throws(FileError) {
        if self.bytes > 0, self.bytes + lines.count > self.rotationBytes { try self.rotate() }
        do throws(FileError) { try FileBytes.write(lines, to: self.descriptor, path: self.path) } catch {
            // What cannot be taken back is found when the file is opened again.
            if ftruncate(self.descriptor, off_t(self.bytes)) != 0 { self.close() }
            throw error
        }
        self.bytes += lines.count
        self.last = link
    }

    /// Puts all lines on the disk.
    func sync() throws(FileError) {
        guard fsync(self.descriptor) == 0 else {
            let failure = FileError("sync", self.path)
            self.close()
            throw failure
        }
    }

    // MARK: - Files one after the other

    /// Sees that a directory that lets nobody rename a file is no reason to stop writing.
    private func rotate() throws(FileError) {
        // A later line that is on the disk must not follow one that is not.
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
            // Else the file itself could be gone after a power cut, with lines in it that were synced.
            try Directories.sync(Directories.parent(of: self.path))
        } catch {
            Self.unlockAndClose(descriptor)
            throw error
        }
        self.descriptor = descriptor
        self.rotationBytes = self.bytesMax
    }

    // MARK: - The chain

    /// Finds the line that the next one follows. This process knows it, unless it has just started or could not take back what it wrote.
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

    /// The last line that is whole, looked for in more and more of the file's end, and whether the file ends with the end of a line. Without
    /// one, the file is still ours if it is empty or has nothing but the beginning of a line, or the zeros that a power cut leaves of it.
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
