public import GyreBase
public import GyreStorage
import GyreSystem
public import NIOCore
import Synchronization

/// Why a store could not be opened. Each description includes a remedy.
public enum StoreOpenError: Error, Equatable, CustomStringConvertible {
    /// LevelDB cannot open the store, for example because its files are corrupt.
    case store(StorageFailure)
    /// One of the node's metadata records is unreadable, so the node cannot safely issue dots from this store.
    case record(String)
    /// Another node wrote the store. Directories have been swapped or restored.
    case owner(found: NodeID, expected: NodeID)
    /// The store contains objects but no owner record.
    case ownerMissing

    /// What is damaged; nil if the error has another cause.
    var damage: String? {
        switch self {
        case .store(let failure): failure.isCorruption ? failure.description : nil
        case .record(let what): "its record of \(what) is corrupt"
        case .ownerMissing: "it contains data but no record of the node that owns it"
        case .owner: nil
        }
    }

    public var description: String {
        let advice = StorageFailure.refillAdvice
        return switch self {
        case .store(let failure): "\(failure); \(failure.advice)"
        case .record(let what): "the store's record of \(what) is corrupt; \(advice)"
        case .owner(let found, let expected):
            "the store belongs to node \(found), but the data directory belongs to node \(expected); "
                + "restore the original store, or \(advice)"
        case .ownerMissing: "the store contains data but no record of the node that owns it; \(advice)"
        }
    }
}

/// The storage engine on LevelDB. Any thread may read, but only the `CommitWriter` writes.
///
/// Sendable: LevelDB is thread-safe, and the mutable state here is atomic.
public final class LevelDBEngine: Sendable {
    public let options: LevelDBOptions
    /// The state that the node recovers from this store before its first input.
    public let recovered: RecoveredState
    /// Measures the collections that may be near their size limit.
    public let collectionSizes = CollectionSizes()
    let database: LevelDB
    let counters = EngineCounters()
    let lookupPace = LookupPace()
    let cache: RecordCache
    let values: ValueFiles
    let views = StoreViews()
    /// The log of the Merkle trees as it was at startup. The writer continues a copy.
    let treeLog: TreeLog?
    /// See `NodeRecord.entryEpoch`. It is 0 before the first salvage.
    let entryEpoch: UInt32
    /// The bytes that were truncated from the log at startup, because the previous process left a write incomplete.
    /// Usually zero.
    public var bytesCutOff: Int { self.database.bytesCutOff }
    private var path: String { self.database.path }
    private let scrubNanoseconds: Atomic<Int64>

    /// The time in which all files are verified once, in nanoseconds. Thread-safe.
    public var scrubPeriod: Int64 {
        get { self.scrubNanoseconds.load(ordering: .relaxed) }
        set { self.scrubNanoseconds.store(newValue, ordering: .relaxed) }
    }

    /// The disk space that is available to this process, or nil if it cannot be determined. The output of a running
    /// compaction counts as free, up to `DiskRoom.compactionBytes`. Otherwise each compaction would make the disk seem
    /// full.
    public var room: DiskRoom? {
        let merged = self.database.mergedBytes
        guard let (free, size) = Files.room(self.path) else { return nil }
        let reserved = DiskRoom(freeBytes: free, sizeBytes: size).compactionBytes
        return DiskRoom(freeBytes: free + min(merged, reserved), sizeBytes: size)
    }

