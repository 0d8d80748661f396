import GyreBase
public import GyreStorage
import NIOCore
import Synchronization

/// Turns a batch of write requests into one LevelDB write. Each request reads, merges and writes its record in one
/// step.
///
/// A request sees the effects of earlier requests in the batch. A store has at most one writer, so this type is
/// noncopyable. It is confined to one thread.
public struct CommitWriter: ~Copyable {
    let engine: LevelDBEngine
    var batch: WriteBatch
    /// Writes large records to value files.
    var values: ValueWriter
    /// The prepared writes for the next requests to be committed, keyed by request index.
    var prepared: [Int: PreparedWrite] = [:]
    /// The prepared write for the current request, until it is adopted or declined.
    var offer: PreparedWrite?
    /// Requests that exceed `shortBytesMax` and are prepared on another thread, and the requests that wait for them.
    private(set) var postponed = PostponedWrites()
    /// The result that another thread has prepared for a postponed request. That request is executed next.
    private(set) var longWrite: LongWrite?
    private let postponesLongWrites: Bool
    /// Whether the current request has turned out to exceed `shortBytesMax`.
    private var isPostponing = false
    /// The journals whose runs (separately stored entries) the current commit has changed. These changes are not in
    /// LevelDB yet.
    var runsChanged: Set<ObjectName> = []
    /// The index of deleted and expiring objects, ordered by time.
    var endings = ExpiryIndex()
    /// The records that the current commit has written and that are not in the cache. A nil value stands for a removal.
    var overlay: [RecordPlace: ObjectRecord?] = [:]
    var changes: ChangeLog
    var counts: ObjectCounts
    var hints: HintTotals
    var hintBytesMax: UInt64
    /// Present until the scrub has restored the counts and the indexes.
    var recount: Recount?
    var treeLog: TreeLog?
    /// The keys of the stored transaction records.
    var transactionKeys: Set<TransactionKey>
    private var ceiling: UInt64
    var keyScratch = ByteBuffer()
    var entryScratch = ByteBuffer()
    var batchBytes = 0
    private var tablePace: TablePace
    /// The bytes written since `takeMergeCheck` last returned true.
    private var uncheckedBytes = 0
    private var log: LogWriter
    private var unnotedBytes = 0
    private static let liveBytesStep = 1 << 20
    /// Whether the current commit stores one of the node's documents, such as the member list. These are always synced.
    private var mustSync = false
    /// Looks up consecutive objects with one cursor. It is created when the current commit first needs it.
    var walk: RecordWalk?
    var mayWalk = false
    /// The records that `lookAhead` has prefetched for the current commit.
    var ahead: [ObjectName: StoredRecord] = [:]
    /// The records that `lookUpTogether` has prefetched for the next requests, if the disk is slow.
    var together: [ObjectName: StoredRecord] = [:]
    let lookups = Lookups()
    /// The number of commits that will not use a `RecordWalk`, because a recent one was slow.
    var commitsWithoutWalk = 0
    /// The number of upcoming writes whose cache entries are prefetched together.
    private static let expectedMost = 32

    /// The default of `LevelDBOptions.commitBytesMax`. LevelDB itself limits a batch to 4 GiB.
    public static let commitBytesMax = 8 << 20

    /// A journal's record, without the separately stored entries, is shorter than this unless its causal context is
    /// unusually long.
    static let tailBytesMax = 32 << 10

    /// Creates the only writer of `engine`. With `postponesLongWrites`, the owner must prepare the first of the
    /// `postponed` requests and then call `resume`.
    public init(_ engine: LevelDBEngine, postponesLongWrites: Bool = false) throws(StorageFailure) {
        self.engine = engine
        self.postponesLongWrites = postponesLongWrites
        self.batch = try WriteBatch()
        self.log = LogWriter(engine)
        self.values = ValueWriter(engine.values, as: .writer)
        self.tablePace = TablePace(bufferBytes: engine.options.writeBufferBytes)
        self.counts = engine.counters.objectCounts
        self.ceiling = engine.recovered.counterFloor
        self.hints = engine.counters.hintTotals
        self.hintBytesMax = engine.options.hintBytesMax
        self.changes = ChangeLog(engine.recovered.changes)
        self.treeLog = engine.treeLog
        self.recount = engine.recovered.hasEndings ? nil : Recount()
        self.transactionKeys = Set(engine.recovered.transactions.map { TransactionKey(inTable: $0.key) })
    }

