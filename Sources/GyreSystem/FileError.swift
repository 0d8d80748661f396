#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// A file operation that failed. It prints as `cannot create /data/identity.json: No space left on device`.
package struct FileError: Error, CustomStringConvertible {
    /// What was attempted, as a verb.
    package let action: String
    package let path: String
    /// The value of `errno`.
    package let code: Int32
    package let reason: String

    /// The failure of the last system call. Create it before any other call can change `errno`.
    package init(_ action: String, _ path: String, code: Int32? = nil) {
        let code = code ?? errno
        self.action = action
        self.path = PinnedDirectory.realPaths(in: path)
        self.code = code
        self.reason = String(cString: strerror(code))
    }

    /// A failure that Gyre detected itself, as opposed to a failed system call.
    package init(_ action: String, _ path: String, because reason: String) {
        self.action = action
        self.path = PinnedDirectory.realPaths(in: path)
        self.code = EINVAL
        self.reason = PinnedDirectory.realPaths(in: reason)
    }

    package var description: String { "cannot \(self.action) \(self.path): \(self.reason)" }
}
