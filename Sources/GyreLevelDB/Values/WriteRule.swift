import GyreBase
import GyreStorage
import NIOCore

/// The function by which a request changes one record, for the threads that prepare writes.
struct WriteRule {
    let place: RecordPlace
    /// For a hint, the time at which it was stored.
    private(set) var wall = WallTime(milliseconds: 0)
    /// See `Update.mayKeepValue`.
    private(set) var mayKeepValue = false
    let decide: (StoredRecord) -> RecordDecision

    /// Returns nil for a request that does not change exactly one record, and for `heal`, which has its own initializer
    /// because it must read the disk.
    init?(_ request: StorageRequest) {
        switch request {
        case .update(_, let name, let update):
            self.place = RecordPlace(name)
            self.mayKeepValue = update.mayKeepValue
            self.decide = { RecordRules.update($0, update, name: name) }
        case .merge(_, let name, let record, _, _, let check):
            self.place = RecordPlace(name)
            self.decide = { RecordRules.merge($0, record, name: name, check: check) }
        case .collect(_, let name, let moment, let since, let retires):
            self.place = RecordPlace(name)
            self.decide = {
                RecordRules.collect($0, expiredBefore: moment, datedSince: since, retires: retires, name: name)
            }
        case .hint(_, .keep(let target, let name, let record, let wall)):
            self.place = RecordPlace(name, hintFor: target)
            self.wall = wall
            self.decide = { RecordRules.merge($0, record, name: name, heals: false) }
        case .hint(_, .update(let target, let name, let update, let wall)):
            self.place = RecordPlace(name, hintFor: target)
            self.wall = wall
            self.decide = { RecordRules.update($0, update, name: name) }
        case .heal, .hint, .remove, .list, .endings, .index, .read, .lease, .keep, .transactions, .changes, .figures,
            .checkpoint, .view:
            return nil
        }
    }

    /// Creates the rule for repairing `stored`, which may be corrupt, with `record`. `isCommitted` is false if the
    /// current commit has written `stored`.
    init(
        healing stored: StoredRecord, of name: ObjectName, with record: ByteBuffer, isCommitted: Bool,
        in engine: LevelDBEngine
    )
        throws(StorageFailure)
    {
        self.place = RecordPlace(name)
        var scratch = ByteBuffer()
        if case .present = stored, case .corrupt = try engine.whole(stored, of: name) {
            self.decide = { _ in RecordRules.merge(.corrupt, record, name: name, heals: true) }
        } else if isCommitted, engine.cache.record(name) != nil,
            case .corrupt = try engine.storedRecord(RecordPlace(name), scratch: &scratch)
        {
            // The record is damaged on disk but intact in the cache, so the cached copy is written again.
            self.decide = { stored in
                guard case .present(let known) = stored else {
                    return RecordRules.merge(stored, record, name: name, heals: true)
                }
                return RecordRules.restore(known, record, name: name)
            }
        } else {
            self.decide = { RecordRules.merge($0, record, name: name, heals: true) }
        }
    }
}