    /// True when something was written and not yet synced.
    public var needsSync: Bool { self.log.hasUnsynced }

    /// Executes `requests` from index `start` on, in order, as one atomic write, and appends their replies. It returns
    /// once they are as durable as the store's setting requires. A postponed request gets no reply yet.
    ///
    /// A commit ends early at `commitMax` requests or `commitBytesMax` bytes. The result is the index at which the next
    /// commit continues. After an error, nothing may be acknowledged.
    public mutating func commit(
        _ requests: [StorageRequest], from start: Int, into replies: inout [StorageReply]
    ) throws(StorageFailure) -> Int {
        let (countsBefore, ceilingBefore) = (self.counts, self.ceiling)
        let (hintsBefore, logBefore) = (self.hints, self.changes.extent)
        let transactionsBefore = self.transactionKeys.count
        let end = min(start + self.engine.options.commitMax, requests.count)
        var index = start
        self.batchBytes = 0
        try self.lookAhead(requests[start..<end])
        var lookedAhead = start
        while index < end, self.batchBytes < self.engine.options.commitBytesMax {
            if (index - start).isMultiple(of: Self.expectedMost) {
                self.engine.cache.expect(requests.writtenTokens(in: (index..<end).prefix(Self.expectedMost)))
            }
            let request = requests[index]
            // An ordered listing and a removal read only the disk, but must see all earlier writes. Each therefore
            // begins a new commit.
            if request.seesDiskOnly, self.batch.count > 0 { break }
            if index >= lookedAhead, end - index > 1, self.engine.lookupPace.isSlow {
                lookedAhead = min(end, index + Lookups.widthMax)
                self.lookUpTogether(requests[index..<lookedAhead])
            }
            if !self.prepared.isEmpty { self.offer = self.prepared.removeValue(forKey: index) }
            let outcome = try self.outcomeUnlessLong(of: request)
            self.declineOffer()
            if let outcome = consume outcome {
                self.changes.follow(request, outcome)
                self.treeLog?.follow(request, outcome)
                replies.append(StorageReply(tag: request.tag, outcome: consume outcome))
            } else {
                guard self.isPostponing else { break }
                self.isPostponing = false
                self.postponed.append(request)
            }
            index += 1
        }
        self.endWalk()
        self.logTreeChanges()
        for (position, value) in self.changes.takeEntries() { self.batch.put(ChangeLog.key(position), value) }
        if self.changes.extent != logBefore { self.put(.changes, self.changes.extent.body) }
        if self.counts != countsBefore { self.put(.counts, self.counts.body) }
        if self.ceiling != ceilingBefore { self.put(.lease, ByteBuffer(integer: self.ceiling)) }
        if self.hints != hintsBefore { self.put(.hintTotals, self.hints.body) }
        if self.transactionKeys.count != transactionsBefore {
            self.put(.transactionCount, ByteBuffer(integer: UInt64(self.transactionKeys.count)))
        }
        let awaitsSync = self.awaitsSync(requests, in: start..<index)
        guard self.batch.count > 0 else {
            self.values.end()
            // The batch may be empty because an earlier, unsynced merge stored the same record. It still needs a sync.
            if awaitsSync { try self.sync() }
            return index
        }
        self.noteLiveBytes(after: Self.liveBytesStep)
        // The node's documents and its reserved sequence numbers are always synced, because they change rarely and
        // other nodes rely on them.
        let isSynced = awaitsSync || self.mustSync || self.ceiling != ceilingBefore
        try self.values.flush(isSynced: isSynced)
        try self.log.write(self.batch, isSynced: isSynced)
        self.mustSync = false
        let counters = self.engine.counters
        counters.set(self.counts)
        if self.hints != hintsBefore { counters.set(self.hints) }
        self.endCommit()
        return index
    }

    /// Whether the current commit, which consists of the requests in `range`, must be synced before it is acknowledged.
    private func awaitsSync(_ requests: [StorageRequest], in range: Range<Int>) -> Bool {
        guard self.engine.options.durability == .always else { return false }
        guard requests.arePreparedMerges(in: range) else { return true }
        // Changes to value files need a sync: the log must not refer to a value that is not on disk, and the space of a
        // replaced value is later freed without a further sync.
        return self.values.hasChanges
    }

