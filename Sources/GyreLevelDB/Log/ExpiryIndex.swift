import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// Maintains the index of deleted and expiring objects (`StorageTable.endings`). Each entry changes in the same write
/// as its record. Confined to the writer.
///
/// An older version without the index leaves it stale. An entry is therefore valid only if the record agrees with it,
/// and `CommitWriter` repairs the mismatches that it finds.
struct ExpiryIndex {
    /// An index entry. `ending` is the deletion or the expiry time of the object `name`, according to its record with
    /// `digest`.
    struct Entry {
        let name: ObjectName
        let ending: Ending
        let digest: RecordDigest?
    }

    typealias Entries = (found: [Entry], behind: EndingPlace?)

    private var key = ByteBuffer()
    /// The earliest expiry that the current commit adds.
    private var earliestAdded: Ending?

    /// Whether replacing `stored` with `record` can change the index. Live objects without an expiry have no entry, so
    /// a typical put needs only this check.
    @inline(__always)
    static func concerns(_ stored: StoredRecord, _ record: ObjectRecord) -> Bool {
        if record.versionCount != 1 || record.hasExpiry { return true }
        guard case .present(let old) = stored else { return false }
        return old.versionCount != 1 || old.hasExpiry
    }

    /// Updates the index when `record` replaces `stored`. A nil `record` means that the object is removed.
    mutating func replace(
        _ name: ObjectName, _ stored: StoredRecord, with record: ObjectRecord?, in batch: inout WriteBatch
    ) {
        let new = record.flatMap { Ending(of: $0) }
        // The index entry of a corrupt record cannot be determined here, so it stays until a listing finds it.
        if case .present(let old) = stored, let before = Ending(of: old) {
            if before != new { self.remove(name, before, in: &batch) }
            batch.garbageBytes += StorageKey.targetBytes + RecordPlace(name).bytes + 8
        }
        if let record, let new { self.put(name, new, record.digest, in: &batch) }
    }

    /// Like `replace`, for the additional entry of a hash in which all fields expire.
    mutating func replaceFields(
        _ name: ObjectName, _ stored: StoredRecord, with record: ObjectRecord?, in batch: inout WriteBatch
    ) {
        let new = record.flatMap { Ending(ofFieldsIn: $0) }
        if case .present(let old) = stored, let before = Ending(ofFieldsIn: old), before != new {
            self.remove(name, before, in: &batch)
        }
        if let record, let new { self.put(name, new, record.digest, in: &batch) }
    }

    /// Adds the entry for `name` and `ending`.
    mutating func put(_ name: ObjectName, _ ending: Ending, _ digest: RecordDigest, in batch: inout WriteBatch) {
        if ending != .deleted { self.earliestAdded = min(self.earliestAdded ?? ending, ending) }
        self.setKey(name, ending)
        let keyBytes = self.key.readableBytes
        self.key.writeInteger(digest.rawValue)
        batch.put(self.key, keyBytes: keyBytes)
    }

    /// Removes the entry for `name` and `ending`.
    mutating func remove(_ name: ObjectName, _ ending: Ending, in batch: inout WriteBatch) {
        self.setKey(name, ending)
        batch.delete(self.key)
    }

    /// Call this once the current commit is in LevelDB, where the next scan will see it.
    mutating func endCommit(_ engine: LevelDBEngine) {
        if let added = self.earliestAdded.take() {
            engine.counters.firstExpiry.withLock { $0 = min($0, added) }
        }
    }

    /// Returns the first entries of `range`, plus one if more exist. If the scan reaches the end of the range, `behind`
    /// is the first position after it. Returns nil if the scan encounters corruption.
    /// Any one thread at a time may call this.
    static func entries(_ range: EndingRange, of engine: LevelDBEngine) throws(StorageFailure) -> Entries? {
        var firstExpiry = Ending.firstExpiry
        if case .expired(from: nil, _, _) = range {
            firstExpiry = engine.counters.firstExpiry.withLock { exchange(&$0, with: Ending(rawValue: .max)) }
        }
        var found: [Entry] = []
        var behind: EndingPlace?
        var first: Ending?
        let isIntact = try engine.scan(from: self.start(of: range, firstExpiry: firstExpiry)) { key, value in
            guard key.first == StorageTable.endings.rawValue else { return .end }
            // Only a corrupt key fails to decode, and it carries no usable information.
            guard let (ending, name) = try? StorageKey.ending(from: ByteBuffer(bytes: key)) else { return .next }
            if first == nil { first = ending }
            // A tombstone scan starts at the last object of the previous page. That object is outside the range, so it
            // is skipped and the scan continues.
            guard range.contains(name, ending) else {
                guard ending != .deleted else { return .next }
                behind = EndingPlace(ending, name)
                return .end
            }
            let digest = ByteBuffer(bytes: value).getInteger(at: 0, as: UInt64.self)
            found.append(Entry(name: name, ending: ending, digest: digest.map { RecordDigest(rawValue: $0) }))
            return found.count <= range.countMax ? .next : .end
        }
        if case .expired(from: nil, _, _) = range {
            let bound = isIntact ? first ?? Ending(rawValue: .max) : firstExpiry
            engine.counters.firstExpiry.withLock { $0 = min($0, bound) }
        }
        return isIntact ? (found, behind) : nil
    }