    /// Opens or creates the store of `owner` in the directory `path`.
    ///
    /// With `adopting`, it also opens the store of another node. The caller must then either use that node's identity
    /// or call `transfer(to:)`. With `maySalvage`, it throws if it meets any damage.
    public init(
        path: String, owner: NodeID, adopting: Bool = false, maySalvage: Bool = false, options: LevelDBOptions
    ) throws(StoreOpenError) {
        self.options = options
        self.scrubNanoseconds = Atomic(options.scrubPeriod)
        self.cache = RecordCache(bytesMax: options.recordCacheBytes, largeBytesMax: options.largeCacheBytes)
        do { self.database = try LevelDB(path: path, options) } catch { throw .store(error) }
        self.values = ValueFiles(in: self.database.directory, isRewriting: options.rewritesValueFiles)
        do {
            var recovered = try Self.recover(self.database, owner, adopting, into: self.counters)
            self.entryEpoch = try Self.entryEpoch(self.database)
            self.treeLog = try self.database.openTreeLog(
                &recovered, isWanted: options.logsTreeChanges, mustBeIntact: maySalvage)
            recovered.suspects = SetAside(in: Directories.parent(of: path)).suspects(of: recovered.gaps.salvages)
            if let author = try Self.beginIncarnation(of: owner, self.database, options, &recovered) {
                recovered.author = author
                recovered.isAuthorUnused = true
            }
            self.counters.liveBytes.store(Self.liveBytes(self.database), ordering: .relaxed)
            self.recovered = recovered
        } catch let error as StoreOpenError {
            throw error
        } catch let error as StorageFailure {
            throw .store(error)
        } catch { throw .store(StorageFailure("\(error)")) }
        self.retireMissingValueFiles()
        if StoreNotes(store: self.path).has(.damagedTables) { self.counters.noteDamagedFile("a table is damaged") }
    }

    /// Opens a store for a `Survey`, without reading or writing anything.
    init(surveying path: String, options: LevelDBOptions, _ mode: LevelDB.Mode) throws(StorageFailure) {
        self.options = options
        self.scrubNanoseconds = Atomic(options.scrubPeriod)
        self.cache = RecordCache(bytesMax: 0, largeBytesMax: 0)
        self.treeLog = nil
        self.entryEpoch = 0
        self.recovered = RecoveredState()
        self.database = try LevelDB(path: path, options, mode)
        self.values = ValueFiles(in: self.database.directory, isRewriting: false)
    }

    /// Keeps new value files from taking the numbers of missing ones, to which records still refer.
    private func retireMissingValueFiles() {
        _ = try? self.scan(from: ValuePlace(file: self.values.last + 1, offset: 0, length: 0).key) { key, value in
            guard let (place, _) = ValuePlace.entry(ByteBuffer(bytes: key), ByteBuffer(bytes: value)) else {
                return .end
            }
            self.values.retire(place.file)
            return .skip(to: ValuePlace(file: place.file &+ 1, offset: 0, length: 0).key)
        }
    }

    /// Writes the contents of the log to a table, and notes that the log is empty. Nothing may be written afterward.
    func emptyLog() {
        self.database.setTablesBehind(true)
        self.database.flush()
        let logs = Manifest.numbers(".log", among: Files.names(inDirectory: self.path))
        guard logs.count == 1, let log = logs.first, Files.size("\(self.path)/\(Manifest.fileName(log, ".log"))") == 0
        else { return }
        // Without the note, the loss of the empty log merely causes a needless rebuild.
        try? StoreNotes(store: self.path).write(.emptyLog, numbers: logs)
    }

    /// Whether a table is known to be damaged, which a salvage at the next start can repair.
    public var hasDamagedTables: Bool { !self.database.damagedTables.isEmpty }

    /// Makes writes fail instead of waiting when the disk is full, so that the store can be closed. Thread-safe.
    func stopWaiting() {
        self.database.stopWaiting()
        self.values.stopWaiting()
    }

    // MARK: - Reads

    /// Reads an object from LevelDB on the calling thread, bypassing the record cache. It may block on the disk, and it
    /// sees every acknowledged write. Throws on an I/O error.
    public func read(_ name: ObjectName, _ depth: ReadDepth) throws(StorageFailure) -> StorageOutcome {
        var scratch = ByteBuffer()
        let stored = try self.storedRecord(RecordPlace(name), scratch: &scratch)
        return try self.outcome(ofReading: stored, of: name, depth)
    }

    /// Answers a read from the record cache, or returns nil on a miss. Any thread may call this. It waits only for the
    /// lock of `RecordCache`, which is never held across an explicit system call.
    public func cachedOutcome(_ name: ObjectName, _ depth: ReadDepth) -> CachedRead? {
        self.cache.outcome(name, depth)
    }

