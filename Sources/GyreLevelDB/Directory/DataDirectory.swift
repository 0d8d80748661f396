import Glibc
package import GyreBase
package import GyreStorage
import GyreSystem

/// Why a data directory cannot be used. Each description includes a remedy.
package enum DataDirectoryError: Error, Equatable, CustomStringConvertible {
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

    package var description: String {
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

/// Where the identity of an opened directory came from. Every case except `kept` should be logged.
package enum IdentityOrigin: Hashable, Sendable {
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
/// The directory stays locked until the last reference is released.
package final class DataDirectory: Sendable {
    package let path: String
    /// The identity of the node that owns the directory.
    package let identity: NodeIdentity
    package let origin: IdentityOrigin
    /// The path to which a store was moved because it was damaged or an outdated copy, or nil if none was moved.
    package let storeSetAside: String?
    /// What was done to the store before it was opened.
    package let repairs: [StoreRepairEvent]
    package let engine: LevelDBEngine
    private let lock: DirectoryLock

    /// Opens the directory, or creates it on first use.
    ///
    /// `name` replaces the recorded name. Throws if `cluster` differs from the recorded cluster, or if the directory
    /// was written by a later version.
    ///
    /// If only `identity.json` is missing, `recoverIdentity` receives the store's owner and records. It returns the
    /// identity to continue with, or nil if a new identity must take over the store.
    package init(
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
        let store = path + "/store"
        let file = path + "/identity.json"
        let noted = try Self.notedIdentity(file)
        if let noted, noted.cluster != cluster {
            throw .cluster(path: path, found: noted.cluster, expected: cluster)
        }
        self.storeSetAside = try Self.setAside(store, in: path)
        var options = options
        options.spareFile = path + "/spare"
        if let room = Files.room(path) { options.fit(to: DiskRoom(freeBytes: room.free, sizeBytes: room.size)) }
        let hasStore = Files.exists(store + "/CURRENT") || Files.containsTables(store)
        var (origin, identity) = Self.chooseIdentity(noted, store: hasStore ? store : nil, cluster, name)
        // Power may fail between writing the identity and writing the store, and the next start must not find a store
        // with a different owner. A lost store is therefore recreated after the identity is written, whereas a store
        // without an identity is adopted before the identity is written.
        let pending = identity.pending
        if noted != nil, !hasStore, noted != pending { try Self.write(pending, to: file) }
        (self.engine, self.repairs) = try Self.openStore(
            in: path, identity: identity, noted: noted, isNew: !hasStore, options: options)
        // A salvage may have raised the format.
        if let marked = try Self.notedIdentity(file), marked.node == identity.node { identity.format = marked.format }
        if origin == .identityWasLost, let recovered = try Self.settleOwner(of: self.engine, identity, recoverIdentity)
        {
            if recovered.isOfLaterVersion { throw .newerFormat(path: store, found: UInt64(recovered.format.rawValue)) }
            origin = .recovered
            identity = recovered
        }
        self.origin = origin
        self.identity = identity
        if try Self.notedIdentity(file) != identity { try Self.write(identity, to: file) }
        Self.keepSpare(options.spareFile)
        do throws(FileError) { try Directories.sync(path) } catch {
            throw .inaccessible(path: path, reason: error.description)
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
                        try AtomicFile.write(marked.json, to: path + "/identity.json", mode: 0o644)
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

    /// The marker file that shows that a store was restored from a copy.
    private static let putBackMark = "/PUT-BACK"

    /// Marks the store as restored from an older copy. The next start moves it aside and proceeds as if the store had
    /// been lost.
    package func noteStoreWasPutBack() throws(DataDirectoryError) {
        let store = self.path + "/store"
        do throws(FileError) {
            try AtomicFile.write([], to: store + Self.putBackMark, mode: 0o644)
        } catch { throw .inaccessible(path: store, reason: error.description) }
    }

    /// Whether `noteStoreIsBehind` was called for this store, and nothing has been decided since.
    package var isBehind: Bool { StoreNotes(store: self.path + "/store").has(.behind) }

    /// Records that the store is an outdated copy.
    package func noteStoreIsBehind() throws(DataDirectoryError) { try Self.write(.behind, in: self.path) }

    /// Makes the next start keep the store although it is an outdated copy.
    package func noteStoreIsKept() throws(DataDirectoryError) { try Self.write(.keepOutdated, in: self.path) }

    fileprivate static func write(_ note: StoreNotes.Name, in directory: String) throws(DataDirectoryError) {
        let notes = StoreNotes(store: directory + "/store")
        do throws(FileError) { try notes.write(note) } catch {
            throw .inaccessible(path: notes.store, reason: error.description)
        }
    }

    /// Updates `identity.json` for the next start.
    package func note(_ change: (inout NodeIdentity) -> Void) throws(DataDirectoryError) {
        let file = self.path + "/identity.json"
        var identity = try Self.notedIdentity(file) ?? self.identity
        change(&identity)
        try Self.write(identity, to: file)
    }

    /// Renames the store if it has the `putBackMark` file, and returns its new path.
    private static func setAside(_ store: String, in directory: String) throws(DataDirectoryError) -> String? {
        if StoreNotes(store: store).has(.rebuild) {
            let setAside = SetAside(in: directory)
            let number = setAside.nextNumber
            do throws(FileError) { try setAside.move(store, to: "store", in: number) } catch {
                throw .inaccessible(path: store, reason: error.description)
            }
            return setAside.path(number) + "/store"
        }
        guard Files.exists(store + Self.putBackMark) else { return nil }
        var number = 1
        while Files.exists("\(store).put-back-\(number)") { number += 1 }
        let place = "\(store).put-back-\(number)"
        do throws(FileError) {
            guard rename(store, place) == 0 else { throw FileError("rename", store) }
            try Directories.sync(directory)
        } catch { throw .inaccessible(path: store, reason: error.description) }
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
    package static func storedIdentity(in path: String) -> NodeIdentity? {
        try? Self.notedIdentity(path + "/identity.json")
    }

    private static func notedIdentity(_ file: String) throws(DataDirectoryError) -> NodeIdentity? {
        let bytes: [UInt8]?
        do throws(FileError) { bytes = try Files.read(file, bytesMax: NodeIdentity.fileBytesMax) } catch {
            throw .inaccessible(path: file, reason: error.description)
        }
        guard let bytes else { return nil }
        do throws(NodeIdentity.ParseError) { return try NodeIdentity(json: bytes) } catch {
            switch error {
            case .malformed(let reason): throw .identity(path: file, reason: reason)
            case .newerFormat(let found):
                throw .newerFormat(path: file, found: found)
            }
        }
    }

    private static func write(_ identity: NodeIdentity, to file: String) throws(DataDirectoryError) {
        do throws(FileError) {
            try AtomicFile.write(identity.json, to: file, mode: 0o644)
        } catch { throw .inaccessible(path: file, reason: error.description) }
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

/// A data directory whose store is not open. It stays locked until the last reference is released.
package final class ClosedDirectory: Sendable {
    private let path: String
    private let lock: DirectoryLock

    package init(path: String) throws(DataDirectoryError) {
        self.path = path
        self.lock = try DirectoryLock(path)
    }

    /// Whether the disk has room for a second store of this size, and for compacting it.
    package var fitsSecondStore: Bool {
        guard let (free, size) = Files.room(self.path + "/store") else { return false }
        let bytes = Files.bytes(inDirectory: self.path + "/store")
        return free > bytes && !DiskRoom(freeBytes: free - bytes, sizeBytes: size).refusesPuts(already: true)
    }

    /// Makes the next start set the store aside, and rebuild it from the other nodes.
    package func requestRebuild() throws(DataDirectoryError) { try DataDirectory.write(.rebuild, in: self.path) }

    /// Makes the next start continue with whatever is readable.
    package func acceptLoss() throws(DataDirectoryError) { try DataDirectory.write(.acceptLoss, in: self.path) }
}

/// The lock on a data directory: an `flock` on the file `LOCK`, which contains the holder's PID.
///
/// The kernel releases the lock however the process ends. Sendable: the descriptor never changes.
final class DirectoryLock: Sendable {
    private let descriptor: Int32

    init(_ directory: String) throws(DataDirectoryError) {
        let path = directory + "/LOCK"
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else {
            throw .inaccessible(path: directory, reason: FileError("open", path).description)
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            let code = errno
            defer { Glibc.close(descriptor) }
            guard code == EWOULDBLOCK else {
                throw .inaccessible(path: directory, reason: FileError("lock", path).description)
            }
            let text = (try? Files.read(path, bytesMax: 32)) ?? []
            let digits = String(decoding: text.prefix { $0 >= 0x30 && $0 <= 0x39 }, as: UTF8.self)
            throw .locked(path: directory, pid: Int(digits) ?? 0)
        }
        // The PID is only informational, so an error such as a full disk is ignored.
        if ftruncate(descriptor, 0) == 0 { try? FileBytes.write("\(getpid())\n".utf8, to: descriptor, path: path) }
        self.descriptor = descriptor
    }

    deinit {
        // Unlock explicitly, because a child process that is being spawned briefly shares the descriptor and its lock.
        flock(self.descriptor, LOCK_UN)
        close(self.descriptor)
    }
}