    private mutating func endCommit() {
        let counters = self.engine.counters
        counters.liveBytes.wrappingAdd(Int64(self.batch.recordBytes - self.batch.garbageBytes), ordering: .relaxed)
        counters.garbageMade.wrappingAdd(Int64(self.batch.garbageBytes), ordering: .relaxed)
        counters.commits.wrappingAdd(1, ordering: .relaxed)
        counters.committedWrites.wrappingAdd(UInt64(self.batch.count), ordering: .relaxed)
        // The 64 bytes per entry account for the key and LevelDB's overhead.
        let written = self.batchBytes - self.values.bytes + self.batch.count * 64
        self.uncheckedBytes += written
        self.values.end()
        if !self.runsChanged.isEmpty { self.runsChanged = [] }
        self.batch.clear()
        let database = self.engine.database
        let isBehind = self.tablePace.isBehind(after: written, at: Mailbox.clock) { database.levelZeroTables }
        if let isBehind { database.setTablesBehind(isBehind) }
        for place in self.overlay.keys where place.target == nil { self.engine.cache.forget(place.name) }
        self.engine.cache.endCommit()
        self.endings.endCommit(self.engine)
        if !self.overlay.isEmpty { self.overlay.removeAll(keepingCapacity: self.overlay.count <= 1_024) }
        // Release the scratch buffer if a huge record has enlarged it.
        if self.entryScratch.capacity > 1 << 20 { self.entryScratch = ByteBuffer() }
    }

    /// Returns true each time that half a memtable has been written.
    mutating func takeMergeCheck() -> Bool {
        guard self.uncheckedBytes >= self.engine.options.writeBufferBytes / 2 else { return false }
        self.uncheckedBytes = 0
        return true
    }

    /// Returns the nanoseconds that the last commit must take in total, to slow down writes. See `TablePace`.
    mutating func takeDelay() -> Int64 { self.tablePace.takeDelay() }

    /// Syncs all unsynced writes. An empty synced write suffices to make LevelDB sync its log.
    public mutating func sync() throws(StorageFailure) {
        guard self.log.hasUnsynced else { return }
        try self.values.sync()
        try self.log.write(self.batch, isSynced: true)
    }

    /// Syncs and records a clean shutdown. This must be the writer's last call.
    public mutating func end() throws(StorageFailure) {
        if self.engine.options.mayForgetDots { self.batch.delete(NodeRecord.unsynced.key) }
        self.noteLiveBytes(after: 1)
        guard self.log.hasUnsynced || self.batch.count > 0 else { return }
        try self.values.sync()
        try self.log.write(self.batch, isSynced: true)
        self.batch.clear()
    }

    /// Stores the estimate of live bytes once `bytes` bytes have been added or removed since it was last stored. A
    /// crash can leave the estimate off by that much, which only causes a late or unnecessary check for garbage.
    private mutating func noteLiveBytes(after bytes: Int) {
        let (new, old) = (self.batch.recordBytes, self.batch.garbageBytes)
        self.unnotedBytes += new + old
        guard self.unnotedBytes >= bytes else { return }
        self.unnotedBytes = 0
        let live = self.engine.counters.liveBytes.load(ordering: .relaxed) + Int64(new - old)
        self.put(.liveBytes, ByteBuffer(integer: live))
    }

    /// Returns the postponed requests, which must be committed next. `write` was prepared for the first of them.
    mutating func resume(with write: LongWrite) -> [StorageRequest] {
        precondition(!self.postponed.requests.isEmpty && self.prepared.isEmpty, "a long write resumes between commits")
        defer { self.postponed = PostponedWrites() }
        self.longWrite = write
        return self.postponed.requests
    }

    /// The current request is postponed if it has to read, write or remove more than this many bytes.
    var shortBytesMax: Int {
        self.postponesLongWrites && self.longWrite == nil ? self.engine.options.shortBytesMax : .max
    }

    /// Postpones the current request, which must not have changed anything yet.
    mutating func postpone() -> StorageOutcome? {
        self.isPostponing = true
        return nil
    }

    private mutating func outcomeUnlessLong(of request: StorageRequest) throws(StorageFailure) -> StorageOutcome? {
        if let longWrite = self.longWrite {
            defer { self.longWrite = nil }
            guard case .change(let change) = longWrite else { return try self.outcome(of: request) }
            return try self.apply(change)
        }
        if self.postponed.blocks(request) { return self.postpone() }
        if self.offer == nil, request.writtenBytes > self.shortBytesMax { return self.postpone() }
        return try self.outcome(of: request)
    }

