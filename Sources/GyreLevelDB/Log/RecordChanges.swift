import GyreBase
import GyreStorage
import NIOCore

/// Replacing and removing records.
extension CommitWriter {
    mutating func declineOffer() {
        guard let place = self.offer?.place else { return }
        self.offer = nil
        self.values.release(place)
    }

    /// Applies `decide` to the record at `place`, and adds the resulting record to the batch.
    mutating func change(
        _ place: RecordPlace, at wall: WallTime = WallTime(milliseconds: 0),
        mayKeepValue: @autoclosure () -> Bool = false, _ decide: (StoredRecord) -> RecordDecision
    ) throws(StorageFailure) -> StorageOutcome? {
        guard let current = try self.current(place, bytesMax: self.shortBytesMax) else { return self.postpone() }
        if let offer = self.offer, !offer.follows(current) {
            self.declineOffer()
            if offer.place.length > self.shortBytesMax { return self.postpone() }
        }
        if self.offer == nil, current.bodyBytes > self.shortBytesMax { return self.postpone() }
        var decision = self.offer?.decision ?? decide(current)
        let name = place.name
        if place.target == nil, current.mayHaveRuns, let next = decision.write,
            let obsolete = ObsoleteEntries(of: current, before: next)
        {
            if obsolete.range.count > self.shortBytesMax { return self.postpone() }
            if self.runsChanged.contains(name) { return nil }
            if obsolete.mayBePart(of: next, mayKeepValue: mayKeepValue()) {
                decision = decide(try self.engine.whole(current, of: name))
            }
            if decision.write != nil { self.remove(try self.engine.runs(of: name, with: obsolete), of: name) }
        }
        guard var record = decision.write else { return decision.outcome }
        if place.target == nil {
            let storeBytesMax = self.engine.options.storeBytesMax
            let runs = try self.values.seal(&record, after: current, of: name, storeBytesMax: storeBytesMax)
            self.add(runs, of: name)
        }
        if let refusal = try self.replace(current, with: record, in: place, at: wall) { return .refused(refusal) }
        return decision.outcome
    }

    /// Puts a change that another thread has prepared into the batch.
    mutating func apply(_ change: LongWrite.Change) throws(StorageFailure) -> StorageOutcome {
        guard let record = change.record else { return change.decision.outcome }
        self.remove(change.obsoleteRuns, of: change.place.name)
        self.add(change.newRuns, of: change.place.name)
        for run in change.newRuns {
            if let place = run.place { self.values.adopt(run: place) }
        }
        if let place = change.valuePlace {
            self.offer = PreparedWrite(storedValue: nil, stored: change.stored, decision: change.decision, place: place)
        }
        let refusal = try self.replace(change.stored, with: record, in: change.place, at: change.wall)
        return refusal.map(StorageOutcome.refused) ?? change.decision.outcome
    }

    /// Puts `record` into the batch, and updates the counts, the indexes and the cache. Only a hint can be refused.
    private mutating func replace(
        _ current: StoredRecord, with record: ObjectRecord, in place: RecordPlace, at wall: WallTime
    ) throws(StorageFailure) -> StorageRefusal? {
        self.entryScratch.clear()
        var writer = ByteWriter(taking: &self.entryScratch)
        place.writeKey(into: &writer)
        let keyBytes = writer.writerIndex
        let isLarge = self.engine.keepsApart(record)
        if !isLarge { RecordFormat.write(record, into: &writer) }
        self.entryScratch = writer.finish()
        let entryBytes = keyBytes + RecordFormat.headBytes + record.body.readableBytes
        if let target = place.target {
            let old = try self.bytes(of: place, current)
            let bytesMax = self.hintBytesMax
            guard self.hints.bytes &- UInt64(old ?? 0) &+ UInt64(entryBytes) <= bytesMax else {
                return .hintsFull(bytesMax: bytesMax)
            }
            self.hints.replace(target, old: old, new: entryBytes, at: wall)
        } else {
            self.counts.replace(current, with: record)
            if ExpiryIndex.concerns(current, record) {
                self.endings.replace(place.name, current, with: record, in: &self.batch)
            }
            if record.mayHaveIndexedMetadata || current.mayHaveIndexedMetadata || place.name.isOrdered {
                self.endings.replaceFields(place.name, current, with: record, in: &self.batch)
                self.index(place.name, replacing: current, with: record)
            }
            self.recount?.onChange(of: place.name, current, to: record)
        }
        try self.release(place, current)
        if isLarge { try self.putApart(record, at: place) }
        self.batch.put(self.entryScratch, keyBytes: keyBytes)
        self.batchBytes += entryBytes - keyBytes
        if place.target == nil, self.engine.cache.keep(place.name, record) {
            if !self.overlay.isEmpty { self.overlay[place] = nil }
        } else {
            self.overlay[place] = record
        }
        return nil
    }

