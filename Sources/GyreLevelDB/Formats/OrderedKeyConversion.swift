import GyreBase
public import GyreStorage
import GyreSystem
import NIOCore

/// Converts the records of buckets that were named `…@ordered` before such names had a meaning.
///
/// These records have other tokens now, and usually other owners. Each becomes a hint for `NodeID.newOwners`, and is
/// removed once that hint is on disk. The store must be opened again afterward.
public struct OrderedKeyConversion {
    /// The limits of the records that are converted together.
    private static let batchRecords = 1_024
    private static let batchBytes = 8 << 20

    private let engine: LevelDBEngine
    private let notes: StoreNotes

    /// `engine` must not have a writer yet.
    public init(of engine: LevelDBEngine) {
        self.engine = engine
        self.notes = StoreNotes(store: engine.database.path)
    }

    /// Whether a conversion has begun and not finished.
    public var isInterrupted: Bool { self.notes.has(.converting) }

    /// Whether the store has an open transaction that may concern an ordered bucket.
    public var hasOpenTransaction: Bool {
        self.engine.recovered.transactions.contains { $0.value.readableBytesView.contains(OrderedBucket.suffix.utf8) }
    }

    /// The name of a bucket that has a record to convert; nil if there is none. This reads all keys of the store.
    public func firstBucket() throws(StorageFailure) -> String? {
        try self.places(from: ByteBuffer(), countMax: 1).first.map { String(buffer: $0.name.bucket) }
    }

    /// Records that the next start must repeat the conversion.
    public func begin() throws(StorageFailure) {
        do { try self.notes.write(.converting) } catch { throw StorageFailure(error.description) }
    }

    /// Converts all records, and returns their number. Repeating an interrupted run is harmless.
    public func run() throws(StorageFailure) -> Int {
        // The Merkle trees have the earlier tokens, so they are built again.
        var batch = try WriteBatch()
        batch.delete(NodeRecord.checkpoint.key)
        try self.engine.database.write(batch, isSynced: true)
        var writer = try CommitWriter(self.engine)
        writer.treeLog = nil
        writer.hintBytesMax = .max

        var count = 0
        var start = ByteBuffer()
        while case let places = try self.places(from: start, countMax: Self.batchRecords), !places.isEmpty {
            let converted = try self.convert(places, &writer)
            places[converted - 1].setKey(&start)
            count += converted
        }
        try writer.end()
        do { try self.notes.remove(.converting) } catch { throw StorageFailure(error.description) }
        return count
    }

    /// Converts as many of `places` as fit in memory, and returns their number.
    private func convert(_ places: [RecordPlace], _ writer: inout CommitWriter) throws(StorageFailure) -> Int {
        let tag = StorageTag(rawValue: 0)
        var hints: [StorageRequest] = []
        var drops: [StorageRequest] = []
        var objects: [(name: ObjectName, digest: RecordDigest?)] = []
        var scratch = ByteBuffer()
        var bytes = 0
        for place in places where bytes < Self.batchBytes {
            var stored = try self.engine.storedRecord(place, scratch: &scratch)
            if place.target == nil { stored = try self.engine.whole(stored, of: place.name) }
            guard case .present(let record) = stored else {
                throw StorageFailure("the record of \(place.name.debugDescription) is corrupt")
            }
            bytes += record.body.readableBytes
            hints.append(.hint(tag, .keep(target: .newOwners, place.name.current, record: record.body, at: .current)))
            if let target = place.target {
                drops.append(.hint(tag, .drop(target: target, place.name, digest: record.digest)))
            } else {
                objects.append((place.name, record.digest))
            }
        }
        try Self.commit(hints, &writer)
        try Self.commit([.remove(tag, objects)] + drops, &writer)
        return hints.count
    }

    private static func commit(_ requests: [StorageRequest], _ writer: inout CommitWriter) throws(StorageFailure) {
        var replies: [StorageReply] = []
        var next = 0
        while next < requests.count { next = try writer.commit(requests, from: next, into: &replies) }
        try writer.sync()
        for reply in replies {
            switch reply.outcome {
            case .merged, .dropped(_, wasDropped: true): break
            case .removed(let removed) where !removed.contains(false): break
            default: throw StorageFailure("the store has refused a converted record")
            }
        }
    }

    /// The first objects and unconverted hints of ordered buckets from a storage key on, with their stored tokens.
    private func places(from start: ByteBuffer, countMax: Int) throws(StorageFailure) -> [RecordPlace] {
        var places: [RecordPlace] = []
        let end = Array(buffer: StorageKey.lowerBound(ofHintsFor: .newOwners))
        let isIntact = try self.engine.scan(from: start) { key, _ in
            guard key.lexicographicallyPrecedes(end), places.count < countMax else { return .end }
            if let place = Self.place(ofOrdered: ByteBuffer(bytes: key)) { places.append(place) }
            return .next
        }
        guard isIntact || places.isEmpty else { throw StorageFailure("a table of the store is damaged") }
        return places
    }

    private static func place(ofOrdered storageKey: ByteBuffer) -> RecordPlace? {
        var rest = storageKey
        let table = rest.readInteger(as: UInt8.self).flatMap(StorageTable.init)
        let target = table == .hints ? rest.readInteger(as: UInt64.self) : nil
        guard table == .objects || table == .hints, let token = rest.readInteger(as: UInt64.self),
            let bucket = rest.readLengthPrefixedSlice(as: UInt8.self), OrderedBucket.isName(bucket),
            let name = try? ObjectName(bucket: bucket, key: rest)
        else { return nil }
        let stored = name.token.rawValue == token ? name : name.withEarlierToken
        return target.map { RecordPlace(stored, hintFor: NodeID(rawValue: $0)) } ?? RecordPlace(stored)
    }
}
