import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// The precomputed result of a large write, whose record is already in a value file. It is valid if the object has not
/// changed since.
///
/// This is only an optimization. If the writer finds a different record, it decides again, and the prepared record
/// becomes garbage.
struct PreparedWrite {
    /// The value that LevelDB returned, or nil if `stored` is the result of an earlier write in the same batch.
    let storedValue: LevelDBEngine.StoredValue?
    let stored: StoredRecord
    let decision: RecordDecision
    let place: ValuePlace

    /// Whether `current` is the record on which the decision was based.
    func follows(_ current: StoredRecord) -> Bool {
        switch (self.stored, current) {
        case (.absent, .absent): true
        case (.present(let one), .present(let other)):
            one.digest == other.digest && one.body.readableBytes == other.body.readableBytes
        default: false
        }
    }
}

/// Performs the slow parts of large writes ahead of the writer: reading, copying, hashing and disk I/O. Confined to its
/// thread.
struct WritePreparer: ~Copyable {
    /// The records that a batch replaces stay in memory until its commit. Beyond this many bytes, the remaining writes
    /// are left to the writer.
    private static let storedBytesMax = 32 << 20

    private let engine: LevelDBEngine
    private var values: ValueWriter

    init(_ engine: LevelDBEngine) {
        self.engine = engine
        self.values = ValueWriter(engine.values, as: .preparer)
    }

    /// Returns the writes that could be prepared, keyed by their index in `requests`. Pass `isSteady` if the I/O must
    /// not delay syncs of the log.
    mutating func prepare(_ requests: [StorageRequest], isSteady: Bool) throws(StorageFailure) -> [Int: PreparedWrite] {
        // Preparing a write includes an fsync. If commits are not synced, that wait is worthwhile only for very large
        // writes.
        let least =
            self.engine.options.durability == .always ? StorageRequest.largeBytes : StorageRequest.largePieceBytes
        var prepared: [Int: PreparedWrite] = [:]
        var latest: [RecordPlace: StoredRecord] = [:]
        var storedBytes = 0
        self.values.pace = isSteady ? .steady : .early
        for (index, request) in requests.enumerated()
        where request.writtenBytes >= least && storedBytes < Self.storedBytesMax {
            guard !Self.bringsJournal(request), let rule = WriteRule(request) else { continue }
            let place = rule.place
            var (storedValue, stored): (LevelDBEngine.StoredValue?, StoredRecord) = (nil, .absent)
            if let earlier = latest[place] { stored = earlier } else { (storedValue, stored) = try self.find(place) }
            guard !stored.mayHaveRuns else { continue }
            let decision = rule.decide(stored)
            guard let record = decision.write, record.body.readableBytes > self.engine.options.storeBytesMax,
                !Siblings.isJournal(record.body)
            else { continue }
            if case .present(let old) = stored { storedBytes += old.body.readableBytes }
            latest[place] = .present(record)
            prepared[index] = PreparedWrite(
                storedValue: storedValue, stored: stored, decision: decision,
                place: try self.values.append(record, at: place))
        }
        try self.values.flush(isSynced: true)
        return prepared
    }

    /// Call this once the batch is committed. Until then, no space is freed in its value file, because LevelDB has not
    /// indexed the new contents.
    mutating func end() { self.values.end() }

    private func find(_ place: RecordPlace) throws(StorageFailure) -> (LevelDBEngine.StoredValue?, StoredRecord) {
        var key = ByteBuffer()
        place.setKey(&key)
        let stored = try self.engine.stored(key)
        guard case .value(let value) = stored else { return (stored, stored == .absent ? .absent : .corrupt) }
        return (stored, try self.engine.record(value, of: place.name, at: key))
    }

    /// Whether the request writes a journal. Preparing it here would delay all other large writes, so it is left to the
    /// writer, which postpones it if it is long.
    private static func bringsJournal(_ request: StorageRequest) -> Bool {
        switch request {
        case .update(_, _, .put(let version, _, _, _, _, _, _, _, _, _)),
            .hint(_, .update(_, _, .put(let version, _, _, _, _, _, _, _, _, _), _)):
            version.metadata.appendsTo != nil
        case .merge(_, _, let record, _, _, _), .hint(_, .keep(_, _, let record, _)): Siblings.isJournal(record)
        default: false
        }
    }
}
