import Glibc
import GyreSystem

/// What a file was when its bytes were read.
struct SmallFile {
    /// The bytes, one more than were asked for at most.
    let bytes: [UInt8]
    /// Owner, group and mode.
    let status: stat

    /// Reads a file through symbolic links, `bytesMax + 1` bytes at most, so that a longer one can be told from one that just fits.
    /// What is no regular file has no bytes: a pipe would wait for ever.
    static func read(_ path: String, bytesMax: Int) throws(FileError) -> SmallFile {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw FileError("open", path) }
        defer { close(descriptor) }
        // Of what is read, not of what has its name by then.
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw FileError("read", path) }
        guard status.st_mode & S_IFMT == S_IFREG else { return SmallFile(bytes: [], status: status) }
        guard let bytes = FileBytes.read(descriptor, bytesMax: bytesMax) else { throw FileError("read", path) }
        return SmallFile(bytes: bytes, status: status)
    }

    /// True when anything has this name, a link to nowhere included.
    static func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }
}
