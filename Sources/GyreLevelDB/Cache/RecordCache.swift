import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// Statistics of the record cache since the store was opened.
public struct CacheFigures: Sendable {
    /// Reads that the cache answered.
    public var hits: UInt64 = 0
    /// Reads that went to LevelDB.
    public var misses: UInt64 = 0
}

/// Caches the most recently written or read records, so that most lookups by the writer and by readers bypass LevelDB.
/// It also remembers the names that readers found absent.
///
/// Only the writer changes records, and it updates or invalidates the entry of each record that it writes. Readers see
/// only committed records. A reader may add what it found in LevelDB, unless the writer has since changed a name with
/// the same low token bits.
///
/// Sendable: one lock protects the state. It is held only to evict entries and to copy them. An entry has at most 16
/// KiB, and an eviction copies at most 16 entries within the `RecordSlab`.
final class RecordCache: Sendable {
    /// The result of a cache lookup.
    enum Look {
        case found(StorageOutcome)
        /// A cache miss. The ticket allows the caller to add the result from LevelDB. It is nil if a write to this name
        /// is in progress.
        case missed(Ticket?)
    }

    /// The change counter at the time of a lookup. It prevents a reader from adding a record that has since been
    /// overwritten.
    struct Ticket {
        fileprivate let changes: UInt32
    }

    private struct State: ~Copyable {
        var slab: RecordSlab
        var large: LargeRecords
        var absent: AbsentKeys
        /// Counts the writer's changes, indexed by the low bits of the name's token.
        var changes = [UInt32](repeating: 0, count: 1_024)
        var figures = CacheFigures()

        init(bytesMax: Int, largeBytesMax: Int) {
            let absentBytes = AbsentKeys.share(ofCacheBytes: bytesMax)
            self.slab = RecordSlab(bytesMax: bytesMax - absentBytes)
            self.absent = AbsentKeys(bytesMax: absentBytes)
            self.large = LargeRecords(bytesMax: largeBytesMax)
        }

        func kind(_ name: ObjectName) -> Int { Int(name.token.rawValue & 1_023) }

        /// Invalidates the tickets for `name`, and its entries among the large records and absent keys.
        mutating func noteChange(of name: ObjectName) {
            self.changes[self.kind(name)] &+= 1
            self.large.forget(name)
            self.absent.remove(name)
        }

        /// Whether the writer has left `name` alone since `ticket` was issued.
        func isCurrent(_ ticket: Ticket, for name: ObjectName) -> Bool {
            guard self.changes[self.kind(name)] == ticket.changes else { return false }
            return !self.slab.contains(name)
        }

        mutating func outcome(_ name: ObjectName, _ depth: ReadDepth) -> CachedRead? {
            guard let outcome = self.outcomeFromRecord(name, depth) ?? (self.absent.contains(name) ? .absent : nil)
            else {
                return nil
            }
            self.figures.hits &+= 1
            return outcome
        }

        private mutating func outcomeFromRecord(_ name: ObjectName, _ depth: ReadDepth) -> CachedRead? {
            switch depth {
            case .digest:
                return (self.slab.committedDigest(name) ?? self.large.record(name)?.digest).map(
                    CachedRead.digest)
            case .record, .tail, .head, .headDigest:
                guard let record = self.slab.record(name, isCommitted: true) ?? self.large.record(name),
                    record.startMissing(for: depth) == nil
                else { return nil }
                return CachedRead(record, depth: depth)
            }
        }
    }

    private let state: Mutex<State>

    /// Creates a cache of `bytesMax` bytes. It uses up to `largeBytesMax` more while large records are being read.
    init(bytesMax: Int, largeBytesMax: Int = 0) {
        self.state = Mutex(State(bytesMax: bytesMax, largeBytesMax: largeBytesMax))
    }

    /// Evicts large records that are no longer being read. Call this once a second.
    func age() { _ = self.state.withLock { $0.large.age() } }

    /// The number of records in the slab.
    var count: Int { self.state.withLock { $0.slab.count } }

    var figures: CacheFigures { self.state.withLock { $0.figures } }

    // MARK: - The writer

    /// Prefetches the entries for these tokens, which the writer is about to look up.
    func expect(_ tokens: [Token]) { self.state.withLock { $0.slab.expect(tokens) } }

    /// The cached record of `name`, including changes by the current commit. Returns nil on a cache miss.
    func record(_ name: ObjectName) -> ObjectRecord? {
        self.state.withLock { $0.slab.record(name, isCommitted: false) ?? $0.large.record(name) }
    }

    /// Like `record`, but also answers for a name that is known to be absent. The caller must check
    /// `CommitWriter.overlay` first, which has the uncached changes of the current commit.
    func storedRecord(_ name: ObjectName) -> StoredRecord? {
        self.state.withLock { state -> StoredRecord? in
            if let record = state.slab.record(name, isCommitted: false) { return .present(record) }
            if let record = state.large.record(name) { return .present(record) }
            if state.absent.contains(name) { return .absent }
            return nil
        }
    }

    /// Caches a record that the current commit writes. Returns false if the record was not cached. The cache then has
    /// no entry for `name`, and the writer must call `forget` again once the commit is in the store.
    func keep(_ name: ObjectName, _ record: ObjectRecord) -> Bool {
        self.state.withLock { state in
            state.noteChange(of: name)
            return state.slab.keep(name, record, isCommitted: false)
        }
    }

    /// Invalidates `name`, which the current commit changed. Call this once the commit is in the store.
    func forget(_ name: ObjectName) {
        self.state.withLock { state in
            state.noteChange(of: name)
            state.slab.forget(name)
        }
    }

    /// Makes the entries of the current commit visible to readers. The commit must be in the store. The writer must
    /// also have called `forget` for each changed name that was not cached, because a reader may have added its old
    /// record.
    func endCommit() { self.state.withLock { $0.slab.endCommit() } }

    // MARK: - Readers

    /// Answers a read from the committed entry for `name`. If this returns nil, the caller continues with `look`.
    func outcome(_ name: ObjectName, _ depth: ReadDepth) -> CachedRead? {
        self.state.withLock { $0.outcome(name, depth) }
    }

    /// Returns the cached answer, or a ticket for adding the result from LevelDB. Call this before reading LevelDB.
    func look(_ name: ObjectName, _ depth: ReadDepth) -> Look {
        self.state.withLock { state in
            if let read = state.outcome(name, depth) { return .found(read.outcome) }
            state.figures.misses &+= 1
            if state.slab.contains(name) { return .missed(nil) }
            return .missed(Ticket(changes: state.changes[state.kind(name)]))
        }
    }

    /// Adds a record that was read from LevelDB after `ticket` was issued, unless the record may be stale.
    func add(_ name: ObjectName, _ record: ObjectRecord, _ ticket: Ticket) {
        self.state.withLock { state in
            guard state.isCurrent(ticket, for: name) else { return }
            if record.body.readableBytes > RecordSlab.entryBytesMax { return state.large.keep(name, record) }
            _ = state.slab.keep(name, record, isCommitted: true)
        }
    }

    /// Remembers that LevelDB had no record of `name` after `ticket` was issued, unless that result may be stale.
    func addAbsent(_ name: ObjectName, _ ticket: Ticket) {
        self.state.withLock { state in
            if state.isCurrent(ticket, for: name) { state.absent.insert(name) }
        }
    }
}
