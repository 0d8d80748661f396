/// Why a data directory cannot be used. Each description includes a remedy.
public enum DataDirectoryError: Error, Equatable, CustomStringConvertible {
    /// The path exists but is not a directory.
    case notDirectory(path: String)
    /// The directory cannot be created, read or written.
    case inaccessible(path: String, reason: String)
    /// Another process has locked the directory. `pid` is 0 if it is unknown.
    case locked(path: String, pid: Int)
    /// The directory belongs to another cluster.
    case cluster(path: String, found: String, expected: String)
    /// A later version of Gyre wrote the directory.
    case newerFormat(path: String, found: UInt64)
    /// `identity.json` is malformed.
    case identity(path: String, reason: String)
    /// The store is too damaged to open. It must be rebuilt, or an operator must accept the loss. `identity` is nil if
    /// that file is missing too.
    case unusable(path: String, cause: String, identity: NodeIdentity?)
    /// The store cannot be opened.
    case store(StoreOpenError)

    public var description: String {
        switch self {
        case .notDirectory(let path):
            "\(path) is not a directory; choose another path with --data"
        case .inaccessible(let path, let reason):
            "cannot use \(path): \(reason); make the data directory writable for this user, "
                + "or choose another directory with --data"
        case .locked(let path, let pid):
            "the data directory \(path) is in use by \(pid == 0 ? "another process" : "process \(pid)"); "
                + "stop that process, or choose another directory with --data"
        case .cluster(let path, let found, let expected):
            "the data directory \(path) belongs to cluster \"\(found)\", not \"\(expected)\"; start with --cluster "
                + "\(found), or choose another directory with --data"
        case .newerFormat(let path, let found):
            "the data directory uses format \(found) (recorded in \(path)), "
                + "which this version cannot read; run a newer version of Gyre"
        case .identity(let path, let reason):
            "cannot read \(path): \(reason). Restore the file from a backup, or delete it. Without the file, "
                + "the node keeps its data and recovers its identity from the store."
        case .unusable(let path, let cause, _): "the store in \(path) cannot be opened: \(cause)"
        case .store(let error): error.description
        }
    }
}
