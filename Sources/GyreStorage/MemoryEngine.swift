public import GyreBase
import GyreCausality
public import NIOCore

/// An in-memory store that models the durability of a disk, for the simulator and for tests against the LevelDB engine.
///
/// Writes are staged, and `sync` makes them durable and visible to reads. `publish` makes them visible without a sync.
/// A power failure keeps a prefix of the staged batches, as a log does. The engine is deterministic.
public struct MemoryEngine: Sendable {
    /// The records, encoded as they would be on disk.
    private(set) var durable: [RecordPlace: ByteBuffer] = [:]
    private var ceiling: UInt64 = 1
    private var documents: [StorageRequest.Document: ByteBuffer] = [:]
    private var treeLog = TreeLog(epoch: 1, isStoreEmpty: true)
    /// The records that `treeLog` has written.
    private var treeRecords: [ByteBuffer: ByteBuffer] = [:]
    private var suspects: [SuspectRecord] = []
    private var transactions: [ByteBuffer: ByteBuffer] = [:]
    private var log = ChangeLog(LogExtent())
    private var logEntries: [UInt64: ByteBuffer] = [:]
    private var totals = StoreTotals()
    /// The objects whose index entries damage has taken. An ordered listing restores them.
    private(set) var lostEntries: Set<ObjectName> = []
    private var hasLostEntries = false
    private var views: [UInt64: MemoryView] = [:]

    /// The batches since the last `sync`. `overlay` has the newest staged record of each place (nil if removed).
    private var staged: [Batch] = []
    private(set) var overlay: [RecordPlace: ObjectRecord?] = [:]
    private var stagedTotals = StoreTotals()
    /// One entry for each batch that was published since the last `sync`.
    private var published: [Undo] = []
    private let hintBytesMax: UInt64

    /// Commits, writes and corrupt records since the start.
    private var figures = StorageFigures()

    private struct Batch: Sendable {
        var records: [(place: RecordPlace, value: ByteBuffer?)] = []
        var ceiling: UInt64?
        var totalsAfter = StoreTotals()
        var documents: [(document: StorageRequest.Document, body: ByteBuffer)] = []
        var treeWrites: [TreeLog.Write] = []
        var transactions: [(key: ByteBuffer, value: ByteBuffer?)] = []
        var logEntries: [(position: UInt64, value: ByteBuffer?)] = []
        var writes: UInt64 = 0
    }

    /// The state that a published batch replaced, which a simulated power failure can restore.
    private struct Undo: Sendable {
        let records: [(place: RecordPlace, value: ByteBuffer?)]
        let totals: StoreTotals
        let treeWrites: [TreeLog.Write]
    }

    /// The totals over all records.
    private struct StoreTotals: Sendable {
        var objects = ObjectCounts()
        var hints = HintTotals()
        var log = LogExtent()
    }

    /// Creates an empty store that accepts up to `hintBytesMax` bytes of hints.
    public init(hintBytesMax: UInt64 = 1 << 30) {
        self.hintBytesMax = hintBytesMax
        self.resumeTreeLog()
    }

    // MARK: - Requests

    /// Executes `batch` in order and appends one reply per request.
    ///
    /// Replies to reads may be delivered at once. Replies to writes must wait for the next `sync`.
    public mutating func stage(_ batch: [StorageRequest], into replies: inout [StorageReply]) {
        var changes = Batch()
        replies.reserveCapacity(replies.count + batch.count)
        for request in batch {
            let outcome = self.outcome(of: request, &changes)
            self.log.follow(request, outcome)
            self.treeLog.follow(request, outcome)
            replies.append(StorageReply(tag: request.tag, outcome: outcome))
        }
        for (position, value) in self.log.takeEntries() { changes.logEntries.append((position, value)) }
        self.treeLog.takeWrites { changes.treeWrites.append(($0, $1)) }
        if self.stagedTotals.log != self.log.extent { changes.writes += 1 }
        self.stagedTotals.log = self.log.extent
        guard changes.writes > 0 else { return }
        changes.totalsAfter = self.stagedTotals
        self.staged.append(changes)
    }

