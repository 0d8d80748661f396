import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// Reads that asked the cache of records since the store was opened.
package struct CacheFigures: Sendable {
    /// Answered by it.
    package var hits: UInt64 = 0
    /// Asked of LevelDB.
    package var misses: UInt64 = 0
}

/// The records written or read last, so that most lookups need no LevelDB: the writer's, and those of whoever serves clients.
/// It also remembers the names that readers found absent.
///
/// The writer alone changes records, and what it writes it keeps here or forgets. A reader sees only what is committed,
/// and may add what it found in LevelDB as long as the writer touched nothing of the kind meanwhile. Sendable: one lock,
/// held for the copy of at most 16 KiB, of sixteen times that when entries are spared, and for dropping what makes room.
final class RecordCache: Sendable {
    /// What a look found.
    enum Look {
        /// The answer.
        case found(StorageOutcome)
        /// Nothing. With a ticket, what LevelDB says may be added; without, a write to this very name is under way.
        case missed(Ticket?)
    }

    /// The state of the writes at a look; what was read before a later write is not added.
    struct Ticket {
        fileprivate let changes: UInt32
    }

    private struct State: ~Copyable {
        var slab: RecordSlab
        var large: LargeRecords
        var absent: AbsentKeys
        /// By the low bits of a token: counts what the writer did to names of that kind.
        var changes = [UInt32](repeating: 0, count: 1_024)
        var figures = CacheFigures()

        init(bytesMax: Int, largeBytesMax: Int) {
            let absentBytes = AbsentKeys.share(ofCacheBytes: bytesMax)
            self.slab = RecordSlab(bytesMax: bytesMax - absentBytes)
            self.absent = AbsentKeys(bytesMax: absentBytes)
            self.large = LargeRecords(bytesMax: largeBytesMax)
        }

        func kind(_ name: ObjectName) -> Int { Int(name.token.rawValue & 1_023) }

        /// Invalidates the tickets for `name`, and what is known of it outside the slab.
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

        mutating func outcome(_ name: ObjectName, _ depth: ReadDepth) -> StorageOutcome? {
            var outcome = self.outcomeFromRecord(name, depth)
            if outcome == nil, self.absent.contains(name) { outcome = .absent }
            if outcome != nil { self.figures.hits &+= 1 }
            return outcome
        }

        private mutating func outcomeFromRecord(_ name: ObjectName, _ depth: ReadDepth) -> StorageOutcome? {
            switch depth {
            case .digest, .headDigest:
                return (self.slab.committedDigest(name) ?? self.large.record(name)?.digest).map(
                    StorageOutcome.digest)
            case .record, .tail, .head:
                guard let record = self.slab.record(name, isCommitted: true) ?? self.large.record(name),
                    record.startMissing(for: depth) == nil
                else { return nil }
                return RecordRules.read(.present(record), depth: depth)
            }
        }
    }

    private let state: Mutex<State>

    /// An empty cache of `bytesMax` bytes, and up to `largeBytesMax` more while long records are read.
    init(bytesMax: Int, largeBytesMax: Int = 0) {
        self.state = Mutex(State(bytesMax: bytesMax, largeBytesMax: largeBytesMax))
    }

    /// Lets go of long records that nobody reads; wanted once a second.
    func age() { _ = self.state.withLock { $0.large.age() } }

    /// How many records there are.
    var count: Int { self.state.withLock { $0.slab.count } }

    /// What readers asked so far.
    var figures: CacheFigures { self.state.withLock { $0.figures } }

    // MARK: - The writer

    /// The writer is about to ask for the objects with these tokens.
    func expect(_ tokens: [Token]) { self.state.withLock { $0.slab.expect(tokens) } }

    /// What the writer knows to stand under `name`, the commit under way included; nil when LevelDB must be asked.
    func record(_ name: ObjectName) -> ObjectRecord? {
        self.state.withLock { $0.slab.record(name, isCommitted: false) ?? $0.large.record(name) }
    }

    /// As `record`, but also for a name that is known to be absent. The writer must check its overlay first.
    func storedRecord(_ name: ObjectName) -> StoredRecord? {
        self.state.withLock { state -> StoredRecord? in
            if let record = state.slab.record(name, isCommitted: false) { return .present(record) }
            if let record = state.large.record(name) { return .present(record) }
            if state.absent.contains(name) { return .absent }
            return nil
        }
    }

    /// Keeps what the commit under way writes. False when it is not kept; then nothing is known of `name`, and the writer
    /// must `forget` it once more when the commit is in the store.
    func keep(_ name: ObjectName, _ record: ObjectRecord) -> Bool {
        self.state.withLock { state in
            state.noteChange(of: name)
            return state.slab.keep(name, record, isCommitted: false)
        }
    }

    /// Forgets what was known of `name`, which the commit under way changed; called when that is in the store.
    func forget(_ name: ObjectName) {
        self.state.withLock { state in
            state.noteChange(of: name)
            state.slab.forget(name)
        }
    }

    /// The commit under way is in the store, and what it changed and could not keep was forgotten once more since then: a
    /// reader may have read what stood there before, and added it.
    func endCommit() { self.state.withLock { $0.slab.endCommit() } }

    // MARK: - Readers

    /// The answer to a read of what is committed under `name`; nil when it must be looked for with `look`.
    func outcome(_ name: ObjectName, _ depth: ReadDepth) -> StorageOutcome? {
        self.state.withLock { $0.outcome(name, depth) }
    }

    /// Puts the whole record that is committed under `name` in the place of what `buffer` holds; false when that is not known.
    func copy(_ name: ObjectName, into buffer: inout ByteBuffer) -> Bool {
        buffer.clear()
        return self.state.withLock { state in
            guard let body = state.slab.committedBody(name), !Siblings.isJournal(body) else { return false }
            buffer.writeBytes(body)
            state.figures.hits &+= 1
            return true
        }
    }

    /// The answer, or leave to add what LevelDB says. Called before LevelDB is asked.
    func look(_ name: ObjectName, _ depth: ReadDepth) -> Look {
        self.state.withLock { state in
            if let outcome = state.outcome(name, depth) { return .found(outcome) }
            state.figures.misses &+= 1
            if state.slab.contains(name) { return .missed(nil) }
            return .missed(Ticket(changes: state.changes[state.kind(name)]))
        }
    }

    /// Adds what LevelDB had under `name` after the look that gave `ticket`, unless it may be out of date.
    func add(_ name: ObjectName, _ record: ObjectRecord, _ ticket: Ticket) {
        self.state.withLock { state in
            guard state.isCurrent(ticket, for: name) else { return }
            if record.body.readableBytes > RecordSlab.entryBytesMax { return state.large.keep(name, record) }
            _ = state.slab.keep(name, record, isCommitted: true)
        }
    }

    /// Remembers that LevelDB had no record of `name` after the look that gave `ticket`, unless that may be out of date.
    func addAbsent(_ name: ObjectName, _ ticket: Ticket) {
        self.state.withLock { state in
            if state.isCurrent(ticket, for: name) { state.absent.insert(name) }
        }
    }
}