    /// Stores the record in a value file, and appends its location to the key in `entryScratch`.
    private mutating func putApart(_ record: ObjectRecord, at place: RecordPlace) throws(StorageFailure) {
        let found: ValuePlace
        if let offer = self.offer.take() {
            found = offer.place
            self.values.adopt(found, at: place)
        } else {
            found = try self.values.append(record, at: place)
        }
        var writer = ByteWriter(taking: &self.entryScratch)
        found.write(into: &writer)
        self.entryScratch = writer.finish()
        self.batch.put(found.entry(of: place.name), keyBytes: ValuePlace.keyBytes)
    }

    /// Accounts for `stored` as garbage, and releases its space in a value file when the current commit ends.
    mutating func release(_ place: RecordPlace, _ stored: StoredRecord) throws(StorageFailure) {
        switch stored {
        case .absent: return
        case .present(let record) where record.body.readableBytes <= self.engine.options.storeBytesMax:
            self.batch.garbageBytes += place.bytes(stored)
            return
        case .present, .corrupt: break
        }
        var found = self.values.place(of: place)
        if found == nil { found = try self.engine.valuePlace(of: place, &self.keyScratch) }
        guard let found else {
            self.batch.garbageBytes += place.bytes(stored)
            return
        }
        self.batch.garbageBytes += place.bytes + ValuePlace.bytes + ValuePlace.entryBytes
        self.batch.delete(found.key)
        self.values.release(found)
    }

    /// Removes each object that still has the given digest. This must be the first change in its commit, because it
    /// reads the records from disk.
    mutating func remove(_ objects: [(name: ObjectName, digest: RecordDigest?)]) throws(StorageFailure)
        -> StorageOutcome?
    {
        self.mayWalk = true
        // All objects are looked up first, because a request can only be postponed as a whole.
        var found: [StoredRecord?] = []
        found.reserveCapacity(objects.count)
        var bytesLeft = self.shortBytesMax
        for object in objects {
            let stored = try self.current(RecordPlace(object.name), onDisk: true, bytesMax: Self.tailBytesMax)
            found.append(stored)
            guard self.shortBytesMax < .max, let stored, let obsolete = ObsoleteEntries(of: stored, before: nil) else {
                continue
            }
            if obsolete.range.count > bytesLeft { return self.postpone() }
            bytesLeft -= obsolete.range.count
        }
        var removed: [Bool] = []
        removed.reserveCapacity(objects.count)
        for (object, stored) in zip(objects, found) {
            removed.append(try self.remove(object.name, object.digest, found: stored))
        }
        return .removed(removed)
    }

    private mutating func remove(_ name: ObjectName, _ digest: RecordDigest?, found: StoredRecord?)
        throws(StorageFailure) -> Bool
    {
        let place = RecordPlace(name)
        var current: StoredRecord
        // If the request names the object twice, `found` is stale and `overlay` has the first removal.
        if let found, self.overlay[place] == nil {
            current = found
        } else {
            current = try self.current(place, onDisk: true)
        }
        // A request without a digest targets a record that is unreadable on disk, so it must ignore the cached copy.
        if case .corrupt = current, digest != nil, let known = self.engine.cache.record(name) {
            current = .present(known)
        }
        guard RecordRules.mayDrop(digest == nil ? try self.engine.whole(current, of: name) : current, digest) else {
            return false
        }
        if case .removal(let prepared)? = self.longWrite, let runs = prepared[name] {
            self.remove(runs, of: name)
        } else if let obsolete = ObsoleteEntries(of: current, before: nil) {
            self.remove(try self.engine.runs(of: name, with: obsolete), of: name)
        }
        self.counts.remove(current)
        try self.release(place, current)
        self.endings.replace(name, current, with: nil, in: &self.batch)
        self.endings.replaceFields(name, current, with: nil, in: &self.batch)
        self.index(name, replacing: current, with: nil)
        self.recount?.onChange(of: name, current, to: nil)
        self.treeLog?.noteRemoval(of: name, current)
        place.setKey(&self.keyScratch)
        self.batch.delete(self.keyScratch)
        self.overlay[place] = .some(nil)
        return true
    }
}
