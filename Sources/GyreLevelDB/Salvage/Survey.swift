import GyreBase
import GyreStorage
import GyreSystem
import NIOCore

/// Plans a salvage: finds what the lost ranges may have hidden, and what else depends on them
/// (docs/internals/damage.md#salvage). It reads the damaged store and changes nothing.
///
/// An iterator skips damaged blocks, whereas a lookup fails if such a block may contain a newer entry for its key. A key
/// that the iterator finds but the lookup does not is a *suspect*.
struct Survey {
    /// With more suspects than this, the store is rebuilt instead.
    static let suspectBytesMax = 64 << 20

    private let engine: LevelDBEngine
    private let ranges: [KeyRange]
    /// Whether an operator has settled for what is readable. Suspect objects and node records are then kept.
    private let acceptsLoss: Bool
    private let copies: RecordCopies
    /// Whether the copies are newer than all damaged tables that had node records.
    private let areCopiesCurrent: Bool
    /// The node records that were lost, and are taken from current copies.
    private var restored: Set<NodeRecord> = []
    private var plan = SalvagePlan()
    private var removed: Set<ByteBuffer> = []
    private var suspectBytes = 0

    /// `lostRanges` has the ranges of each damaged table in the manifest.
    init(of engine: LevelDBEngine, _ manifest: Manifest, lostRanges: [UInt64: [KeyRange]], acceptsLoss: Bool) {
        let copies = RecordCopies.read(in: engine.database.path)
        self.engine = engine
        self.ranges = lostRanges.sorted { $0.key < $1.key }.flatMap(\.value)
        self.acceptsLoss = acceptsLoss
        self.copies = copies
        self.areCopiesCurrent = lostRanges.allSatisfy { table, ranges in
            copies.covers(table, of: manifest) || !ranges.contains { $0.overlaps(.node) }
        }
    }

    /// Returns the plan, without its tables. `number` is that of the salvage.
    mutating func makePlan(number: UInt32) throws(StoreRepairError) -> SalvagePlan {
        self.plan.number = number
        try self.acceptsLoss ? self.settleForCopies() : self.restoreNodeRecords()
        for range in self.ranges { try self.findSuspects(in: range) }
        if !self.acceptsLoss, self.hasLost(.transactions) { try self.checkTransactions() }
        var gaps = try self.storedGaps()
        let objects = self.ranges.compactMap(\.objectTokens)
        try self.removeOrphanedRuns(of: objects)
        if self.acceptsLoss || self.hasLost(.hints), try self.recountHints() { gaps.mustCompareAll = true }
        if self.acceptsLoss || self.hasLost(.values), self.engine.values.isUsed { try self.restoreValueIndex() }
        let hasTrees = try self.isTreeLogComplete()
        // Without the trees, every leaf would have to be fetched from all owners, which a rebuild does faster.
        if !hasTrees, !objects.isEmpty, !self.restored.isEmpty {
            throw .unusable("a damaged table contained the node's own records and its Merkle trees")
        }
        if self.acceptsLoss || !hasTrees { self.plan.remove(.checkpoint) }
        if self.acceptsLoss {
            gaps.mustCompareAll = true
            try self.skipLostLeases()
        } else {
            gaps.ranges += objects + self.ranges.flatMap(\.journalTokens)
            if gaps.hasGaps, !gaps.salvages.contains(number) { gaps.salvages.append(number) }
        }
        self.plan.set(.gaps, to: gaps.body)
        // The scrub then runs at full speed, which restores the expiry index and the counts, and finds any other damage.
        self.plan.remove(.endings)
        // The entry of a lost record must not show it to queries. The scrub writes the entries of the others again.
        self.plan.set(.entryEpoch, to: ByteBuffer(integer: UInt32.random(in: 1 ... .max)))
        // As after a power failure, the next start takes a new author ID and begins a new run of the change log.
        self.plan.set(.unsynced, to: ByteBuffer())
        return self.plan
    }

    /// Returns the plan for keeping a store that is an outdated copy.
    mutating func makePlanForOutdatedStore() throws(StoreRepairError) -> SalvagePlan {
        var gaps = try self.storedGaps()
        gaps.mayHaveRevived = true
        return try self.makePlanForLostWrites(gaps)
    }

    /// Returns the plan for a store whose last write was corrupt. That write may have changed any key, and the Merkle
    /// trees have lost it too, so they prove nothing.
    mutating func makePlanForLostWrite() throws(StoreRepairError) -> SalvagePlan {
        var gaps = try self.storedGaps()
        gaps.ranges.append(Token(rawValue: 0)...Token(rawValue: .max))
        gaps.hasLostLastWrite = true
        self.plan.remove(.checkpoint)
        return try self.makePlanForLostWrites(gaps)
    }

    private mutating func makePlanForLostWrites(_ gaps: GapDocument) throws(StoreRepairError) -> SalvagePlan {
        var gaps = gaps
        gaps.mustCompareAll = true
        self.plan.set(.gaps, to: gaps.body)
        self.plan.set(.unsynced, to: ByteBuffer())
        try self.skipLostLeases()
        return self.plan
    }