    /// Whether there is an entry for this object and ending.
    mutating func has(_ entry: Entry, in engine: LevelDBEngine) throws(StorageFailure) -> Bool {
        self.setKey(entry.name, entry.ending)
        guard case .value = try engine.stored(self.key) else { return false }
        return true
    }

    private static func start(of range: EndingRange, firstExpiry: Ending) -> ByteBuffer {
        switch range {
        case .expired(let place?, _, _), .passed(let place, _, _):
            guard let name = place.name else { return StorageKey.lowerBound(of: place.ending) }
            var writer = ByteWriter()
            StorageKey.writeEnding(place.ending, name, into: &writer)
            return writer.finish()
        case .expired: return StorageKey.lowerBound(of: firstExpiry)
        case .tombstones(let token, let after, _):
            guard let after, after.token >= token else { return StorageKey.lowerBound(of: .deleted, from: token) }
            var writer = ByteWriter()
            StorageKey.writeEnding(.deleted, after, into: &writer)
            return writer.finish()
        }
    }

    private mutating func setKey(_ name: ObjectName, _ ending: Ending) {
        self.key.clear()
        var writer = ByteWriter(taking: &self.key)
        StorageKey.writeEnding(ending, name, into: &writer)
        self.key = writer.finish()
    }
}

extension CommitWriter {
    /// Lists entries of the expiry index. It syncs first, because tombstone collection relies on a crash not undoing a
    /// listed delete. Each entry is checked against its record, and stale entries are removed and not listed.
    ///
    /// `EndingRange.passed` is only for counting. It skips the sync, and also the check unless corruption was seen.
    mutating func list(_ range: EndingRange) throws(StorageFailure) -> StorageOutcome? {
        let isOfIndex = if case .passed = range { true } else { false }
        let scanned: ExpiryIndex.Entries?
        if case .endings(let prepared)? = self.longWrite {
            scanned = prepared
        } else if !isOfIndex, self.shortBytesMax < .max {
            // LevelDB steps over every removed entry that it has not compacted yet, which can take a second.
            return self.postpone()
        } else {
            scanned = try ExpiryIndex.entries(range, of: self.engine)
        }
        if !isOfIndex { try self.sync() }
        guard let (entries, behind) = scanned else { return .refused(.corrupt) }
        if range.isOfTombstones { self.mayWalk = true }
        var page = ObjectPage()
        if isOfIndex { page.nextEnding = behind }
        // A corrupt record can leave a stale entry, so the index is trusted only if no corruption was seen.
        let isTrusted = isOfIndex && self.engine.counters.corruptRecords.load(ordering: .relaxed) == 0
        for entry in entries.prefix(range.countMax) {
            guard !isTrusted else {
                page.entries.append(ListedObject(name: entry.name, digest: entry.digest))
                continue
            }
            let stored = try self.current(RecordPlace(entry.name))
            // If the digest matches, the record need not be decoded.
            if case .present(let record) = stored, record.digest == entry.digest || Ending(of: record) == entry.ending,
                let listed = ListedObject(entry.name, stored, range.shape)
            {
                page.entries.append(listed)
            } else {
                self.endings.remove(entry.name, entry.ending, in: &self.batch)
            }
        }
        if entries.count > range.countMax {
            page.next = entries.last?.name
            page.nextEnding = entries.last.map { EndingPlace($0.ending, $0.name) }
        }
        return .listed(page)
    }

    /// Lists objects. An ordered listing, such as the periodic scan of the whole store, also adds missing entries to
    /// the expiry index.
    ///
    /// An entry is missing if an older version of Gyre wrote the object. Collections that keep the counter states of
    /// removed members (`HiddenNumbers`) are also indexed only here, because otherwise each write to them would have to
    /// update the index.
    mutating func list(_ range: ObjectRange) throws(StorageFailure) -> StorageOutcome? {
        guard range.isOrdered else { return try self.engine.list(range, within: ListingLimits()) }
        var limits = ListingLimits(runBytesMax: self.shortBytesMax)
        if case .listing(let verified)? = self.longWrite { limits.verified = verified }
        var ending: [ExpiryIndex.Entry] = []
        // After a salvage, the entries of the sorted indexes are written again.
        let restoresEntries = self.recount != nil
        var sorted: [(name: ObjectName, entries: [SortedIndex.Entry])] = []
        let outcome = try self.engine.list(range, within: limits) { name, record in
            if restoresEntries, SortedIndex.concerns(name, record) {
                sorted.append((name, SortedIndex.entries(of: name, .present(record))))
            }
            if Siblings.hideNumbers(record.body) {
                ending.append(ExpiryIndex.Entry(name: name, ending: .deleted, digest: record.digest))
            }
            for case let when? in [Ending(of: record), Ending(ofFieldsIn: record)] {
                ending.append(ExpiryIndex.Entry(name: name, ending: when, digest: record.digest))
            }
        }
        guard let outcome else { return self.postpone() }
        guard case .listed(let page) = outcome else { return outcome }
        self.recount?.onListed(range, page)
        for object in page.entries where restoresEntries && object.digest == nil {
            sorted.append((object.name, SortedIndex.entries(of: object.name, .corrupt)))
        }
        for (name, entries) in sorted { self.put(entries, of: name) }
        for entry in ending {
            guard let digest = entry.digest, try !self.endings.has(entry, in: self.engine) else { continue }
            self.endings.put(entry.name, entry.ending, digest, in: &self.batch)
        }
        return outcome
    }
}