    /// Makes everything staged durable and visible.
    public mutating func sync() {
        self.published.removeAll()
        guard !self.staged.isEmpty else { return }
        self.apply(prefix: self.staged.count)
        self.figures.commits += 1
    }

    /// Makes the staged batches visible, but not durable. They must change nothing but records.
    public mutating func publish() {
        guard !self.staged.isEmpty else { return }
        self.apply(prefix: self.staged.count, isSynced: false)
        self.figures.commits += 1
    }

    /// The number of published batches that wait for `sync`.
    public var publishedBatches: Int { self.published.count }

    /// Undoes the published batches after the first `count`, as a power failure would, and returns the objects that
    /// they had changed. The caller must call `crash` next.
    public mutating func losePublished(keepingBatches count: Int) -> [ObjectName] {
        var names: [ObjectName] = []
        while self.published.count > count, let undo = self.published.popLast() {
            for (place, value) in undo.records {
                self.durable[place] = value
                if place.target == nil { names.append(place.name) }
            }
            self.totals = undo.totals
            for (key, value) in undo.treeWrites { self.treeRecords[key] = value }
        }
        return names
    }

    /// The number of staged batches that wait for `sync`.
    public var stagedBatches: Int { self.staged.count }

    /// Simulates a power failure in which only the first `count` staged batches reached the disk.
    ///
    /// Afterwards, `recovered` returns the state that the next process reads.
    public mutating func crash(keepingBatches count: Int) {
        self.apply(prefix: min(max(count, 0), self.staged.count))
        self.published.removeAll()
        self.figures = StorageFigures()
        self.views = [:]
        self.resumeTreeLog()
    }

    /// The state that a node reads from this store at startup.
    public var recovered: RecoveredState {
        var state = RecoveredState(documents: self.documents)
        state.counterFloor = self.ceiling
        state.hints = self.totals.hints.backlogs
        state.holdsObjects = self.totals.objects != ObjectCounts() || !state.gaps.ranges.isEmpty
        state.changes = self.totals.log
        state.hasEndings = !self.hasLostEntries || self.documents[.endings] != nil
        state.suspects = state.gaps.salvages.isEmpty ? [] : self.suspects
        _ = TreeLog(recovering: &state.trees, from: self.treeRecords)
        state.transactions = self.transactions.sorted {
            $0.key.readableBytesView.lexicographicallyPrecedes($1.key.readableBytesView)
        }
        return state
    }

    /// Continues the stored tree log, or begins a new one if that is not valid.
    private mutating func resumeTreeLog() {
        var trees = RecoveredTrees()
        if let stored = TreeLog(recovering: &trees, from: self.treeRecords) {
            self.treeLog = stored
            return
        }
        self.treeRecords = [:]
        self.treeLog = TreeLog(epoch: 1, isStoreEmpty: self.durable.isEmpty && !self.recovered.gaps.hasGaps)
        var records: [ByteBuffer: ByteBuffer] = [:]
        self.treeLog.takeWrites { records[$0] = $1 }
        self.treeRecords = records
    }

    /// Discards the stored Merkle trees, as damage to their records would. The engine must be idle.
    public mutating func loseTrees() {
        self.treeRecords = [:]
        self.resumeTreeLog()
    }

    /// Discards the index entries of all objects, as a salvage can. The engine must be idle.
    public mutating func loseIndexEntries() {
        self.lostEntries = Set(self.places(of: nil).map(\.name))
        self.hasLostEntries = true
        self.documents[.endings] = nil
    }

    /// Replaces a document of an idle engine, as a salvage does.
    public mutating func set(_ document: StorageRequest.Document, to body: ByteBuffer?) {
        self.documents[document] = body
    }

