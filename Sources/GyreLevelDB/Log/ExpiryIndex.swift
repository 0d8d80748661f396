import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// The writer's part in the index of what is dead or will be (`StorageTable.endings`): each entry changes in the same write as its
/// record.
///
/// A program that does not know the index leaves it out of date. So an entry counts only as far as the record says the same, and
/// `CommitWriter` mends what it finds wrong. Confined to the writer.
struct ExpiryIndex {
    /// What an entry says: the object `name` has `ending`, by the record with `digest`.
    struct Entry {
        let name: ObjectName
        let ending: Ending
        let digest: RecordDigest?
    }

    private var key = ByteBuffer()
    /// No object that expires has an earlier ending. LevelDB passes over what was removed and is not merged yet entry by entry, and
    /// those are all at the front, where each look for expired objects begins.
    private(set) var firstExpiry = Ending.firstExpiry

    /// Whether an entry comes or goes when `record` takes the place of what was `stored`. Living objects without an expiry have none, so the
    /// usual put is done with this look.
    @inline(__always)
    static func concerns(_ stored: StoredRecord, _ record: ObjectRecord) -> Bool {
        if record.versionCount != 1 || record.hasExpiry { return true }
        guard case .present(let old) = stored else { return false }
        return old.versionCount != 1 || old.hasExpiry
    }

    /// The record of `name`, so far what was `stored`, becomes `record`, or goes with nil.
    mutating func replace(
        _ name: ObjectName, _ stored: StoredRecord, with record: ObjectRecord?, in batch: inout WriteBatch
    ) {
        let new = record.flatMap { Ending(of: $0) }
        // What a corrupt record was entered as nobody knows; such an entry goes when it is found.
        if case .present(let old) = stored, let before = Ending(of: old) {
            if before != new { self.remove(name, before, in: &batch) }
            batch.garbageBytes += StorageKey.targetBytes + RecordPlace(name).bytes + 8
        }
        if let record, let new { self.put(name, new, record.digest, in: &batch) }
    }

    /// Enters that `name` has `ending`.
    mutating func put(_ name: ObjectName, _ ending: Ending, _ digest: RecordDigest, in batch: inout WriteBatch) {
        if ending != .deleted { self.firstExpiry = min(self.firstExpiry, ending) }
        self.setKey(name, ending)
        let keyBytes = self.key.readableBytes
        self.key.writeInteger(digest.rawValue)
        batch.put(self.key, keyBytes: keyBytes)
    }

    /// Takes away the entry that says that `name` has `ending`.
    mutating func remove(_ name: ObjectName, _ ending: Ending, in batch: inout WriteBatch) {
        self.setKey(name, ending)
        batch.delete(self.key)
    }

    /// The first entries of `range`, one more than it asks for when there are more; or else what lies behind the range.
    /// Returns nil if the scan meets damage.
    mutating func entries(_ range: EndingRange, of engine: LevelDBEngine) throws(StorageFailure) -> (
        found: [Entry], behind: EndingPlace?
    )? {
        var found: [Entry] = []
        var behind: EndingPlace?
        var first: Ending?
        let isIntact = try engine.scan(from: self.start(of: range)) { key, value in
            guard key.first == StorageTable.endings.rawValue else { return .end }
            // No key that was written here is unreadable, and a spoilt one says nothing.
            guard let (ending, name) = try? StorageKey.ending(from: ByteBuffer(bytes: key)) else { return .next }
            if first == nil { first = ending }
            // The object that a question goes on after is no part of the range and has others behind it.
            guard range.contains(name, ending) else {
                guard ending != .deleted else { return .next }
                behind = EndingPlace(ending, name)
                return .end
            }
            let digest = ByteBuffer(bytes: value).getInteger(at: 0, as: UInt64.self)
            found.append(Entry(name: name, ending: ending, digest: digest.map { RecordDigest(rawValue: $0) }))
            return found.count <= range.countMax ? .next : .end
        }
        guard isIntact else { return nil }
        if case .expired(from: nil, _, _) = range { self.firstExpiry = first ?? Ending(rawValue: .max) }
        return (found, behind)
    }

    /// Whether there is an entry for this object and ending.
    mutating func has(_ entry: Entry, in engine: LevelDBEngine) throws(StorageFailure) -> Bool {
        self.setKey(entry.name, entry.ending)
        guard case .value = try engine.stored(self.key) else { return false }
        return true
    }

    private func start(of range: EndingRange) -> ByteBuffer {
        switch range {
        case .expired(let place?, _, _), .passed(let place, _, _):
            guard let name = place.name else { return StorageKey.lowerBound(of: place.ending) }
            var writer = ByteWriter()
            StorageKey.writeEnding(place.ending, name, into: &writer)
            return writer.finish()
        case .expired: return StorageKey.lowerBound(of: self.firstExpiry)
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
    /// Answers from the index, after everything was synced: whoever collects tombstones relies on that none comes back to life.
    ///
    /// Each entry costs a look at its record, but for `passed`. One that is out of date is taken away and not shown.
    mutating func list(_ range: EndingRange) throws(StorageFailure) -> StorageOutcome {
        var isOfIndex = false
        if case .passed = range { isOfIndex = true } else { try self.sync() }
        guard let (entries, behind) = try self.endings.entries(range, of: self.engine) else {
            return .refused(.corrupt)
        }
        if range.isOfTombstones { self.mayWalk = true }
        var page = ObjectPage()
        if isOfIndex { page.nextEnding = behind }
        // A record that could not be read leaves its entry behind.
        let isTrusted = isOfIndex && self.engine.counters.corruptRecords.load(ordering: .relaxed) == 0
        for entry in entries.prefix(range.countMax) {
            guard !isTrusted else {
                page.entries.append(ListedObject(name: entry.name, digest: entry.digest))
                continue
            }
            let stored = try self.current(RecordPlace(entry.name))
            // An equal digest spares the look into the record.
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

    /// Lists objects. An ordered listing, as those are that read through the whole store from time to time, also enters what an older
    /// program has left out of the index, and collections with hidden numbers, which would otherwise cost each write an entry.
    mutating func list(_ range: ObjectRange) throws(StorageFailure) -> StorageOutcome? {
        guard range.isOrdered else { return try self.engine.list(range, within: ListingLimits()) }
        var limits = ListingLimits(runBytesMax: self.shortBytesMax)
        if case .listing(let verified)? = self.longWrite { limits.verified = verified }
        var ending: [ExpiryIndex.Entry] = []
        let outcome = try self.engine.list(range, within: limits) { name, record in
            if Siblings.hideNumbers(record.body) {
                ending.append(ExpiryIndex.Entry(name: name, ending: .deleted, digest: record.digest))
            }
            guard let when = Ending(of: record) else { return }
            ending.append(ExpiryIndex.Entry(name: name, ending: when, digest: record.digest))
        }
        guard let outcome else { return self.postpone() }
        guard case .listed = outcome else { return outcome }
        for entry in ending {
            guard let digest = entry.digest, try !self.endings.has(entry, in: self.engine) else { continue }
            self.endings.put(entry.name, entry.ending, digest, in: &self.batch)
        }
        return outcome
    }
}
