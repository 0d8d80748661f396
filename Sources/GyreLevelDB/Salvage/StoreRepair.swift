import Glibc
import GyreStorage
import GyreSystem
import NIOCore

/// Why a store could not be made ready to open.
enum StoreRepairError: Error {
    /// The store has lost something that a salvage cannot make up for. The text names the cause.
    case unusable(String)
    case failed(StorageFailure)
}

/// What was done to a store before it was opened.
public enum StoreRepairEvent: Hashable, Sendable {
    /// The manifest or the file `CURRENT` was missing or damaged, and was written again.
    case restoredFile(String)
    /// The last write of the log was corrupt, so any key may be outdated.
    case lostLastWrite
    /// Damaged tables were replaced. The originals are in the directory `keptIn`.
    case salvaged(tables: [String], keptIn: String)
    /// The store was opened with what is readable, as an operator has requested.
    case acceptedLoss(keptIn: String)
    /// The store was kept although it is an outdated copy.
    case keptOutdated
    /// The damaged tables remain, because the salvage failed.
    case postponed(reason: String)
}

/// Checks a store's files at startup, and repairs what it can (docs/internals/damage.md#salvage).
struct StoreRepair {
    /// After this many salvages within an hour, all tables are verified and salvaged together.
    private static let salvagesPerHour = 3
    /// The directory into which LevelDB moves files when it recreates the manifest.
    private static let lostDirectory = "lost"

    let store: String
    let options: LevelDBOptions
    let notes: StoreNotes
    let manifests: ManifestFiles
    let setAside: SetAside
    var events: [StoreRepairEvent] = []

    init(directory: String, options: LevelDBOptions) {
        self.store = directory + "/store"
        self.options = options
        self.notes = StoreNotes(store: self.store)
        self.manifests = ManifestFiles(store: self.store)
        self.setAside = SetAside(in: directory)
    }

    /// Whether automatic repair is on and has not failed.
    var isEnabled: Bool {
        self.options.repairsItself && !self.events.contains { if case .postponed = $0 { true } else { false } }
    }

    /// Whether a salvage is worth attempting.
    var maySalvage: Bool { self.isEnabled && self.notes.has(.damagedTables) }

    /// Makes an existing store ready to open. `beforeGaps` is called before a salvage leaves gaps in the store.
    mutating func run(beforeGaps: () throws(FileError) -> Void) throws(StoreRepairError) {
        if self.notes.has(.plan) { try self.execute(try self.storedPlan()) }
        if self.notes.has(.acceptLoss) { try self.acceptLoss() }
        let manifest = try self.checkFiles()
        if self.maySalvage {
            do {
                try self.salvage(manifest, acceptsLoss: false, beforeGaps: beforeGaps)
            } catch .failed(let failure) where !self.notes.has(.plan) {
                self.events.append(.postponed(reason: failure.description))
            }
        }
        if self.notes.has(.lostWrite) {
            try self.files(beforeGaps)
            try self.write(
                try self.plan(for: manifest) { survey throws(StoreRepairError) in try survey.makePlanForLostWrite() })
            try self.files { () throws(FileError) in try self.notes.remove(.lostWrite) }
            self.events.append(.lostLastWrite)
        }
        if self.notes.has(.keepOutdated) {
            try self.write(
                try self.plan(for: manifest) { survey throws(StoreRepairError) in try survey.makePlanForOutdatedStore()
                })
            try self.files { () throws(FileError) in
                try self.notes.remove(.behind)
                try self.notes.remove(.keepOutdated)
            }
            self.events.append(.keptOutdated)
        }
    }

    func files<Result>(_ body: () throws(FileError) -> Result) throws(StoreRepairError) -> Result {
        do { return try body() } catch { throw .failed(StorageFailure("\(error)")) }
    }

    private func read(_ name: String) throws(StoreRepairError) -> [UInt8]? {
        try self.files { () throws(FileError) in try Files.read("\(self.store)/\(name)") }
    }

    private func open(_ mode: LevelDB.Mode) throws(StoreRepairError) -> LevelDBEngine {
        do { return try LevelDBEngine(surveying: self.store, options: self.options, mode) } catch {
            throw error.isCorruption ? .unusable(error.description) : .failed(error)
        }
    }

    func tablePath(_ number: UInt64, _ suffix: String = ".ldb") -> String {
        "\(self.store)/\(Manifest.fileName(number, suffix))"
    }