    private func hasLost(_ table: StorageTable) -> Bool { self.ranges.contains { $0.overlaps(table) } }

    // MARK: - Reading

    private func stored(_ key: ByteBuffer) throws(StoreRepairError) -> LevelDBEngine.StoredValue {
        do { return try self.engine.stored(key) } catch { throw .failed(error) }
    }

    /// Calls `body` with the entries from `start` on, as the iterator finds them.
    private func scan(from start: [UInt8], _ body: (ByteBuffer, ByteBuffer) throws(StoreRepairError) -> ScanStep)
        throws(StoreRepairError)
    {
        var failure: StoreRepairError?
        do {
            _ = try self.engine.scan(from: ByteBuffer(bytes: start)) { key, value in
                do throws(StoreRepairError) { return try body(ByteBuffer(bytes: key), ByteBuffer(bytes: value)) } catch
                {
                    failure = error
                    return .end
                }
            }
        } catch { throw .failed(error) }
        if let failure { throw failure }
    }

    /// Calls `body` with the entries of a table that remain after the salvage.
    private func visit(_ table: StorageTable, _ body: (ByteBuffer, ByteBuffer) -> Void) throws(StoreRepairError) {
        try self.scan(from: [table.rawValue]) { key, value in
            guard key.readableBytesView.first == table.rawValue else { return .end }
            if !self.removed.contains(key) { body(key, value) }
            return .next
        }
    }

    /// The newest contents of a node record that are readable or have been restored.
    private func lastBody(of record: NodeRecord) throws(StoreRepairError) -> ByteBuffer? {
        if self.restored.contains(record) { return self.copies.bodies[record] }
        var body: ByteBuffer?
        try self.scan(from: Array(record.key.readableBytesView)) { key, value in
            if key == record.key { body = try? record.body(value) }
            return .end
        }
        return body
    }

    private func storedGaps() throws(StoreRepairError) -> GapDocument {
        try self.lastBody(of: .gaps).flatMap { try? GapDocument(decoding: $0) } ?? GapDocument()
    }

    // MARK: - Suspects

    /// Takes the node's lost records from their copies, if these are known to be current.
    private mutating func restoreNodeRecords() throws(StoreRepairError) {
        for record in RecordCopies.records where try self.stored(record.key) == .damaged {
            if self.areCopiesCurrent {
                self.restored.insert(record)
                self.plan.remove(record)
                if let body = self.copies.bodies[record] { self.plan.set(record, to: body) }
            } else if record != .checkpoint {
                throw .unusable("a damaged table contained the node's own records")
            }
        }
    }

    /// Replaces lost or outdated settings by copies that may be behind, and removes the corrupt records without one.
    private mutating func settleForCopies() throws(StoreRepairError) {
        let isOutdated = try self.copies.ceiling > self.lastBody(of: .lease)?.peekInteger(as: UInt64.self) ?? 0
        for record in NodeRecord.allCases {
            let isIntact = (try? self.engine.database.value(record.key).map(record.body)) != nil
            if RecordCopies.settings.contains(record), let copy = self.copies.bodies[record], !isIntact || isOutdated {
                self.plan.set(record, to: copy)
            } else if !isIntact {
                let isInDamagedBlock = try self.stored(record.key) == .damaged
                // An earlier version of the users could bring back a revoked permission.
                if !isInDamagedBlock || record == .access { self.plan.remove(record) }
            }
        }
    }

    private mutating func findSuspects(in range: KeyRange) throws(StoreRepairError) {
        var found: [SalvagePlan.Entry] = []
        var bytes = self.suspectBytes
        try self.scan(from: range.first) { key, value throws(StoreRepairError) in
            guard range.contains(key.readableBytesView) else { return .end }
            guard !self.keepsSuspect(key), try self.stored(key) == .damaged else { return .next }
            found.append(SalvagePlan.Entry(key: key, value: value))
            bytes += key.readableBytes + ValuePlace.recordBytes(of: value)
            guard bytes > Self.suspectBytesMax, !self.acceptsLoss else { return .next }
            throw .unusable("the damaged tables cast doubt on more than \(Self.suspectBytesMax >> 20) MiB of records")
        }
        self.suspectBytes = bytes
        // The last key may continue in the next block with a deletion, which hides it from the iterator only.
        let last = ByteBuffer(bytes: range.last)
        if !self.keepsSuspect(last), try self.stored(last) == .damaged {
            found.append(SalvagePlan.Entry(key: last, value: ByteBuffer()))
        }
        for entry in found where self.removed.insert(entry.key).inserted {
            self.plan.removals.append(entry)
            if let suspect = self.suspect(entry) { self.plan.suspects.append(suspect) }
        }
    }

    private func keepsSuspect(_ key: ByteBuffer) -> Bool {
        let table = key.readableBytesView.first.flatMap(StorageTable.init)
        return self.acceptsLoss && (table == .node || table == .objects || table == .journals)
    }

    /// The whole record of a suspect object, if it can be read.
    private func suspect(_ entry: SalvagePlan.Entry) -> SuspectRecord? {
        guard let name = try? StorageKey.name(from: entry.key),
            let stored = try? self.engine.record(entry.value, of: name, at: entry.key),
            case .present(let record)? = try? self.engine.whole(stored, of: name)
        else { return nil }
        return SuspectRecord(name: name, record: record.body)
    }

