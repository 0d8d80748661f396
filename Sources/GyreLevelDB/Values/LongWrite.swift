import GyreBase
import GyreStorage
import NIOCore

/// The result of the slow part of a request that the writer has postponed.
///
/// `PostponedWrites` keeps the objects of the request unchanged until it is committed, so the result stays valid.
enum LongWrite: Sendable {
    /// The change of one record. Everything that it adds to value files is already synced.
    struct Change: Sendable {
        let place: RecordPlace
        let wall: WallTime
        let stored: StoredRecord
        var decision: RecordDecision
        var obsoleteRuns: [ObsoleteRun] = []
        var newRuns: [NewRun] = []
        /// The record to store, without the entries of `newRuns`. Nil if the request changes nothing.
        var record: ObjectRecord?
        /// Nil unless `record` has been written to a value file.
        var valuePlace: ValuePlace?
    }

    indirect case change(Change)
    /// The hint that the request wants to drop.
    case hint(StoredRecord)
    /// The runs (separately stored journal entries) of the objects that the request removes.
    case removal([ObjectName: [ObsoleteRun]])
    /// The objects in the range of a listing that were found intact, including their runs.
    case listing(verified: Set<ObjectName>)
    /// The entries of the expiry index that a query selects; nil if the scan met damage.
    case endings(ExpiryIndex.Entries?)
}

/// Reads, merges, writes and syncs for postponed requests, one at a time. Confined to its thread.
struct LongWritePreparer: ~Copyable {
    private let engine: LevelDBEngine
    private var values: ValueWriter

    init(_ engine: LevelDBEngine) {
        self.engine = engine
        self.values = ValueWriter(engine.values, as: .longPreparer)
        self.values.pace = .steady
    }

    /// Prepares the first of the `PostponedWrites`. All earlier writes to its objects must have been committed.
    mutating func prepare(_ request: StorageRequest) throws(StorageFailure) -> LongWrite {
        switch request {
        case .remove(_, let objects): return .removal(try self.runs(of: objects.map(\.name)))
        case .endings(_, let range): return .endings(try ExpiryIndex.entries(range, of: self.engine))
        case .list(_, let range):
            var verified: Set<ObjectName> = []
            _ = try self.engine.list(range) { name, _ in verified.insert(name) }
            return .listing(verified: verified)
        case .hint(_, .drop(let target, let name, _)):
            return .hint(try self.storedRecord(RecordPlace(name, hintFor: target)))
        case .heal(_, let name, let record):
            let stored = try self.storedRecord(RecordPlace(name))
            let rule = try WriteRule(healing: stored, of: name, with: record, isCommitted: true, in: self.engine)
            return .change(try self.change(stored, by: rule))
        default:
            guard let rule = WriteRule(request) else {
                preconditionFailure("the writer postpones only requests that read or change records")
            }
            let stored = try self.storedRecord(rule.place)
            return .change(try self.change(stored, by: rule))
        }
    }

    /// Call this once the request is committed. Until then, no space is freed in its value file, because LevelDB has
    /// not indexed the new contents.
    mutating func end() { self.values.end() }

    /// Reads the record at `place`. Like the writer, it prefers the cache, which may still have a record that is
    /// damaged on disk.
    private func storedRecord(_ place: RecordPlace) throws(StorageFailure) -> StoredRecord {
        if place.target == nil, let stored = self.engine.cache.storedRecord(place.name) { return stored }
        var scratch = ByteBuffer()
        return try self.engine.storedRecord(place, scratch: &scratch)
    }

    private mutating func change(_ stored: StoredRecord, by rule: WriteRule) throws(StorageFailure) -> LongWrite.Change
    {
        let name = rule.place.name
        let isObject = rule.place.target == nil
        var change = LongWrite.Change(place: rule.place, wall: rule.wall, stored: stored, decision: rule.decide(stored))
        if isObject, let next = change.decision.write, let obsolete = ObsoleteEntries(of: stored, before: next) {
            if obsolete.mayBePart(of: next, mayKeepValue: rule.mayKeepValue) {
                change.decision = rule.decide(try self.engine.whole(stored, of: name))
            }
            if change.decision.write != nil { change.obsoleteRuns = try self.engine.runs(of: name, with: obsolete) }
        }
        guard var record = change.decision.write else { return change }
        if isObject {
            let storeBytesMax = self.engine.options.storeBytesMax
            change.newRuns = try self.values.seal(&record, after: stored, of: name, storeBytesMax: storeBytesMax)
        }
        change.record = record
        if self.engine.keepsApart(record) { change.valuePlace = try self.values.append(record, at: rule.place) }
        try self.values.flush(isSynced: true)
        return change
    }

    private func runs(of names: [ObjectName]) throws(StorageFailure) -> [ObjectName: [ObsoleteRun]] {
        var runs: [ObjectName: [ObsoleteRun]] = [:]
        var scratch = ByteBuffer()
        for name in names {
            let place = RecordPlace(name)
            guard
                let stored = try self.engine.storedRecord(
                    place, scratch: &scratch, bytesMax: CommitWriter.tailBytesMax),
                let obsolete = ObsoleteEntries(of: stored, before: nil)
            else { continue }
            runs[name] = try self.engine.runs(of: name, with: obsolete)
        }
        return runs
    }
}
