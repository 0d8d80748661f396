#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Syncs directories. A new or renamed file survives a power failure only after its directory has been synced.
public enum Directories {
    /// The directory that contains `path`.
    public static func parent(of path: String) -> String {
        // Search the bytes, because a slash followed by a combining mark is a single `Character`.
        let bytes = path.utf8
        guard let slash = bytes.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return slash == bytes.startIndex ? "/" : String(decoding: bytes[..<slash], as: UTF8.self)
    }

    /// Syncs a directory, or fails. Use it for the files that a node depends on.
    public static func sync(_ path: String) throws(FileError) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw FileError("sync", path) }
    }

    /// Syncs a directory as far as its file system allows. Use it for the output of a command, which may go to any file system.
    public static func syncIfSupported(_ path: String) throws(FileError) {
        do { try self.sync(path) } catch {
            switch error.code {
            // A directory without read permission cannot be opened for fsync. On Linux, `sync` waits for the writes
            // instead.
            case EACCES: syncAllFileSystems()
            // Some network file systems have no fsync for directories.
            case EINVAL: break
            default: throw error
            }
        }
    }
}

/// A wrapper for `sync`, which a method of the same name shadows inside `Directories`.
private func syncAllFileSystems() { sync() }