    // MARK: - What depends on the lost entries

    /// A node that has forgotten a vote must not vote again, so no transaction record may be missing.
    private func checkTransactions() throws(StoreRepairError) {
        var count: UInt64 = 0
        try self.visit(.transactions) { _, _ in count += 1 }
        guard try self.lastBody(of: .transactionCount)?.peekInteger(as: UInt64.self) != count else { return }
        throw .unusable("a damaged table may have contained records of open transactions")
    }

    /// Removes the runs of lost journals, which would otherwise be taken for parts of the recovered ones.
    private mutating func removeOrphanedRuns(of tokens: [ClosedRange<Token>]) throws(StoreRepairError) {
        var orphans: [SalvagePlan.Entry] = []
        for range in tokens {
            try self.scan(from: [StorageTable.journals.rawValue]) { key, value throws(StoreRepairError) in
                var rest = key
                guard rest.readInteger(as: UInt8.self) == StorageTable.journals.rawValue,
                    let keyBytes = rest.readInteger(as: UInt16.self), let token = rest.peekInteger(as: UInt64.self),
                    let bucketBytes = rest.getInteger(at: rest.readerIndex + 8, as: UInt8.self),
                    let name = rest.readSlice(length: 9 + Int(bucketBytes) + Int(keyBytes))
                else { return .end }
                guard range.contains(Token(rawValue: token)) else {
                    let isBefore = token < range.lowerBound.rawValue
                    guard isBefore || keyBytes < .max else { return .end }
                    var next = ByteBuffer(integer: StorageTable.journals.rawValue)
                    next.writeMultipleIntegers(isBefore ? keyBytes : keyBytes + 1, range.lowerBound.rawValue)
                    return .skip(to: next)
                }
                var object = ByteBuffer(integer: StorageTable.objects.rawValue)
                object.writeImmutableBuffer(name)
                let stored = try self.stored(object)
                if stored == .absent || stored == .damaged && !self.acceptsLoss {
                    orphans.append(SalvagePlan.Entry(key: key, value: value))
                }
                return .next
            }
        }
        for entry in orphans where self.removed.insert(entry.key).inserted { self.plan.removals.append(entry) }
    }

    /// Recomputes the totals of the hints. Returns whether they have changed.
    private mutating func recountHints() throws(StoreRepairError) -> Bool {
        let before = try self.lastBody(of: .hintTotals).flatMap { try? HintTotals(decoding: $0) } ?? HintTotals()
        var totals = HintTotals()
        try self.visit(.hints) { key, value in
            guard let target = key.getInteger(at: 1, as: UInt64.self).map(NodeID.init(rawValue:)) else { return }
            let bytes = key.readableBytes + ValuePlace.recordBytes(of: value)
            totals.replace(target, old: nil, new: bytes, at: before[target].since)
        }
        self.plan.set(.hintTotals, to: totals.body)
        return totals != before
    }

    /// Writes the index entries of the value files again. The space of a record without one would be freed.
    private mutating func restoreValueIndex() throws(StoreRepairError) {
        var entries: [SalvagePlan.Entry] = []
        let tokenOffsets: [(StorageTable, Int)] = [(.objects, 1), (.hints, 1 + StorageKey.targetBytes), (.journals, 3)]
        for (table, offset) in tokenOffsets {
            try self.visit(table) { key, value in
                guard let place = ValuePlace(value), let token = key.getInteger(at: offset, as: UInt64.self),
                    self.acceptsLoss || self.ranges.contains(where: { $0.contains(place.key.readableBytesView) })
                else { return }
                var entry = ByteBuffer()
                entry.writeMultipleIntegers(place.length, token)
                entries.append(SalvagePlan.Entry(key: place.key, value: entry))
            }
        }
        self.plan.additions += entries
    }

    /// Whether the stored Merkle trees and their log still describe the store as it was before the damage.
    private func isTreeLogComplete() throws(StoreRepairError) -> Bool {
        var trees = RecoveredTrees()
        let marker = self.restored.contains(.checkpoint) ? self.copies.bodies[.checkpoint] : nil
        let log = self.engine.database.storedTreeLog(
            &trees, excluding: self.removed, marker: marker.map(NodeRecord.checkpoint.value))
        guard let log else { return false }
        return try self.stored(log.nextKey) == .absent
    }

    /// Raises the leases of dots and ballots beyond any that the lost writes can have reserved.
    private mutating func skipLostLeases() throws(StoreRepairError) {
        let leased = try self.lastBody(of: .lease)?.peekInteger(as: UInt64.self) ?? 0
        self.plan.set(.lease, to: ByteBuffer(integer: DotClock.leaseAfterLoss(leased: leased, at: .current)))
        let ceiling = try self.lastBody(of: .ballots)?.peekInteger(as: UInt64.self) ?? 0
        self.plan.set(.ballots, to: ByteBuffer(integer: BallotClock.ceilingAfterLoss(leased: ceiling, at: .current)))
    }
}
