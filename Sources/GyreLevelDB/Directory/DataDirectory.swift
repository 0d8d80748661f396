import Glibc
public import GyreBase
public import GyreStorage
public import GyreSystem

/// Where the identity of an opened directory came from. Every case except `kept` should be logged.
public enum IdentityOrigin: Hashable, Sendable {
    /// Read from `identity.json`.
    case kept
    /// The directory is new.
    case created
    /// The store was missing. The node has a new identity, because it is unknown which dots `previous` issued.
    case storeWasLost(previous: NodeID)
    /// `identity.json` was missing, and was recreated from the store.
    case recovered
    /// `identity.json` was missing and could not be recreated. The node has a new identity and keeps the stored objects.
    case identityWasLost
}

/// A node's open data directory, which contains `identity.json`, `LOCK` and `store/`.
///
/// The directory stays locked until the last reference is released. All changes go through a descriptor of the directory,
/// so they cannot reach another one that has taken its path.
public final class DataDirectory: Sendable {
    /// The path by which the directory was opened, for messages.
    public let path: String
    /// The identity of the node that owns the directory.
    public let identity: NodeIdentity
    public let origin: IdentityOrigin
    /// The path to which a store was moved because it was damaged or an outdated copy, or nil if none was moved.
    public let storeSetAside: String?
    /// What was done to the store before it was opened.
    public let repairs: [StoreRepairEvent]
    public let engine: LevelDBEngine
    let identityFile: IdentityFile
    private let lock: DirectoryLock

    public var pinned: PinnedDirectory { self.lock.directory }
    private var store: String { self.pinned.path + "/store" }

    /// Opens the directory, or creates it on first use.
    ///
    /// `name` replaces the recorded name. Throws if `cluster` differs from the recorded cluster, or if the directory
    /// was written by a later version.
    ///
    /// If only `identity.json` is missing, `recoverIdentity` receives the store's owner and records. It returns the
    /// identity to continue with, or nil if a new identity must take over the store.
    public init(
        path: String, cluster: String, name: String, options: LevelDBOptions,
        recoverIdentity: (NodeID, RecoveredState) -> NodeIdentity? = { _, _ in nil }
    ) throws(DataDirectoryError) {
        self.path = path
        if Files.exists(path), !Files.isDirectory(path) { throw .notDirectory(path: path) }
        do throws(FileError) { try Files.makeDirectory(path) } catch {
            throw error.code == ENOTDIR
                ? .notDirectory(path: path) : .inaccessible(path: path, reason: error.description)
        }
        self.lock = try DirectoryLock(path)
        let pinned = self.lock.directory.path
        try Self.restrictSubdirectories(of: pinned)
        let store = pinned + "/store"
        let noted = try IdentityFile.read(in: pinned)
        if let noted, noted.cluster != cluster {
            throw .cluster(path: path, found: noted.cluster, expected: cluster)
        }
        self.storeSetAside = try Self.setAside(store, in: pinned).map(PinnedDirectory.realPaths)
        var options = options
        options.dataDirectory = self.lock.directory
        if let room = Files.room(pinned) { options.fit(to: DiskRoom(freeBytes: room.free, sizeBytes: room.size)) }
        let hasStore = Files.exists(store + "/CURRENT") || Files.containsTables(store)
        var (origin, identity) = Self.chooseIdentity(noted, store: hasStore ? store : nil, cluster, name)
        // Power may fail between writing the identity and writing the store, and the next start must not find a store
        // with a different owner. A lost store is therefore recreated after the identity is written, whereas a store
        // without an identity is adopted before the identity is written.
        let pending = identity.pending
        if noted != nil, !hasStore, noted != pending { try IdentityFile.write(pending, in: pinned) }
        (self.engine, self.repairs) = try Self.openStore(
            in: pinned, identity: identity, noted: noted, isNew: !hasStore, options: options)
        // A salvage may have raised the format.
        if let marked = try IdentityFile.read(in: pinned), marked.node == identity.node {
            identity.format = marked.format
        }
        if origin == .identityWasLost, let recovered = try Self.settleOwner(of: self.engine, identity, recoverIdentity)
        {
            if recovered.isOfLaterVersion {
                throw .newerFormat(path: path + "/store", found: UInt64(recovered.format.rawValue))
            }
            origin = .recovered
            identity = recovered
        }
        self.origin = origin
        self.identity = identity
        self.identityFile = try IdentityFile(identity, in: self.lock.directory)
        Self.keepSpare(options.spareFile)
        do throws(FileError) { try Directories.sync(pinned) } catch {
            throw .inaccessible(path: path, reason: error.description)
        }
    }