    /// Replaces or removes a record of an idle engine without logging the change, as damage would.
    public mutating func set(_ place: RecordPlace, to record: ByteBuffer?) {
        let old = self.storedRecord(place)
        var value: ByteBuffer?
        if let record {
            value = ByteBuffer(integer: RecordFormat.version)
            value?.writeInteger(RecordDigest(of: record, name: place.name).rawValue)
            value?.writeImmutableBuffer(record)
        }
        if let target = place.target {
            let bytes = value.map { place.bytes + $0.readableBytes }
            self.totals.hints.replace(target, old: self.bytes(of: place, old), new: bytes, at: .ended)
        }
        self.durable[place] = value
        self.totals.objects = ObjectCounts()
        for (_, stored) in self.records {
            if case .present(let record) = stored { self.totals.objects.replace(.absent, with: record) }
            if case .corrupt = stored { self.totals.objects.keys += 1 }
        }
        self.stagedTotals = self.totals
    }

    /// Adds to the records that salvages have removed.
    public mutating func addSuspects(_ records: [SuspectRecord]) {
        self.suspects = self.recovered.suspects + records
    }

    // MARK: - For checkers

    /// The durable objects, including corrupt ones, sorted by storage key.
    public var records: [(name: ObjectName, stored: StoredRecord)] {
        self.places(of: nil).map { ($0.name, self.storedRecord($0)) }
    }

    /// The durable hints for `target`, sorted by storage key.
    public func hints(for target: NodeID) -> [(name: ObjectName, stored: StoredRecord)] {
        self.places(of: target).map { ($0.name, self.storedRecord($0)) }
    }

    /// The durable hint backlogs, sorted by node.
    public var hintBacklogs: [HintBacklog] { self.totals.hints.backlogs }

    /// The durable record of `name`.
    public func storedRecord(_ name: ObjectName) -> StoredRecord { self.storedRecord(RecordPlace(name)) }

    /// How many objects are durable, tombstones included.
    public var objectCount: Int { self.durable.keys.count { $0.target == nil } }

    /// Flips one bit of the durable record of `name`. `bit` is taken modulo the record's length in bits. Returns false
    /// if there is no such record.
    @discardableResult
    public mutating func corrupt(_ name: ObjectName, bit: UInt64 = 77) -> Bool {
        let place = RecordPlace(name)
        guard var value = self.durable[place], value.readableBytes > 0 else { return false }
        let target = bit % (UInt64(value.readableBytes) * 8)
        let index = value.readerIndex + Int(target / 8)
        guard let byte = value.getInteger(at: index, as: UInt8.self) else { return false }
        value.setInteger(byte ^ (1 << UInt8(target % 8)), at: index)
        self.durable[place] = value
        return true
    }

    /// Copies the durable record of one object to the name of another, as a misdirected write would.
    public mutating func misplace(from source: ObjectName, to target: ObjectName) {
        self.durable[RecordPlace(target)] = self.durable[RecordPlace(source)]
    }

    /// The durable record at `place`.
    public func storedRecord(_ place: RecordPlace) -> StoredRecord {
        guard let value = self.durable[place] else { return .absent }
        return RecordFormat.read(value, name: place.name)
    }

    /// The places of all durable records: objects first and then hints, each in storage order.
    public var allPlaces: [RecordPlace] {
        self.totals.hints.backlogs.reduce(into: self.places(of: nil)) { $0 += self.places(of: $1.target) }
    }

    func places(of target: NodeID?) -> [RecordPlace] {
        self.durable.keys.filter { $0.target == target }.sorted { $0.name < $1.name }
    }

    // MARK: - One request