    // MARK: - Salvage

    private mutating func salvage(_ manifest: Manifest, acceptsLoss: Bool, beforeGaps: () throws(FileError) -> Void)
        throws(StoreRepairError)
    {
        var candidates = self.notes.numbers(in: .damagedTables)
        if acceptsLoss || self.setAside.count(withinSeconds: 3_600) >= Self.salvagesPerHour {
            candidates.formUnion(manifest.tables.keys)
        }
        let number = acceptsLoss ? self.setAside.numbers.last ?? 1 : self.setAside.nextNumber
        try self.mendTables(candidates, of: manifest, number)
        guard let plan = try self.plan(number, candidates, of: manifest, acceptsLoss: acceptsLoss) else {
            return try self.files { () throws(FileError) in try self.notes.remove(.damagedTables) }
        }
        let names = plan.tables.map { Manifest.fileName($0, ".ldb") }
        self.options.onSalvageStep(.planned)
        try self.files { () throws(FileError) in
            try self.setAside.keep(names, of: self.store, in: number)
            try beforeGaps()
            self.options.onSalvageStep(.originalsKept)
            try AtomicFile.write(Array(plan.encoded.readableBytesView), to: self.notes.path(.plan), mode: 0o644)
        }
        self.options.onSalvageStep(.planStored)
        try self.execute(plan)
    }

    /// Replaces the damaged tables that have lost no entry, so that the survey can read them.
    private mutating func mendTables(_ candidates: Set<UInt64>, of manifest: Manifest, _ number: UInt32)
        throws(StoreRepairError)
    {
        for table in candidates.sorted() {
            guard let patched = try self.patch(table, of: manifest), patched.lostRanges.isEmpty else { continue }
            let name = Manifest.fileName(table, ".ldb")
            try self.files { () throws(FileError) in
                try self.setAside.keep([name], of: self.store, in: number)
                try AtomicFile.write(patched.bytes, to: self.tablePath(table), mode: 0o644)
            }
            self.events.append(.salvaged(tables: [name], keptIn: self.setAside.realPath(number)))
        }
    }

    /// Returns nil if the table is intact, or is not part of the store.
    private func patch(_ table: UInt64, of manifest: Manifest) throws(StoreRepairError) -> PatchedTable? {
        guard let known = manifest.tables[table], let original = try self.read(Manifest.fileName(table, ".ldb")) else {
            return nil
        }
        return PatchedTable(original, known)
    }

    /// Writes the patched copies and returns the plan, or nil if no table is damaged after all.
    private func plan(_ number: UInt32, _ candidates: Set<UInt64>, of manifest: Manifest, acceptsLoss: Bool)
        throws(StoreRepairError) -> SalvagePlan?
    {
        var examined: Set<UInt64> = []
        var pending = candidates
        var ranges: [UInt64: [KeyRange]] = [:]
        var plan: SalvagePlan?
        let engine = try self.open(acceptsLoss ? .skippingDamagedLog : .salvaging)
        // The survey reads other tables too, and may find more damage.
        repeat {
            for table in pending.sorted() {
                guard let patched = try self.patch(table, of: manifest) else { continue }
                try self.files { () throws(FileError) in
                    try AtomicFile.write(patched.bytes, to: self.tablePath(table, ".patched"), mode: 0o644)
                }
                ranges[table] = patched.lostRanges
            }
            guard !ranges.isEmpty || acceptsLoss else { return nil }
            examined.formUnion(pending)
            var survey = Survey(of: engine, manifest, lostRanges: ranges, acceptsLoss: acceptsLoss)
            plan = try survey.makePlan(number: number)
            pending = engine.database.damagedTables.subtracting(examined)
        } while !pending.isEmpty
        // A failed read of a table that is intact now may have hidden suspects from the survey.
        guard engine.database.damagedTables.isSubset(of: ranges.keys) else {
            throw .failed(StorageFailure("the disk has failed to read a table that it can read at other times"))
        }
        plan?.tables = ranges.keys.sorted()
        return plan
    }

    private func storedPlan() throws(StoreRepairError) -> SalvagePlan {
        guard let bytes = try self.read(StoreNotes.Name.plan.rawValue),
            let plan = try? SalvagePlan(decoding: ByteBuffer(bytes: bytes))
        else {
            if self.notes.has(.acceptLoss) { return SalvagePlan() }
            throw .unusable("the plan of an interrupted salvage is damaged")
        }
        return plan
    }

