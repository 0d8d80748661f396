import Glibc
public import GyreStorage

extension StorageFailure {
    /// What to do about a store that is damaged.
    static let refillAdvice =
        "make sure that all other nodes are up, then move the store directory away and restart the node, "
        + "which gets a new identity and is rebuilt from the other nodes"

    static let displaced = StorageFailure("the data directory or its store was moved, deleted or covered by a mount")

    /// Whether a file of the store is damaged, as opposed to inaccessible.
    public var isCorruption: Bool {
        self.description.contains("Corruption") || self.description.contains("is corrupt")
    }

    /// The remedy for this failure. Only corruption calls for moving the store away. The cause is matched in the
    /// message, because LevelDB reports errors only as text.
    public var advice: String {
        func names(_ codes: Int32...) -> Bool {
            codes.contains { self.description.contains(String(cString: strerror($0))) }
        }
        if self == .displaced {
            return
                "the node has changed nothing at that path: make sure that --data leads to the right directory, then start the node again"
        }
        if names(ENOSPC, EDQUOT) {
            return "no data is lost: free some disk space without moving the store, then restart the node"
        }
        if names(EACCES, EPERM, EROFS) {
            return "no data is lost: make the store writable for this user, then restart the node"
        }
        if names(EMFILE, ENFILE) {
            return "no data is lost: raise the open file limit (ulimit -n), then restart the node"
        }
        return Self.refillAdvice
    }
}