    private mutating func outcome(of request: StorageRequest, _ changes: inout Batch) -> StorageOutcome {
        switch request {
        case .read(_, let name, let depth):
            return self.read(RecordPlace(name), depth)
        case .update(_, let name, let update):
            return self.change(RecordPlace(name), &changes) { RecordRules.update($0, update, name: name) }
        case .merge(_, let name, let record, _, _, let check):
            return self.change(RecordPlace(name), &changes) {
                RecordRules.merge($0, record, name: name, check: check)
            }
        case .heal(_, let name, let record):
            return self.change(RecordPlace(name), &changes) { RecordRules.merge($0, record, name: name, heals: true) }
        case .collect(_, let name, let moment, let since, let retires):
            return self.change(RecordPlace(name), &changes) {
                RecordRules.collect($0, expiredBefore: moment, datedSince: since, retires: retires, name: name)
            }
        case .transactions(_, let batch):
            let records = batch.records
            changes.transactions += records
            changes.writes += UInt64(records.count)
            return .kept
        case .checkpoint(_, let request):
            if case .commit(let documents) = request { changes.documents += documents }
            changes.writes += 1
            return self.treeLog.perform(request)
        case .changes(_, let request): return .changes(self.outcome(of: request, &changes))
        case .hint(_, let hint): return self.outcome(of: hint, &changes)
        case .remove(_, let objects):
            return .removed(objects.map { self.remove($0.name, $0.digest, &changes) })
        case .view(_, let number, let request):
            if case .open = request { self.views[number] = MemoryView(self.durable, self.transactions) }
            if case .close = request { self.views[number] = nil }
            return .viewed(self.views[number]?.outcome(of: request) ?? .closed)
        case .list(_, let range):
            let page = self.list(range)
            if range.isOrdered { self.lostEntries.subtract(page.entries.map(\.name)) }
            return .listed(page)
        case .index(_, let range, let countMax): return .indexed(self.entries(in: range, countMax: countMax))
        case .endings(_, let range): return .listed(self.endings(range))
        case .lease(_, let ceiling):
            changes.ceiling = max(changes.ceiling ?? 0, ceiling)
            changes.writes += 1
            return .leased(ceiling: ceiling)
        case .keep(_, let document, let body):
            changes.documents.append((document, body))
            changes.writes += 1
            return .kept
        case .figures:
            return .figures(self.currentFigures)
        }
    }

    private mutating func outcome(of request: LogRequest, _ changes: inout Batch) -> LogPage {
        let entries = self.logEntries
        if case .read(let start, let bytes) = request {
            return LogPage(self.totals.log, from: start, bytes: bytes) { entries[$0] }
        }
        return self.log.write(request) { range in
            var position = range.lowerBound
            for _ in 0..<ChangeLog.trimMax {
                guard range.contains(position), let entry = entries[position] else { break }
                changes.logEntries.append((position, nil))
                position += UInt64(entry.readableBytes)
            }
            return position
        }
    }

    private mutating func outcome(of hint: HintRequest, _ changes: inout Batch) -> StorageOutcome {
        switch hint {
        case .read(let target, let name, let depth):
            return self.read(RecordPlace(name, hintFor: target), depth)
        case .keep(let target, let name, let record, let wall):
            return self.change(RecordPlace(name, hintFor: target), at: wall, &changes) {
                RecordRules.merge($0, record, name: name, heals: false)
            }
        case .update(let target, let name, let update, let wall):
            return self.change(RecordPlace(name, hintFor: target), at: wall, &changes) {
                RecordRules.update($0, update, name: name)
            }
        case .list(let target, let after, let countMax, let bytesMax):
            let stored = self.places(of: target)
                .filter { place in after.map { $0 < place.name } ?? true }
                .map { ($0.name, self.storedRecord($0)) }
            return .listed(ObjectPage(stored, countMax, bytesMax, .records))
        case .drop(let target, let name, let digest):
            let place = RecordPlace(name, hintFor: target)
            let current = self.current(place)
            let drops = RecordRules.mayDrop(current, digest)
            if drops {
                let old = self.bytes(of: place, current)
                self.stagedTotals.hints.replace(target, old: old, new: nil, at: WallTime(milliseconds: 0))
                changes.records.append((place, nil))
                changes.writes += 1
                self.overlay[place] = .some(nil)
            }
            return .dropped(backlog: self.stagedTotals.hints[target], wasDropped: drops)
        }
    }

