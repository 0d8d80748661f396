public import GyreBase
import GyreStorage
import GyreSystem
import NIOCore
import Synchronization

/// A fault that the watch over a running store has found.
public enum StoreAlarm: Hashable, Sendable {
    /// Tables or the manifest are damaged or missing. Only reopening the store repairs them.
    case mustReopen(reason: String)
    /// The log was deleted or damaged. Its writes were still in memory, and have been saved.
    case logReplaced
    /// The file with this name was deleted or damaged, and has been written again.
    case fileRestored(String)
    /// A deleted file cannot be written again yet, so only this process has its contents.
    case fileUnsaved(String, reason: String)
    /// A value file is missing or truncated. It contained records with these tokens.
    case lostValues(file: String, [Token])
}

/// Looks for damage that no request would notice in time, and saves what only the process still has. Confined to one
/// thread.
struct StoreWatch {
    /// The pause between two checks, in nanoseconds.
    static let interval: Int64 = 250_000_000
    /// The pause after a check of all files is at least this long, and at least `restFactor` times its duration.
    private static let filesInterval: Int64 = 1_000_000_000
    private static let restFactor: Int64 = 200

    private let engine: LevelDBEngine
    private let directory: DataDirectory?
    private var scrub: FileScrub
    private var values: ValueWatch
    private var deleted = DeletedFiles()
    private var filesDueAt: Int64 = 0
    private var hasAskedToReopen = false
    /// The number of commits and the newest table when the node's records were last copied.
    private var copied: (commits: UInt64, table: UInt64)?

    init(_ engine: LevelDBEngine, in directory: DataDirectory?) {
        self.engine = engine
        self.directory = directory
        self.scrub = FileScrub(engine)
        self.values = ValueWatch(engine)
    }

    private var database: LevelDB { self.engine.database }

    private var isDisplaced: Bool { self.database.directory.isDisplaced || self.directory?.pinned.isDisplaced == true }

    /// Throws if the node must stop, because its next start would open another store than this one.
    mutating func check() throws(StorageFailure) -> [StoreAlarm] {
        guard !self.isDisplaced else { throw .displaced }
        var alarms: [StoreAlarm] = []
        let findings = self.scrub.step()
        if self.database.hasLostLog || findings.hasDamagedLog {
            self.database.flush()
            // A sync reports a flush that has failed.
            try self.database.sync()
            alarms.append(.logReplaced)
        }
        // A failure is retried when the file is due again.
        if findings.includesLogs, (try? self.directory?.identityFile.restore()) == true {
            alarms.append(.fileRestored("identity.json"))
        }
        var damaged = self.database.damagedTables
        if let table = findings.damagedTable { damaged.insert(table) }
        // A restart closes the descriptors of deleted files, so they are saved first.
        let mustReopen = !damaged.isEmpty || findings.hasDamagedManifest || self.database.hasLostManifest
        if Mailbox.clock >= self.filesDueAt || mustReopen && !self.hasAskedToReopen {
            alarms += self.checkFiles(damaged: &damaged)
        }
        // If the note cannot be written, the next incarnation finds the damage again.
        try? StoreNotes(store: self.database.path).addDamagedTables(damaged)
        guard !self.hasAskedToReopen, self.deleted.isEmpty, mustReopen || !damaged.isEmpty else { return alarms }
        let reason =
            "the \(damaged.min().map { "table \(Manifest.fileName($0, ".ldb"))" } ?? "manifest") is damaged or missing"
        self.hasAskedToReopen = true
        self.engine.counters.noteDamagedFile(reason)
        return alarms + [.mustReopen(reason: reason)]
    }

    /// Saves what would be lost with the process. Nothing may be written to the store afterward.
    mutating func finish(isIntact: Bool) {
        guard !self.isDisplaced else { return }
        var damaged: Set<UInt64> = []
        _ = self.checkFiles(damaged: &damaged)
        // The next start reports a missing or malformed file.
        _ = try? self.directory?.identityFile.restore()
        guard isIntact, self.engine.options.flushesAtClose || self.database.hasLostLog else { return }
        self.engine.emptyLog()
        let manifests = ManifestFiles(store: self.database.path)
        // After a failure, the earlier copies remain valid for the earlier tables.
        guard let number = try? manifests.current(),
            let manifest = try? manifests.read(ManifestFiles.manifestName(number))
        else { return }
        try? RecordCopies.update(
            from: self.database, lastTable: manifest.tables.keys.max() ?? 0, lastSequence: manifest.lastSequence)
    }

    /// Checks that all files exist and have their sizes. Adds the tables that cannot be restored to `damaged`.
    private mutating func checkFiles(damaged: inout Set<UInt64>) -> [StoreAlarm] {
        let began = Mailbox.clock
        var alarms = self.values.check(keeping: &self.deleted)
        for number in self.incompleteTables()
        where !self.deleted.keep(Manifest.fileName(number, ".ldb"), of: self.database.path) {
            damaged.insert(number)
        }
        let numbers = self.database.tableSizes.keys
        let tables = Set(numbers.map { Manifest.fileName($0, ".ldb") })
        alarms += self.deleted.restore { $0.hasPrefix(ValueFiles.prefix) || tables.contains($0) }
        self.engine.counters.hasUnsavedFile.store(!self.deleted.isEmpty, ordering: .relaxed)
        if let directory = self.directory {
            let setAside = SetAside(in: directory.pinned.path)
            self.engine.counters.setAsideCount.store(setAside.numbers.count, ordering: .relaxed)
            self.copyRecords(lastTable: numbers.max() ?? 0)
        }
        let ended = Mailbox.clock
        self.filesDueAt = ended + max(Self.filesInterval, alarms.isEmpty ? (ended - began) * Self.restFactor : 0)
        return alarms
    }

    /// The tables that are missing or have the wrong size.
    private func incompleteTables() -> Set<UInt64> {
        let incomplete = self.database.tableSizes.filter { number, bytes in
            Files.size("\(self.database.path)/\(Manifest.fileName(number, ".ldb"))") != bytes
        }
        // A compaction may have removed a table meanwhile.
        return incomplete.isEmpty ? [] : Set(incomplete.keys).intersection(self.database.tableSizes.keys)
    }

    /// After a failure, for example on a full disk, the next check tries again.
    private mutating func copyRecords(lastTable: UInt64) {
        let commits = self.engine.counters.commits.load(ordering: .relaxed)
        guard commits != self.copied?.commits || lastTable != self.copied?.table,
            (try? RecordCopies.update(from: self.database, lastTable: lastTable, lastSequence: 0)) != nil
        else { return }
        self.copied = (commits, lastTable)
    }
}