    /// Returns true if no record is stored under `name`, and false if there is one or the lookup fails. It may block on
    /// the disk. The result is added to the cache unless the record is large.
    public func lacksRecord(of name: ObjectName) -> Bool {
        var scratch = ByteBuffer()
        // An error is left to the ordinary read that follows.
        guard case .absent? = try? self.readThrough(name, .digest, scratch: &scratch, isOneOfMany: true) else {
            return false
        }
        return true
    }

    /// Like `read`, but uses the record cache. Returns nil if the record, or the requested part of its journal, exceeds
    /// `bytesMax` bytes.
    ///
    /// Pass `isOneOfMany` when many lookups run concurrently. To limit memory, the result is then also nil if the
    /// record exceeds `Lookups.recordBytesMax` or needs separately stored journal entries.
    func readThrough(
        _ name: ObjectName, _ depth: ReadDepth, scratch: inout ByteBuffer, isOneOfMany: Bool = false,
        bytesMax: Int = .max
    ) throws(StorageFailure) -> StorageOutcome? {
        switch self.cache.look(name, depth) {
        case .found(let outcome): return outcome
        case .missed(let ticket):
            if depth == .head || depth == .headDigest, let head = try self.head(of: name, depth, scratch: &scratch) {
                return head
            }
            let most = isOneOfMany ? min(Lookups.recordBytesMax, bytesMax) : bytesMax
            guard let stored = try self.storedRecord(RecordPlace(name), scratch: &scratch, bytesMax: most) else {
                return nil
            }
            if case .absent = stored, let ticket { self.cache.addAbsent(name, ticket) }
            if case .present(let record) = stored {
                if let ticket { self.cache.add(name, record, ticket) }
                if isOneOfMany, record.startMissing(for: depth) != nil { return nil }
            }
            guard stored.runBytes(for: depth) <= bytesMax else { return nil }
            return try self.outcome(ofReading: stored, of: name, depth)
        }
    }

    /// Like `read`, but returns the record as it is stored. `scratch` is reused for the storage key.
    public func storedRecord(_ place: RecordPlace, scratch: inout ByteBuffer) throws(StorageFailure) -> StoredRecord {
        try self.storedRecord(place, scratch: &scratch, bytesMax: .max) ?? .corrupt
    }

    /// Returns the stored record at `place`, or nil if it exceeds `bytesMax` bytes.
    func storedRecord(_ place: RecordPlace, scratch: inout ByteBuffer, bytesMax: Int) throws(StorageFailure)
        -> StoredRecord?
    {
        place.setKey(&scratch)
        let (maybesBefore, began) = (self.maybes, Mailbox.clock)
        defer { self.lookupPace.note(nanoseconds: Mailbox.clock - began) }
        let value: ByteBuffer
        switch try self.stored(scratch) {
        case .value(let found): value = found
        case .damaged: return .corrupt
        case .absent:
            self.counters.falsePositives.wrappingAdd(self.maybes &- maybesBefore, ordering: .relaxed)
            return .absent
        }
        guard ValuePlace.recordBytes(of: value) <= bytesMax else { return nil }
        let stored = try self.record(value, of: place.name, at: scratch)
        if case .corrupt = stored { self.counters.corruptRecords.wrappingAdd(1, ordering: .relaxed) }
        return stored
    }

    /// The size of the record at `place`, or zero if LevelDB has no readable value for it.
    func storedBytes(_ place: RecordPlace) throws(StorageFailure) -> Int {
        var key = ByteBuffer()
        place.setKey(&key)
        guard case .value(let value) = try self.stored(key) else { return 0 }
        return ValuePlace.recordBytes(of: value)
    }

