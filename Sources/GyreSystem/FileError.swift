#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// A file operation that failed. It prints as `cannot create /data/identity.json: No space left on device`.
public struct FileError: Error, CustomStringConvertible {
    /// What was attempted, as a verb.
    public let action: String
    public let path: String
    /// The value of `errno`.
    public let code: Int32
    public let reason: String

    /// The failure of the last system call. Create it before any other call can change `errno`.
    public init(_ action: String, _ path: String, code: Int32? = nil) {
        let code = code ?? errno
        self.action = action
        self.path = PinnedDirectory.realPaths(in: path)
        self.code = code
        self.reason = String(cString: strerror(code))
    }

    /// A failure that Gyre detected itself, as opposed to a failed system call.
    public init(_ action: String, _ path: String, because reason: String) {
        self.action = action
        self.path = PinnedDirectory.realPaths(in: path)
        self.code = EINVAL
        self.reason = PinnedDirectory.realPaths(in: reason)
    }

    public var description: String { "cannot \(self.action) \(self.path): \(self.reason)" }
}
