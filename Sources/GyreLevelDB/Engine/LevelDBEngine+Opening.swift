import GyreBase
import GyreStorage
import NIOCore

/// Reads the node's own records when a store is opened.
extension LevelDBEngine {
    static func recover(
        _ database: LevelDB, _ owner: NodeID, _ adopting: Bool, into counters: EngineCounters
    ) throws -> RecoveredState {
        var state = RecoveredState()
        let acceptsLoss = StoreNotes(store: database.path).has(.acceptLoss)
        guard let ownerBody = try self.body(.owner, database, "its node ID") else {
            if acceptsLoss {
                try self.note(owner, in: database)
                return try self.recover(database, owner, adopting, into: counters)
            }
            try self.claim(database, owner: owner)
            return state
        }
        let found = try self.owner(in: ownerBody)
        guard found == owner || adopting else { throw StoreOpenError.owner(found: found, expected: owner) }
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
            // Without the writer ID, the node might issue dots under an ID whose sequence numbers are no longer
            // reliable.
            guard let author = RecoveredState.author(from: body) else { throw StoreOpenError.record("the writer ID") }
            state.author = author
        }
        state.isRefilled = try self.body(.refilled, database, "the rebuild") != nil
        // An unreadable marker counts as missing, which causes the expiry index to be backfilled again.
        state.hasEndings = (try? self.body(.endings, database, "the expiry index")) != nil
        // After a salvage, the counts are unreliable until the expiry index is complete again.
        state.holdsObjects =
            try counters.objectCounts != ObjectCounts() || !state.hasEndings && self.hasObjects(database)
        if let body = try self.body(.gaps, database, "lost records") {
            guard let gaps = try? GapDocument(decoding: body) else { throw StoreOpenError.record("lost records") }
            state.gaps = gaps
        }
        state.hasLostWrites = state.gaps.mustCompareAll
        // A sector that the disk has lost can look like one that was never written.
        if database.bytesCutOff > 0 { state.gaps.mustCompareAll = true }
        try self.readDocuments(of: database, into: &state)
        return state
    }

    /// Reads the ID of the node that the store belongs to.
    func readOwner() throws(StoreOpenError) -> NodeID {
        guard let body = try? Self.body(.owner, self.database, "its node ID") else { throw .record("its node ID") }
        return try Self.owner(in: body)
    }

    /// Gives the store to a new identity. The objects remain valid, and no dot can be issued twice because `owner` has
    /// not issued any.
    func transfer(to owner: NodeID) throws(StoreOpenError) {
        do { try Self.note(owner, in: self.database) } catch { throw .store(StorageFailure("\(error)")) }
    }

    private static func owner(in body: ByteBuffer) throws(StoreOpenError) -> NodeID {
        guard body.readableBytes == 8, let found = body.getInteger(at: body.readerIndex, as: UInt64.self) else {
            throw .record("its node ID")
        }
        return NodeID(rawValue: found)
    }

    private static func readDocuments(of database: LevelDB, into state: inout RecoveredState) throws {
        state.leases = try self.body(.leases, database, "the members' lease numbers")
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
        // These records are recomputed if they are unreadable.
        state.scrub = try? self.body(.scrub, database, "the scrub")
        state.bucketLeaves = try? self.body(.bucketLeaves, database, "the Merkle leaves of buckets")
        state.usage = try? self.body(.usage, database, "the usage of buckets")
    }

    /// Durably switches to a new writer ID if the previous incarnation may have lost dots that other nodes have seen.
    /// It also records whether this incarnation may lose any. Returns the new ID, or nil if the ID is unchanged.
    ///
    /// Dots can be lost in two ways. First, the log may have been truncated. After a crash, the truncated write was
    /// never acknowledged, but if the disk corrupted it instead, it may have reserved sequence numbers. Second, without
    /// an fsync for each write, a power or disk failure can drop writes that other nodes have received, and leave no
    /// trace in the log.
    ///
    /// A causal context that covers a lost dot would delete its value from the other replicas too
    /// (docs/internals/causality.md). Such a loss cannot be distinguished from a killed process, so every unclean
    /// shutdown counts.
    static func beginIncarnation(
        of owner: NodeID, _ database: LevelDB, _ options: LevelDBOptions, _ state: inout RecoveredState
    ) throws
        -> NodeID?
    {
        let mark = NodeRecord.unsynced
        let isMarked = try self.body(mark, database, "unsynced writes") != nil
        let marks = options.mayForgetDots
        var batch = try WriteBatch()
        if marks, !isMarked { batch.put(mark.key, mark.value(ByteBuffer())) }
        if isMarked, !marks { batch.delete(mark.key) }
        // The change log may lack writes too. It needs a new epoch even if this start fails after removing the mark.
        if isMarked, state.changes.epoch != 0 {
            state.changes.epoch = 0
            batch.put(NodeRecord.changes.key, NodeRecord.changes.value(state.changes.body))
        }
        // An older program does not maintain this count.
        let transactions = ByteBuffer(integer: UInt64(state.transactions.count))
        if (try? self.body(.transactionCount, database, "open transactions")) != transactions {
            batch.put(NodeRecord.transactionCount.key, NodeRecord.transactionCount.value(transactions))
        }
        var author: NodeID?
        if isMarked || database.bytesCutOff > 0 {
            let name = owner.author(drawn: .random(in: 0...UInt64.max))
            batch.put(NodeRecord.author.key, NodeRecord.author.value(ByteBuffer(integer: name.rawValue)))
            author = name
        }
        if batch.count > 0 { try database.write(batch, isSynced: true) }
        return author
    }

    /// Estimates the live bytes from the recorded value, or else from the size of all tables. `SpaceState` corrects it
    /// later.
    static func liveBytes(_ database: LevelDB) -> Int64 {
        guard let body = try? self.body(.liveBytes, database, "the live bytes"), body.readableBytes == 8,
            let bytes = body.getInteger(at: body.readerIndex, as: Int64.self)
        else { return database.tableBytes }
        return bytes
    }

    static func entryEpoch(_ database: LevelDB) throws -> UInt32 {
        try self.body(.entryEpoch, database, "the epoch of the index entries")?.peekInteger() ?? 0
    }

    private static func body(_ record: NodeRecord, _ database: LevelDB, _ what: String) throws -> ByteBuffer? {
        do {
            guard let value = try database.value(record.key) else { return nil }
            return try record.body(value)
        } catch LookupError.unreadable(let text) {
            throw StorageFailure("cannot read the store's record of \(what): \(text)")
        } catch { throw StoreOpenError.record(what) }
    }

    private static func hasObjects(_ database: LevelDB) throws -> Bool {
        var isFound = false
        try database.scan(from: ByteBuffer(integer: StorageTable.objects.rawValue)) { key, _ in
            isFound = key.first == StorageTable.objects.rawValue
            return .end
        }
        return isFound
    }

    /// Records the owner of a store that has none. The store must be empty.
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
        // The expiry index of an empty store is complete.
        if isNew { batch.put(NodeRecord.endings.key, NodeRecord.endings.value(ByteBuffer())) }
        batch.put(NodeRecord.owner.key, NodeRecord.owner.value(ByteBuffer(integer: owner.rawValue)))
        try database.write(batch, isSynced: true)
    }
}