    private mutating func remove(_ name: ObjectName, _ digest: RecordDigest?, _ changes: inout Batch) -> Bool {
        let place = RecordPlace(name)
        let current = self.current(place)
        guard RecordRules.mayDrop(current, digest) else { return false }
        self.stagedTotals.objects.remove(current)
        self.treeLog.noteRemoval(of: name, current)
        changes.records.append((place, nil))
        changes.writes += 1
        self.overlay[place] = .some(nil)
        self.lostEntries.remove(name)
        return true
    }

    private mutating func read(_ place: RecordPlace, _ depth: ReadDepth) -> StorageOutcome {
        let stored = self.storedRecord(place)
        if case .corrupt = stored { self.figures.corruptRecords += 1 }
        return RecordRules.read(stored, depth: depth)
    }

    private mutating func current(_ place: RecordPlace) -> StoredRecord {
        if let record = self.overlay[place] { return record.map(StoredRecord.present) ?? .absent }
        let stored = self.storedRecord(place)
        if case .corrupt = stored { self.figures.corruptRecords += 1 }
        return stored
    }

    private mutating func change(
        _ place: RecordPlace, at wall: WallTime = WallTime(milliseconds: 0), _ changes: inout Batch,
        _ decide: (StoredRecord) -> RecordDecision
    ) -> StorageOutcome {
        let current = self.current(place)
        let decision = decide(current)
        guard let record = decision.write else { return decision.outcome }
        var writer = ByteWriter()
        writer.reserveCapacity(minimumWritableBytes: RecordFormat.headBytes + record.body.readableBytes)
        RecordFormat.write(record, into: &writer)
        let value = writer.finish()
        if let target = place.target {
            let old = self.bytes(of: place, current)
            let new = place.bytes + value.readableBytes
            guard self.stagedTotals.hints.bytes &- UInt64(old ?? 0) &+ UInt64(new) <= self.hintBytesMax else {
                return .refused(.hintsFull(bytesMax: self.hintBytesMax))
            }
            self.stagedTotals.hints.replace(target, old: old, new: new, at: wall)
        } else {
            self.stagedTotals.objects.replace(current, with: record)
            if !Footprint(record).isLive { self.lostEntries.remove(place.name) }
        }
        changes.records.append((place, value))
        changes.writes += 1
        self.overlay[place] = record
        return decision.outcome
    }

    /// The size that the hint at `place` contributes to the backlog, or nil if there is no hint.
    private func bytes(of place: RecordPlace, _ stored: StoredRecord) -> Int? {
        switch stored {
        case .absent: nil
        case .present: place.bytes(stored)
        case .corrupt: place.bytes + (self.durable[place]?.readableBytes ?? 0)
        }
    }

    private mutating func apply(prefix count: Int, isSynced: Bool = true) {
        for batch in self.staged[..<count] {
            if !isSynced {
                let replaced = batch.records.map { (place: $0.place, value: self.durable[$0.place]) }
                let treeWrites = batch.treeWrites.map { (key: $0.key, value: self.treeRecords[$0.key]) }
                self.published.append(Undo(records: replaced, totals: self.totals, treeWrites: treeWrites))
            }
            for (place, value) in batch.records { self.durable[place] = value }
            if let ceiling = batch.ceiling { self.ceiling = max(self.ceiling, ceiling) }
            for (document, body) in batch.documents { self.documents[document] = body }
            for (key, value) in batch.treeWrites { self.treeRecords[key] = value }
            for (key, value) in batch.transactions { self.transactions[key] = value }
            for (position, value) in batch.logEntries { self.logEntries[position] = value }
            self.totals = batch.totalsAfter
            self.figures.committedWrites += batch.writes
        }
        (self.stagedTotals, self.log) = (self.totals, ChangeLog(self.totals.log))
        self.staged.removeAll(keepingCapacity: true)
        self.overlay.removeAll(keepingCapacity: true)
    }

    private var currentFigures: StorageFigures {
        var figures = self.figures
        figures.keys = self.totals.objects.keys
        figures.tombstones = self.totals.objects.tombstones
        figures.hints = self.totals.hints.backlogs
        figures.diskBytes = self.durable.values.reduce(0) { $0 + UInt64($1.readableBytes) }
        return figures
    }
}