    private mutating func execute(_ plan: SalvagePlan) throws(StoreRepairError) {
        try self.files { () throws(FileError) in
            for table in plan.tables where Files.exists(self.tablePath(table, ".patched")) {
                guard rename(self.tablePath(table, ".patched"), self.tablePath(table)) == 0 else {
                    throw FileError("rename", self.tablePath(table, ".patched"))
                }
                self.options.onSalvageStep(.tableReplaced)
            }
            try Directories.sync(self.store)
        }
        try self.write(plan)
        self.options.onSalvageStep(.written)
        try self.files { () throws(FileError) in
            try self.notes.remove(.damagedTables)
            self.options.onSalvageStep(.noteRemoved)
            try self.setAside.move(self.notes.path(.plan), to: "plan", in: plan.number)
        }
        guard !plan.tables.isEmpty else { return }
        let names = plan.tables.map { Manifest.fileName($0, ".ldb") }
        self.events.append(.salvaged(tables: names, keptIn: self.setAside.realPath(plan.number)))
    }

    private func write(_ plan: SalvagePlan) throws(StoreRepairError) {
        let engine = try self.open(self.notes.has(.acceptLoss) ? .skippingDamagedLog : .salvaging)
        do throws(StorageFailure) {
            var batch = try WriteBatch()
            for entry in plan.removals { batch.delete(entry.key) }
            for entry in plan.additions { batch.put(entry.key, entry.value) }
            try engine.database.write(batch, isSynced: true)
        } catch { throw .failed(error) }
    }

    // MARK: - Decisions of the operator or the cluster

    /// Keeps all files of the store, and then continues with whatever can be read from them.
    private mutating func acceptLoss() throws(StoreRepairError) {
        let number = self.setAside.nextNumber
        let lost = "\(self.store)/\(Self.lostDirectory)"
        // Value files are changed in place, so a link would not preserve them. They lose nothing here.
        let names = Files.names(inDirectory: self.store).filter { $0.hasSuffix(".log") || ManifestFiles.includes($0) }
        try self.files { () throws(FileError) in
            try self.setAside.keep(names, of: self.store, in: number)
            // LevelDB would give up the rest of a log at an unreadable sector.
            for path in names.filter({ $0.hasSuffix(".log") }).map({ "\(self.store)/\($0)" }) {
                try AtomicFile.write(try Files.read(path) ?? [], to: path, mode: 0o644)
            }
        }
        let hasManifest = try self.hasUsableManifest()
        if Files.exists(lost) || !hasManifest {
            let tables = Files.names(inDirectory: self.store).filter { $0.hasSuffix(".ldb") }
            try self.files { () throws(FileError) in
                try self.setAside.keep(tables, of: self.store, in: number)
                // The directory exists until the compaction has ended, so that an interrupted one is repeated.
                try Files.makeDirectory(lost)
            }
            self.manifests.removeMirrors(except: nil)
            try self.open(.recreatingManifest).compact()
            try self.files { () throws(FileError) in try self.setAside.move(lost, to: Self.lostDirectory, in: number) }
        }
        // Opening turns the readable part of the log into a table.
        _ = try self.open(.skippingDamagedLog)
        try self.salvage(try self.checkFiles(), acceptsLoss: true) {}
        self.events.append(.acceptedLoss(keptIn: self.setAside.realPath(number)))
    }

    private mutating func hasUsableManifest() throws(StoreRepairError) -> Bool {
        do { _ = try self.checkFiles(requiresLog: false) } catch {
            guard case .unusable = error else { throw error }
            return false
        }
        return true
    }

    /// Makes a plan for a store whose tables are intact.
    private func plan(for manifest: Manifest, with make: (inout Survey) throws(StoreRepairError) -> SalvagePlan)
        throws(StoreRepairError)
        -> SalvagePlan
    {
        var survey = Survey(of: try self.open(.salvaging), manifest, lostRanges: [:], acceptsLoss: false)
        return try make(&survey)
    }
}

/// The points of a salvage after which the disk is in a new state. Tests interrupt it at each.
public enum SalvageStep: CaseIterable, Sendable {
    case planned
    case originalsKept
    case planStored
    case tableReplaced
    case written
    case noteRemoved
}
