#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// An open directory. Its `path` leads through the descriptor, so it still refers to this directory after a rename, or
/// after a disk has been mounted in its place. This also holds for libraries that accept only paths.
///
/// Whoever keeps `path` must keep this object too, because the descriptor's number is reused after it is released.
public final class PinnedDirectory: Sendable {
    public let path: String
    private let descriptor: Int32
    private let originalPath: String

    public init(_ originalPath: String) throws(FileError) {
        let descriptor = open(originalPath, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", originalPath) }
        self.descriptor = descriptor
        self.originalPath = originalPath
        self.path = "/proc/self/fd/\(descriptor)"
        guard self.isReached(by: self.path) else {
            throw FileError("open", originalPath, because: "the file system /proc is not mounted")
        }
    }

    deinit { close(self.descriptor) }

    /// Whether the path by which the directory was opened now leads to another directory, or to none.
    public var isDisplaced: Bool { !self.isReached(by: self.originalPath) }

    /// Replaces the paths of pinned directories in a message by their real paths.
    public static func realPaths(in text: String) -> String {
        text.replacing(#//proc/self/fd/\d+/#) { match -> String in
            guard let path = realpath(String(match.output), nil) else { return String(match.output) }
            defer { free(path) }
            return String(cString: path)
        }
    }

    /// Errors other than a missing directory prove nothing, so they count as a match.
    private func isReached(by path: String) -> Bool {
        var own = stat()
        var found = stat()
        guard stat(path, &found) == 0, fstat(self.descriptor, &own) == 0 else {
            return errno != ENOENT && errno != ENOTDIR
        }
        return own.st_dev == found.st_dev && own.st_ino == found.st_ino
    }
}
