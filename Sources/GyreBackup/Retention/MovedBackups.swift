import NIOCore

/// A folder into which an operator has moved backups. Their data files are still in the destination that encloses it.
struct MovedBackups: BackupStore {
    private let folder: any BackupStore
    /// The enclosing destination of each data file that the folder lacks, by the file's path.
    private let origins: [String: (store: any BackupStore, file: StoredFile)]

    /// Returns `store`, or a view of it if its backups need data files that an enclosing destination has.
    static func resolve<Store: BackupStore>(_ store: Store, parent: (Store) -> Store?) -> any BackupStore {
        // Errors are ignored here. Reading a backup reports them, and any file that remains missing.
        let destination = BackupDestination(store)
        let listed = ((try? destination.backups()) ?? []).flatMap { (try? destination.listedFiles(of: $0)) ?? [] }
        var missing = Set(listed).subtracting(((try? destination.dataFiles()) ?? [:]).keys)
        var origins: [String: (store: any BackupStore, file: StoredFile)] = [:]
        var candidate = parent(store)
        while let origin = candidate, !missing.isEmpty {
            for (name, file) in (try? origin.files(in: BackupNames.files)) ?? [:] where missing.remove(name) != nil {
                origins[BackupNames.path(ofDataFile: name)] = (origin, file)
            }
            candidate = parent(origin)
        }
        return origins.isEmpty ? store : MovedBackups(folder: store, origins: origins)
    }

    var path: String { self.folder.path }
    var isLocal: Bool { self.folder.isLocal }

    private var readOnly: BackupError { BackupError("\(self.path) was opened only for reading") }

    func checkExists() throws(BackupError) { try self.folder.checkExists() }
    func folders() throws(BackupError) -> [BackupFolder] { try self.folder.folders() }
    func nestedBackups() throws(BackupError) -> [BackupFolder] { try self.folder.nestedBackups() }
    func isLink(_ entry: String) -> Bool { self.folder.isLink(entry) }
    func has(_ name: String, in folder: String) throws(BackupError) -> Bool { try self.folder.has(name, in: folder) }

    func files(in folder: String) throws(BackupError) -> [String: StoredFile] {
        guard folder == BackupNames.files else { return try self.folder.files(in: folder) }
        // The folder usually has no data files of its own.
        var files = (try? self.folder.files(in: folder)) ?? [:]
        for (path, origin) in self.origins { files[String(path.dropFirst(folder.count + 1))] = origin.file }
        return files
    }

    func read(_ file: String, range: Range<UInt64>?) throws(BackupError) -> ByteBuffer {
        try (self.origins[file]?.store ?? self.folder).read(file, range: range)
    }

    func openForWriting() throws(BackupError) -> DirectoryLock? { throw self.readOnly }
    func write(_ bytes: ByteBuffer, to file: String) throws(BackupError) -> FileTag? { throw self.readOnly }
    func remove(_ file: String) throws(BackupError) { throw self.readOnly }
    func removeFolder(_ folder: String) throws(BackupError) { throw self.readOnly }
}