    /// Denies other users access to the stores, which earlier releases or a restore from a copy may have left readable.
    /// The directory itself stays as it is, because it may be a mount point or shared with other programs.
    private static func restrictSubdirectories(of directory: String) throws(DataDirectoryError) {
        let stores = Files.names(inDirectory: directory).filter { $0 == "store" || $0.hasPrefix("store.put-back-") }
        let setAside = SetAside(in: directory)
        for path in stores.map({ "\(directory)/\($0)" }) + setAside.numbers.map(setAside.path) {
            do throws(FileError) { try Files.makePrivate(directory: path) } catch {
                throw .inaccessible(path: PinnedDirectory.realPaths(in: path), reason: error.description)
            }
        }
    }

    /// Chooses the identity with which the store is opened. `store` is nil if there is none yet.
    private static func chooseIdentity(
        _ noted: NodeIdentity?, store: String?, _ cluster: String, _ name: String
    ) -> (IdentityOrigin, NodeIdentity) {
        switch (noted, store) {
        case (let noted?, _?): return (.kept, noted.settled(name))
        case (let noted?, nil) where noted.isPending:
            // This identity never had a store, so it has issued no dot and is safe to keep. A new identity would lose
            // the ID of the node that this one replaces.
            return (noted.replaces.map { .storeWasLost(previous: $0) } ?? .created, noted.settled(name))
        case (let noted?, nil):
            var drawn = Self.drawnIdentity(cluster, name, replaces: noted.node)
            drawn.numbers = noted.numbers
            drawn.clusterID = noted.clusterID
            return (.storeWasLost(previous: noted.node), drawn)
        case (nil, _?): return (.identityWasLost, Self.drawnIdentity(cluster, name))
        case (nil, nil): return (.created, Self.drawnIdentity(cluster, name))
        }
    }

    /// Returns the recovered identity of the store's owner. If there is none, gives the store to `drawn` and returns nil.
    private static func settleOwner(
        of engine: LevelDBEngine, _ drawn: NodeIdentity, _ recoverIdentity: (NodeID, RecoveredState) -> NodeIdentity?
    ) throws(DataDirectoryError) -> NodeIdentity? {
        do throws(StoreOpenError) {
            guard let recovered = recoverIdentity(try engine.readOwner(), engine.recovered) else {
                try engine.transfer(to: drawn.node)
                return nil
            }
            return recovered
        } catch { throw .store(error) }
    }

    /// Opens the store, and repairs it first if necessary. Opening may reveal further damage.
    private static func openStore(
        in path: String, identity: NodeIdentity, noted: NodeIdentity?, isNew: Bool, options: LevelDBOptions
    ) throws(DataDirectoryError) -> (LevelDBEngine, [StoreRepairEvent]) {
        let store = path + "/store"
        let notes = StoreNotes(store: store)
        var repair = StoreRepair(directory: path, options: options)
        var attemptsLeft = 3
        func unusable(_ cause: String) -> DataDirectoryError {
            let store = PinnedDirectory.realPaths(in: store)
            let prefix = "cannot open the store in \(store): "
            let brief = cause.hasPrefix(prefix) ? String(cause.dropFirst(prefix.count)) : cause
            return .unusable(path: store, cause: brief, identity: noted)
        }
        while true {
            attemptsLeft -= 1
            do throws(StoreRepairError) {
                if !isNew {
                    try repair.run { () throws(FileError) in
                        // Early releases would take the records that a salvage has lost for absent ones.
                        guard var marked = noted, marked.needsMigration else { return }
                        marked.migrate()
                        try AtomicFile.write(marked.json, to: IdentityFile.path(in: path), mode: 0o644)
                    }
                }
            } catch {
                switch error {
                case .unusable(let cause): throw unusable(cause)
                case .failed(let failure): throw .store(.store(failure))
                }
            }
            do throws(StoreOpenError) {
                let engine = try LevelDBEngine(
                    path: store, owner: identity.node, adopting: noted == nil && !isNew,
                    maySalvage: attemptsLeft > 0 && repair.isEnabled, options: options)
                // If the note remains, the next start merely repeats the repair.
                try? notes.remove(.acceptLoss)
                return (engine, repair.events)
            } catch {
                if attemptsLeft > 0, repair.maySalvage { continue }
                guard let cause = error.damage else { throw .store(error) }
                throw unusable(cause)
            }
        }
    }