    /// Answers a read-only request for hints. Returns nil if a hint exceeds `bytesMax` bytes.
    func outcome(of hint: HintRequest, scratch: inout ByteBuffer, bytesMax: Int) throws(StorageFailure)
        -> StorageOutcome?
    {
        switch hint {
        case .read(let target, let name, let depth):
            let stored = try self.storedRecord(
                RecordPlace(name, hintFor: target), scratch: &scratch, bytesMax: bytesMax)
            return stored.map { RecordRules.read($0, depth: depth) }
        case .list(let target, let after, let countMax, let pageBytesMax):
            let limits = ListingLimits(recordBytesMax: bytesMax)
            return try self.hints(for: target, after: after, countMax, pageBytesMax, within: limits)
        case .keep, .update, .drop:
            preconditionFailure("a write among the reads: `Mailbox.append` sorts by `isRead`")
        }
    }

    /// Calls `body` for each entry from `start` on, and returns whether the scan was free of damage.
    ///
    /// LevelDB skips a damaged block and returns the overwritten and deleted entries that the block was hiding. If the
    /// result is false, the caller must therefore trust neither the entries that `body` saw nor the absence of others.
    func scan(
        from start: ByteBuffer, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> ScanStep
    ) throws(StorageFailure) -> Bool {
        do { try self.database.scan(from: start, body) } catch {
            try self.note(failedScan: error)
            return false
        }
        return true
    }

    /// Records the damage that a scan has met, or throws its I/O error.
    func note(failedScan error: LookupError) throws(StorageFailure) {
        switch error {
        case .corrupt(let text): self.counters.noteDamage(text)
        case .unreadable(let text): throw StorageFailure("a scan of the store failed: \(text)")
        }
    }

    // MARK: - Figures

    /// The number of objects with at least one value.
    public var keyCount: UInt64 { self.counters.keys.load(ordering: .relaxed) }

    /// The current statistics. This scans the directory to add up the file sizes.
    public var figures: StorageFigures {
        var figures = StorageFigures()
        figures.keys = self.keyCount
        figures.tombstones = self.counters.tombstones.load(ordering: .relaxed)
        figures.diskBytes = Files.bytes(inDirectory: self.path)
        figures.corruptRecords = self.counters.corruptRecords.load(ordering: .relaxed)
        figures.isDamaged = self.damage != nil || self.hasDamagedTables
        figures.commits = self.counters.commits.load(ordering: .relaxed)
        figures.committedWrites = self.counters.committedWrites.load(ordering: .relaxed)
        let filter = self.filterFigures
        figures.filterChecks = filter.checks
        figures.filterNegatives = filter.negatives
        figures.hints = self.counters.hintTotals.backlogs
        return figures
    }

    /// Bloom filter statistics since the store was opened. They are zero unless Gyre's own filter is in use.
    public var filterFigures: FilterFigures {
        FilterFigures(
            checks: self.database.filter?.checks.load(ordering: .relaxed) ?? 0,
            negatives: self.database.filter?.negatives.load(ordering: .relaxed) ?? 0,
            falsePositives: self.counters.falsePositives.load(ordering: .relaxed))
    }

    /// Record cache statistics since the store was opened.
    public var cacheFigures: CacheFigures { self.cache.figures }

    /// LevelDB's most recent corruption message, or nil if it has found no corruption.
    public var damage: String? { self.counters.damage }

    /// Whether a deleted file has yet to be written again.
    public var hasUnsavedFile: Bool { self.counters.hasUnsavedFile.load(ordering: .relaxed) }

    /// The number of `damaged-N` directories beside the store, as of the last check.
    public var setAsideCount: Int { self.counters.setAsideCount.load(ordering: .relaxed) }

    /// Group commit statistics since the store was opened.
    public var commitFigures: CommitFigures { self.counters.commitFigures }

    /// LevelDB's human-readable statistics of its levels.
    public var levelStatistics: String { self.database.property("leveldb.stats") ?? "" }

    /// Rewrites all tables; blocks until done. For tests and measurements.
    public func compact() { self.database.compact() }

    private var maybes: UInt64 {
        guard let filter = self.database.filter else { return 0 }
        return filter.checks.load(ordering: .relaxed) &- filter.negatives.load(ordering: .relaxed)
    }
}