    /// Executes a request. Returns nil if it is postponed or has to wait for the next commit.
    private mutating func outcome(of request: StorageRequest) throws(StorageFailure) -> StorageOutcome? {
        switch request {
        case .read(_, let name, let depth):
            return try self.engine.read(name, depth)
        case .update(_, let name, let update):
            return try self.change(RecordPlace(name), mayKeepValue: update.mayKeepValue) {
                RecordRules.update($0, update, name: name)
            }
        case .merge(_, let name, let record, let kind, _, let check):
            if kind == .background { self.mayWalk = true }
            return try self.change(RecordPlace(name)) { RecordRules.merge($0, record, name: name, check: check) }
        case .heal(_, let name, let record):
            if self.runsChanged.contains(name) { return nil }
            let place = RecordPlace(name)
            guard let current = try self.current(place, bytesMax: self.shortBytesMax),
                current.runBytes(for: .record) <= self.shortBytesMax
            else { return self.postpone() }
            let isCommitted = self.overlay[place] == nil
            let rule = try WriteRule(
                healing: current, of: name, with: record, isCommitted: isCommitted, in: self.engine)
            return try self.change(place, rule.decide)
        case .collect(_, let name, let moment, let since, let retires):
            return try self.change(RecordPlace(name)) {
                RecordRules.collect($0, expiredBefore: moment, datedSince: since, retires: retires, name: name)
            }
        case .transactions(_, let records):
            self.keep(transactions: records)
            return .kept
        case .checkpoint(_, let request): return self.perform(request)
        case .changes(_, let request): return .changes(self.write(request))
        case .hint(_, let hint): return try self.outcome(of: hint)
        case .remove(_, let objects): return try self.remove(objects)
        case .list(_, let range): return try self.list(range)
        case .index(_, let range, let countMax): return try self.engine.entries(in: range, countMax: countMax)
        case .endings(_, let range): return try self.list(range)
        case .lease(_, let ceiling):
            self.ceiling = max(self.ceiling, ceiling)
            return .leased(ceiling: ceiling)
        case .keep(_, let document, let body):
            self.keep(document, body)
            return .kept
        case .figures:
            return .figures(self.engine.figures)
        case .view(_, let number, let request): return .viewed(try self.engine.outcome(of: request, view: number))
        }
    }

    private mutating func outcome(of hint: HintRequest) throws(StorageFailure) -> StorageOutcome? {
        switch hint {
        case .keep(let target, let name, let record, let wall):
            return try self.change(RecordPlace(name, hintFor: target), at: wall) {
                RecordRules.merge($0, record, name: name, heals: false)
            }
        case .update(let target, let name, let update, let wall):
            return try self.change(RecordPlace(name, hintFor: target), at: wall) {
                RecordRules.update($0, update, name: name)
            }
        case .drop(let target, let name, let digest):
            let place = RecordPlace(name, hintFor: target)
            var found: StoredRecord?
            if case .hint(let stored)? = self.longWrite { found = stored }
            if found == nil { found = try self.current(place, bytesMax: self.shortBytesMax) }
            guard let current = found else { return self.postpone() }
            let drops = RecordRules.mayDrop(current, digest)
            if drops {
                let old = try self.bytes(of: place, current)
                self.hints.replace(target, old: old, new: nil, at: WallTime(milliseconds: 0))
                try self.release(place, current)
                place.setKey(&self.keyScratch)
                self.batch.delete(self.keyScratch)
                self.overlay[place] = .some(nil)
            }
            return .dropped(backlog: self.hints[target], wasDropped: drops)
        case .read, .list:
            return try self.engine.outcome(of: hint, scratch: &self.keyScratch, bytesMax: .max)
        }
    }

    mutating func keep(_ document: StorageRequest.Document, _ body: ByteBuffer) {
        if document == .endings, let counts = self.recount.take()?.result { self.counts = counts }
        self.put(NodeRecord(document), body)
        self.batchBytes += body.readableBytes
        self.mustSync = true
    }

    /// The size that the hint at `place` contributes to the backlog, or nil if there is no hint.
    mutating func bytes(of place: RecordPlace, _ stored: StoredRecord) throws(StorageFailure) -> Int? {
        switch stored {
        case .absent: nil
        case .present: place.bytes(stored)
        case .corrupt: place.bytes + (try self.engine.storedBytes(place))
        }
    }

    mutating func put(_ record: NodeRecord, _ body: ByteBuffer) {
        self.batch.put(record.key, record.value(body))
    }
}
