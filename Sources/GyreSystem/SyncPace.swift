#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Syncs a large file in steps while it is written.
///
/// One sync of hundreds of MiB at the end would delay every other sync on the same disk, such as the commits of a node, until
/// it has completed.
public struct SyncPace {
    private static let stepBytes = 8 << 20

    /// How many bytes may be written before the next sync; never 0.
    public private(set) var roomBytes = Self.stepBytes

    public init() {}

    /// Records a write of at most `roomBytes`, and syncs the file if no room is left. After a failure the caller must
    /// discard the file, because a later sync may report success for pages that were dropped.
    public mutating func noteWritten(_ bytes: Int, to descriptor: Int32, path: String) throws(FileError) {
        precondition(bytes <= self.roomBytes, "more was written than there was room for")
        self.roomBytes -= bytes
        guard self.roomBytes == 0 else { return }
        self.roomBytes = Self.stepBytes
        guard fsync(descriptor) == 0 else { throw FileError("sync", path) }
    }
}
