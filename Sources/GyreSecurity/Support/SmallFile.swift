import Glibc
import GyreSystem

/// A system call that failed: which, on what, and why.
struct FileFailure: Error, CustomStringConvertible {
    let call: String
    let path: String
    let code: Int32
    /// In the system's words, or in ours.
    let reason: String

    /// The last call's error; read at once after it.
    init(_ call: String, _ path: String) {
        self.code = errno
        self.reason = String(cString: strerror(self.code))
        self.call = call
        self.path = path
    }

    /// What the system would allow.
    init(_ call: String, _ path: String, because reason: String) {
        self.code = EINVAL
        self.reason = reason
        self.call = call
        self.path = path
    }
    var description: String { "cannot \(self.call) \(self.path): \(self.reason)" }
}

/// What a file was when its bytes were read.
struct SmallFile {
    /// The bytes, one more than were asked for at most.
    let bytes: [UInt8]
    /// Owner, group and mode.
    let status: stat

    /// Reads a file through symbolic links, `bytesMax + 1` bytes at most, so that a longer one can be told from one that just fits.
    /// What is no regular file has no bytes: a pipe would wait for ever.
    static func read(_ path: String, bytesMax: Int) throws(FileFailure) -> SmallFile {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw FileFailure("open", path) }
        defer { close(descriptor) }
        // Of what is read, not of what has its name by then.
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw FileFailure("read", path) }
        guard status.st_mode & S_IFMT == S_IFREG else { return SmallFile(bytes: [], status: status) }
        guard let bytes = FileBytes.read(descriptor, bytesMax: bytesMax) else { throw FileFailure("read", path) }
        return SmallFile(bytes: bytes, status: status)
    }

    /// True when anything has this name, a link to nowhere included.
    static func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }

    /// Writes a file whole or not at all, also when the power fails.
    static func write(_ bytes: [UInt8], to path: String, mode: mode_t) throws(FileFailure) {
        let temporary = path + ".new"
        // One that somebody else has made could be open for reading.
        unlink(temporary)
        let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw FileFailure("write", temporary) }
        defer { close(descriptor) }
        do throws(FileFailure) {
            try self.writeAll(bytes[...], to: descriptor, temporary)
            guard fsync(descriptor) == 0 else { throw FileFailure("sync", temporary) }
            guard rename(temporary, path) == 0 else { throw FileFailure("write", path) }
        } catch {
            unlink(temporary)
            throw error
        }
        try self.syncDirectory(of: path)
    }

    /// Writes all of `bytes` at the descriptor's position.
    static func writeAll(_ bytes: ArraySlice<UInt8>, to descriptor: Int32, _ path: String) throws(FileFailure) {
        var rest = bytes
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                throw FileFailure("write", path)
            }
            rest = rest.dropFirst(count)
        }
    }

    /// Makes the entries of the directory that `path` is in durable.
    static func syncDirectory(of path: String) throws(FileFailure) {
        let directory = path.lastIndex(of: "/").map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileFailure("open", directory) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw FileFailure("sync", directory) }
    }
}
