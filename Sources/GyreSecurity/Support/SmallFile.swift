import Glibc
import GyreSystem

/// The contents of a file, and its status when it was read.
struct SmallFile {
    /// The contents, limited to `bytesMax + 1` bytes.
    let bytes: [UInt8]
    /// Owner, group and mode.
    let status: stat

    /// Reads a file, following symbolic links. It reads up to `bytesMax + 1` bytes, so that the caller can detect an
    /// oversized file. Anything other than a regular file yields no bytes, because reading a pipe could block forever.
    static func read(_ path: String, bytesMax: Int) throws(FileError) -> SmallFile {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw FileError("open", path) }
        defer { close(descriptor) }
        // Use the descriptor, because the path may refer to another file by now.
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw FileError("read", path) }
        guard status.st_mode & S_IFMT == S_IFREG else { return SmallFile(bytes: [], status: status) }
        guard let bytes = FileBytes.read(descriptor, bytesMax: bytesMax) else { throw FileError("read", path) }
        return SmallFile(bytes: bytes, status: status)
    }

    /// Whether anything exists at `path`, including a dangling symbolic link.
    static func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }
}
