import GyreBase
import GyreStorage
public import GyreSystem

/// A data directory whose store is not open. It stays locked until the last reference is released.
public final class ClosedDirectory: Sendable {
    private let lock: DirectoryLock

    public init(path: String) throws(DataDirectoryError) { self.lock = try DirectoryLock(path) }

    public var pinned: PinnedDirectory { self.lock.directory }
    private var store: String { self.pinned.path + "/store" }

    /// Whether the disk has room for a second store of this size, and for compacting it.
    public var fitsSecondStore: Bool {
        guard let (free, size) = Files.room(self.store) else { return false }
        let bytes = Files.bytes(inDirectory: self.store)
        return free > bytes && !DiskRoom(freeBytes: free - bytes, sizeBytes: size).refusesPuts(already: true)
    }

    /// Makes the next start set the store aside, and rebuild it from the other nodes.
    public func requestRebuild() throws(DataDirectoryError) { try DataDirectory.write(.rebuild, in: self.store) }

    /// Makes the next start continue with whatever is readable.
    public func acceptLoss() throws(DataDirectoryError) { try DataDirectory.write(.acceptLoss, in: self.store) }
}
