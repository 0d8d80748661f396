import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// What a large write comes to if its object stays as it was found, with the record on the disk already.
///
/// It only saves the writer work: where that finds something else, it decides anew, and the record is garbage.
struct PreparedWrite {
    /// What LevelDB had; nil where `stored` is what an earlier write of the same piece leaves.
    let storedValue: LevelDBEngine.StoredValue?
    let stored: StoredRecord
    let decision: RecordDecision
    let place: ValuePlace

    /// Whether it was decided over this.
    func follows(_ current: StoredRecord) -> Bool {
        switch (self.stored, current) {
        case (.absent, .absent): true
        case (.present(let one), .present(let other)):
            one.digest == other.digest && one.body.readableBytes == other.body.readableBytes
        default: false
        }
    }
}

/// Does ahead of the writer what takes long about large writes: reading, copying, hashing, and the way to the disk. Confined to its thread.
struct WritePreparer: ~Copyable {
    /// What the writes of a piece replace stays in memory until its commit; from so many bytes on the writer does the rest.
    private static let storedBytesMax = 32 << 20

    private let engine: LevelDBEngine
    private var values: ValueWriter

    init(_ engine: LevelDBEngine) {
        self.engine = engine
        self.values = ValueWriter(engine.values, as: .preparer)
    }

    /// By their places among `requests`, those that could be prepared. `isSteady` where syncs of the log must not wait behind them.
    mutating func prepare(_ requests: [StorageRequest], isSteady: Bool) throws(StorageFailure) -> [Int: PreparedWrite] {
        guard self.engine.keepsValueFiles else { return [:] }
        // Without a sync the writer is done with smaller ones at once, and here they would wait for one.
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

    /// The piece is committed. Until then its file is not looked through, since LevelDB does not know what lives in it.
    mutating func end() { self.values.end() }

    private func find(_ place: RecordPlace) throws(StorageFailure) -> (LevelDBEngine.StoredValue?, StoredRecord) {
        var key = ByteBuffer()
        place.setKey(&key)
        let stored = try self.engine.stored(key)
        guard case .value(let value) = stored else { return (stored, stored == .absent ? .absent : .corrupt) }
        return (stored, try self.engine.record(value, of: place.name, at: key))
    }

    /// A journal is left to the writer, which postpones it if it is long. Here it would delay all other large writes.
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