    /// Reserves disk space for a start on a full disk, when LevelDB must convert its log into tables. Without the spare
    /// file, for example on a file system without preallocation, such a start fails with an error.
    private static func keepSpare(_ path: String) {
        guard !Files.exists(path), let room = Files.room(Directories.parent(of: path)) else { return }
        let bytes = min(16 << 20, room.size / 20)
        guard bytes > 0, room.free / 4 > bytes else { return }
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { return }
        if posix_fallocate(descriptor, 0, off_t(bytes)) != 0 { unlink(path) }
        Glibc.close(descriptor)
    }

    /// Marks the store as restored from an older copy. The next start moves it aside and proceeds as if the store had
    /// been lost.
    public func noteStoreWasPutBack() throws(DataDirectoryError) { try Self.write(.putBack, in: self.store) }

    /// Whether `noteStoreIsBehind` was called for this store, and nothing has been decided since.
    public var isBehind: Bool { StoreNotes(store: self.store).has(.behind) }

    /// Records that the store is an outdated copy.
    public func noteStoreIsBehind() throws(DataDirectoryError) { try Self.write(.behind, in: self.store) }

    /// Makes the next start keep the store although it is an outdated copy.
    public func noteStoreIsKept() throws(DataDirectoryError) { try Self.write(.keepOutdated, in: self.store) }

    static func write(_ note: StoreNotes.Name, in store: String) throws(DataDirectoryError) {
        do throws(FileError) { try StoreNotes(store: store).write(note) } catch {
            throw .inaccessible(path: PinnedDirectory.realPaths(in: store), reason: error.description)
        }
    }

    /// Updates `identity.json` for the next start.
    public func note(_ change: (inout NodeIdentity) -> Void) throws(DataDirectoryError) {
        try self.identityFile.update(change)
    }

    /// Renames the store if it is to be rebuilt or was restored from a copy, and returns its new path.
    private static func setAside(_ store: String, in directory: String) throws(DataDirectoryError) -> String? {
        if StoreNotes(store: store).has(.rebuild) {
            let setAside = SetAside(in: directory)
            let number = setAside.nextNumber
            do throws(FileError) { try setAside.move(store, to: "store", in: number) } catch {
                throw .inaccessible(path: PinnedDirectory.realPaths(in: store), reason: error.description)
            }
            return setAside.path(number) + "/store"
        }
        guard StoreNotes(store: store).has(.putBack) else { return nil }
        var number = 1
        while Files.exists("\(store).put-back-\(number)") { number += 1 }
        let place = "\(store).put-back-\(number)"
        do throws(FileError) {
            guard rename(store, place) == 0 else { throw FileError("rename", store) }
            try Directories.sync(directory)
        } catch { throw .inaccessible(path: PinnedDirectory.realPaths(in: store), reason: error.description) }
        return place
    }

    private static func drawnIdentity(
        _ cluster: String, _ name: String, replaces: NodeID? = nil
    ) -> NodeIdentity {
        let node = NodeID(rawValue: UInt64.random(in: 1...UInt64.max))
        return NodeIdentity(node: node, cluster: cluster, name: name, replaces: replaces)
    }

    /// The identity in the directory `path`, without opening it. Nil if there is none or it is unreadable, which opening
    /// the directory reports.
    public static func storedIdentity(in path: String) -> NodeIdentity? {
        try? IdentityFile.read(in: path)
    }
}

extension NodeIdentity {
    /// This identity with the given name and `isPending` cleared, for a node that has a store.
    fileprivate func settled(_ name: String) -> NodeIdentity {
        var settled = self
        settled.name = name
        settled.isPending = false
        return settled
    }

    /// This identity with `isPending` set, for a node that has no store yet.
    fileprivate var pending: NodeIdentity {
        var pending = self
        pending.isPending = true
        return pending
    }
}
