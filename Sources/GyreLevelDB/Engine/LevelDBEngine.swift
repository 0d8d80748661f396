package import GyreBase
package import GyreStorage
package import NIOCore
import Synchronization

/// Why a store could not be opened; each says what to do.
package enum StoreOpenError: Error, Equatable, CustomStringConvertible {
    /// LevelDB refuses, for instance because its files are corrupt.
    case store(StorageFailure)
    /// One of the node's own records in it is unreadable, so the store cannot be trusted with dots.
    case record(String)
    /// The store was written by another node: somebody exchanged or restored directories.
    case owner(found: NodeID, expected: NodeID)
    /// There are objects, but no note of an owner.
    case ownerMissing

    /// The explanation, for a person.
    package var description: String {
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

/// The storage engine on LevelDB: reads from any thread, writes from one (`CommitWriter`).
///
/// Sendable: LevelDB is safe from any thread, and what changes here is atomic.
package final class LevelDBEngine: Sendable {
    /// The settings it was opened with.
    package let options: LevelDBOptions
    /// What a node learns from this disk before its first input.
    package let recovered: RecoveredState
    /// How large the collections are that somebody watches.
    package let collectionSizes = CollectionSizes()
    let database: LevelDB
    let counters = EngineCounters()
    let lookupPace = LookupPace()
    let cache: RecordCache
    let values: ValueFiles
    let views = StoreViews()
    private let keepsFiles: Atomic<Bool>
    /// Bytes of a write that was under way when the last process ended, and was cut off at the start; mostly zero.
    package var bytesCutOff: Int { self.database.bytesCutOff }
    private let path: String

    /// What is left on the disk for this process; nil when the system does not say. What a merge under way has written counts as free,
    /// up to the reserve that is kept for it. Otherwise each merge would make the disk seem full.
    package var room: DiskRoom? {
        let merged = self.database.mergedBytes
        guard let (free, size) = Files.room(self.path) else { return nil }
        let reserved = DiskRoom(freeBytes: free, sizeBytes: size).compactionBytes
        return DiskRoom(freeBytes: free + min(merged, reserved), sizeBytes: size)
    }

    /// Opens or creates the store of `owner` in the directory `path`.
    ///
    /// With `adopting`, the store of another node becomes `owner`'s: its objects stay good, and since `owner` is a new
    /// identity, no dot can be issued twice.
    package init(
        path: String, owner: NodeID, adopting: Bool = false, options: LevelDBOptions
    ) throws(StoreOpenError) {
        self.path = path
        self.options = options
        self.cache = RecordCache(bytesMax: options.recordCacheBytes, largeBytesMax: options.largeCacheBytes)
        self.values = ValueFiles(inDirectory: path)
        self.keepsFiles = Atomic(options.keepsValueFiles)
        do {
            self.database = try LevelDB(path: path, options)
            var recovered = try Self.recover(self.database, owner, adopting, into: self.counters)
            if let author = try Self.beginIncarnation(self.database, options) {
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
    }

    /// Lets large records lie in files of their own from now on. Programs that do not know these must not open the store any more.
    package func keepValueFiles() { self.keepsFiles.store(true, ordering: .relaxed) }

    /// Whether large records lie in files of their own.
    var keepsValueFiles: Bool { self.keepsFiles.load(ordering: .relaxed) }

    /// Lets writes fail for which the disk has no room, instead of waiting for some: the store is to be closed. From any thread.
    func stopWaiting() {
        self.database.stopWaiting()
        self.values.stopWaiting()
    }

    // MARK: - Reads

    /// Looks an object up on the calling thread; blocks for a disk read when the block is not cached.
    /// Sees every write whose reply was given. Asks LevelDB, whatever the cache of records holds. Throws when the system refuses
    /// to read.
    package func read(_ name: ObjectName, _ depth: ReadDepth) throws(StorageFailure) -> StorageOutcome {
        var scratch = ByteBuffer()
        let stored = try self.storedRecord(RecordPlace(name), scratch: &scratch)
        return try self.outcome(ofReading: stored, of: name, depth)
    }

    /// The answer to a read that needs neither LevelDB nor its thread; nil for any other. From any
    /// thread; waits at most for the lock of `RecordCache`, which nobody holds during a system call of ours.
    package func cachedOutcome(_ name: ObjectName, _ depth: ReadDepth) -> StorageOutcome? {
        self.cache.outcome(name, depth)
    }

    /// The same for a whole record, without new memory; false when it has to be asked for.
    package func copyCached(_ name: ObjectName, into buffer: inout ByteBuffer) -> Bool {
        self.cache.copy(name, into: &buffer)
    }

    /// Whether nothing is stored under a name; false if that cannot be determined. It blocks for a disk read on the
    /// calling thread, and leaves a short record, or its absence, in the cache.
    package func lacksRecord(of name: ObjectName) -> Bool {
        var scratch = ByteBuffer()
        // An error is left to the ordinary read that follows.
        guard case .absent? = try? self.readThrough(name, .digest, scratch: &scratch, isOneOfMany: true) else {
            return false
        }
        return true
    }

    /// As `read`, through the cache. Where it `isOneOfMany`, nil for what takes much memory. Also nil if the
    /// record, or the wanted part of its runs, has more than `bytesMax` bytes.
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

    /// As `read`, without judging the record; `scratch` is reused for the storage key.
    package func storedRecord(_ place: RecordPlace, scratch: inout ByteBuffer) throws(StorageFailure) -> StoredRecord {
        try self.storedRecord(place, scratch: &scratch, bytesMax: .max) ?? .corrupt
    }

    /// Nil for a longer one.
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

    /// The bytes of the value at `place`, as far as LevelDB knows; zero when it does not.
    func storedBytes(_ place: RecordPlace) throws(StorageFailure) -> Int {
        var key = ByteBuffer()
        place.setKey(&key)
        guard case .value(let value) = try self.stored(key) else { return 0 }
        return ValuePlace.recordBytes(of: value)
    }

    /// Answers a request that only looks at hints. Returns nil if one of them has more than `bytesMax` bytes.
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
            switch error {
            case .corrupt(let text): self.counters.noteDamage(text)
            case .unreadable(let text): throw StorageFailure("a scan of the store failed: \(text)")
            }
            return false
        }
        return true
    }

    // MARK: - Figures

    /// Objects with at least one value.
    package var keyCount: UInt64 { self.counters.keys.load(ordering: .relaxed) }

    /// Figures as they stand; walks the directory once for the sizes of the files.
    package var figures: StorageFigures {
        var figures = StorageFigures()
        figures.keys = self.keyCount
        figures.tombstones = self.counters.tombstones.load(ordering: .relaxed)
        figures.diskBytes = Files.bytes(inDirectory: self.path)
        figures.corruptRecords = self.counters.corruptRecords.load(ordering: .relaxed)
        figures.isDamaged = self.damage != nil
        figures.commits = self.counters.commits.load(ordering: .relaxed)
        figures.committedWrites = self.counters.committedWrites.load(ordering: .relaxed)
        let filter = self.filterFigures
        figures.filterChecks = filter.checks
        figures.filterNegatives = filter.negatives
        figures.hints = self.counters.hintTotals.backlogs
        return figures
    }

    /// What the Bloom filters did since the store was opened; zero unless the filter is Gyre's own.
    package var filterFigures: FilterFigures {
        FilterFigures(
            checks: self.database.filter?.checks.load(ordering: .relaxed) ?? 0,
            negatives: self.database.filter?.negatives.load(ordering: .relaxed) ?? 0,
            falsePositives: self.counters.falsePositives.load(ordering: .relaxed))
    }

    /// What the cache of records did since the store was opened.
    package var cacheFigures: CacheFigures { self.cache.figures }

    /// What LevelDB said when it last found a file of the store damaged; nil if it never did.
    package var damage: String? { self.counters.damage }

    /// What the group commits since the store was opened took.
    package var commitFigures: CommitFigures { self.counters.commitFigures }

    /// LevelDB's own account of its levels, for an operator.
    package var levelStatistics: String { self.database.property("leveldb.stats") ?? "" }

    /// Rewrites all tables; blocks until done. For tests and measurements.
    package func compact() { self.database.compact() }

    private var maybes: UInt64 {
        guard let filter = self.database.filter else { return 0 }
        return filter.checks.load(ordering: .relaxed) &- filter.negatives.load(ordering: .relaxed)
    }

    // MARK: - Opening

    private static func recover(
        _ database: LevelDB, _ owner: NodeID, _ adopting: Bool, into counters: EngineCounters
    ) throws -> RecoveredState {
        var state = RecoveredState()
        guard let ownerBody = try self.body(.owner, database, "its node ID") else {
            try self.claim(database, owner: owner)
            return state
        }
        guard ownerBody.readableBytes == 8, let found = ownerBody.getInteger(at: ownerBody.readerIndex, as: UInt64.self)
        else { throw StoreOpenError.record("its node ID") }
        if found != owner.rawValue, adopting {
            try self.note(owner, in: database)
        } else if found != owner.rawValue {
            throw StoreOpenError.owner(found: NodeID(rawValue: found), expected: owner)
        }
        if let body = try self.body(.counts, database, "the key counts") {
            guard let counts = try? ObjectCounts(decoding: body) else { throw StoreOpenError.record("the key counts") }
            counters.set(counts)
        }
        if let body = try self.body(.lease, database, "the reserved sequence numbers") {
            guard body.readableBytes == 8, let ceiling = body.getInteger(at: body.readerIndex, as: UInt64.self) else {
                throw StoreOpenError.record("the reserved sequence numbers")
            }
            state.counterFloor = max(1, ceiling)
        }
        if let body = try self.body(.hintTotals, database, "the hint totals") {
            guard let totals = try? HintTotals(decoding: body) else { throw StoreOpenError.record("the hint totals") }
            counters.set(totals)
            state.hints = totals.backlogs
        }
        state.members = try self.body(.members, database, "the members")
        if let body = try self.body(.author, database, "the writer ID") {
            // Without it dots might be issued under a name that a record here no longer vouches for.
            guard let author = RecoveredState.author(from: body) else { throw StoreOpenError.record("the writer ID") }
            state.author = author
        }
        state.isRefilled = try self.body(.refilled, database, "the rebuild") != nil
        // One that cannot be read is as good as none: the index is made up for once more.
        state.hasEndings = (try? self.body(.endings, database, "the expiry index")) != nil
        state.holdsObjects = counters.objectCounts != ObjectCounts()
        state.trees = self.trees(database)
        state.transactions = try database.transactions()
        state.buckets = try self.body(.buckets, database, "the bucket properties")
        state.strictness = try self.body(.strictness, database, "the strict-redis setting")
        state.access = try self.body(.access, database, "the users")
        state.regions = try self.body(.regions, database, "the regions")
        state.missedWrites = try self.body(.missedWrites, database, "the missed writes")
        state.ballots = try self.body(.ballots, database, "the ballot lease")
        state.logRuns = try self.body(.logRuns, database, "the runs of the change log")
        if let body = try self.body(.changes, database, "the change log") {
            state.changes = try LogExtent(decoding: body)
        }
        state.mayHaveForgotten = try self.body(.unsynced, database, "unsynced writes") != nil
        state.ring = try self.body(.ring, database, "the ring")
        state.presence = try self.body(.presence, database, "its last contact with the cluster")
        // What cannot be read is found out anew.
        state.bucketLeaves = try? self.body(.bucketLeaves, database, "the Merkle leaves of buckets")
        state.usage = try? self.body(.usage, database, "the usage of buckets")
        return state
    }

    /// Takes another name for dots, durably, when the last life may have forgotten some that other nodes have seen, and notes what the
    /// next one has to know about this one; nil when the name stays.
    ///
    /// What was cut off the log was promised to nobody if a crash has cut it; if the disk spoilt the last write
    /// instead, that may have held the lease. Without a sync for each write, a cut of power, or a disk that failed,
    /// takes writes that other nodes have got, and leaves a log that ends as if they had never been. A context that
    /// names such a dot without holding it would remove it from the other disks too (docs/internals/causality.md).
    /// Whether that happened nobody can tell from a process that was merely killed, so each life that was not stopped
    /// counts.
    private static func beginIncarnation(_ database: LevelDB, _ options: LevelDBOptions) throws -> NodeID? {
        let mark = NodeRecord.unsynced
        let isMarked = try self.body(mark, database, "unsynced writes") != nil
        let marks = options.mayForgetDots
        var batch = try WriteBatch()
        if marks, !isMarked { batch.put(mark.key, mark.value(ByteBuffer())) }
        if isMarked, !marks { batch.delete(mark.key) }
        var author: NodeID?
        if isMarked || database.bytesCutOff > 0 {
            let name = NodeID(rawValue: UInt64.random(in: 1...UInt64.max))
            batch.put(NodeRecord.author.key, NodeRecord.author.value(ByteBuffer(integer: name.rawValue)))
            author = name
        }
        if batch.count > 0 { try database.write(batch, isSynced: true) }
        return author
    }

    /// About how many bytes of the store are alive: as noted, or all where nothing is. `SpaceState` corrects it.
    private static func liveBytes(_ database: LevelDB) -> Int64 {
        guard let body = try? self.body(.liveBytes, database, "the live bytes"), body.readableBytes == 8,
            let bytes = body.getInteger(at: body.readerIndex, as: Int64.self)
        else { return database.tableBytes }
        return bytes
    }

    private static func body(_ record: NodeRecord, _ database: LevelDB, _ what: String) throws -> ByteBuffer? {
        do {
            guard let value = try database.value(record.key) else { return nil }
            return try record.body(value)
        } catch LookupError.unreadable(let text) {
            throw StorageFailure("cannot read the store's record of \(what): \(text)")
        } catch { throw StoreOpenError.record(what) }
    }

    /// The checkpoints of hash trees; none when one of them is missing, because trees can be built anew.
    private static func trees(_ database: LevelDB) -> [ByteBuffer] {
        guard let mark = try? self.body(.checkpoint, database, "the checkpoint"), mark.readableBytes == 4,
            let count = mark.getInteger(at: mark.readerIndex, as: UInt32.self), count <= 65_536
        else { return [] }
        var trees: [ByteBuffer] = []
        for number in 0..<count {
            guard let tree = try? database.value(StorageKey.checkpoint(number)) else { return [] }
            trees.append(tree)
        }
        return trees
    }

    /// Notes the owner in a store that has none, which must be empty.
    private static func claim(_ database: LevelDB, owner: NodeID) throws {
        var isEmpty = true
        do {
            try database.scan(from: ByteBuffer()) { _, _ in
                isEmpty = false
                return .end
            }
        } catch { throw StorageFailure("a scan of the store failed: \(error)") }
        guard isEmpty else { throw StoreOpenError.ownerMissing }
        try self.note(owner, in: database, isNew: true)
    }

    private static func note(_ owner: NodeID, in database: LevelDB, isNew: Bool = false) throws {
        var batch = try WriteBatch()
        // Where nothing is, no entry is missing.
        if isNew { batch.put(NodeRecord.endings.key, NodeRecord.endings.value(ByteBuffer())) }
        batch.put(NodeRecord.owner.key, NodeRecord.owner.value(ByteBuffer(integer: owner.rawValue)))
        try database.write(batch, isSynced: true)
    }
}
