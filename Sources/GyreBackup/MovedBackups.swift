import NIOCore

/// A folder into which an operator has moved backups. Their data files are still in the destination that encloses it.
struct MovedBackups: BackupStore {
    private let folder: any BackupStore
    private let origin: any BackupStore

    /// Returns `store`, or a view of it that finds the data files in the nearest enclosing destination if it has none.
    static func resolve<Store: BackupStore>(_ store: Store, parent: (Store) -> Store?) -> any BackupStore {
        // An unreadable folder counts as empty. Reading the backup then reports the missing files.
        func hasDataFiles(_ store: Store) -> Bool { (try? store.files(in: BackupNames.files))?.isEmpty == false }
        guard !hasDataFiles(store) else { return store }
        var candidate = parent(store)
        while let origin = candidate {
            if hasDataFiles(origin) { return MovedBackups(folder: store, origin: origin) }
            candidate = parent(origin)
        }
        return store
    }

    var path: String { self.folder.path }
    var isLocal: Bool { self.folder.isLocal }

    private var readOnly: BackupError { BackupError("\(self.path) was opened only for reading") }

    private func store(of entry: String) -> any BackupStore {
        entry == BackupNames.files || entry.hasPrefix(BackupNames.files + "/") ? self.origin : self.folder
    }

    func checkExists() throws(BackupError) { try self.folder.checkExists() }
    func folders() throws(BackupError) -> [BackupFolder] { try self.folder.folders() }
    func nestedBackups() throws(BackupError) -> [BackupFolder] { try self.folder.nestedBackups() }
    func isLink(_ entry: String) -> Bool { self.store(of: entry).isLink(entry) }

    func files(in folder: String) throws(BackupError) -> [String: StoredFile] {
        try self.store(of: folder).files(in: folder)
    }

    func has(_ name: String, in folder: String) throws(BackupError) -> Bool {
        try self.store(of: folder).has(name, in: folder)
    }

    func read(_ file: String, range: Range<UInt64>?) throws(BackupError) -> ByteBuffer {
        try self.store(of: file).read(file, range: range)
    }

    func openForWriting() throws(BackupError) -> DirectoryLock? { throw self.readOnly }
    func write(_ bytes: ByteBuffer, to file: String) throws(BackupError) -> FileTag? { throw self.readOnly }
    func remove(_ file: String) throws(BackupError) { throw self.readOnly }
    func removeFolder(_ folder: String) throws(BackupError) { throw self.readOnly }
}
