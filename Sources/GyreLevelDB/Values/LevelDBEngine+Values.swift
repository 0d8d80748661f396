import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// Access to the large records that are stored in value files.
extension LevelDBEngine {
    /// The result of looking up a key in LevelDB.
    enum StoredValue: Equatable {
        case absent
        case value(ByteBuffer)
        /// The entry is unreadable because of corruption.
        case damaged
    }

    /// Whether a record is stored in a value file.
    func keepsApart(_ record: ObjectRecord) -> Bool {
        record.body.readableBytes > self.options.storeBytesMax
    }

    /// Looks up `key` in LevelDB. Throws on an I/O error.
    func stored(_ key: ByteBuffer) throws(StorageFailure) -> StoredValue {
        do { return try self.database.value(key).map { .value($0) } ?? .absent } catch {
            switch error {
            case .corrupt(let text):
                self.counters.noteDamage(text)
                return .damaged
            case .unreadable(let text): throw StorageFailure("a read from the store failed: \(text)")
            }
        }
    }

    /// Decodes the record of `name` from `value`, which LevelDB returned for `key`. Follows a reference to a value
    /// file.
    func record(_ value: ByteBuffer, of name: ObjectName, at key: ByteBuffer) throws(StorageFailure) -> StoredRecord {
        var value = value
        while let place = ValuePlace(value) {
            if let bytes = try self.values.read(place), case .present(let record) = RecordFormat.read(bytes, name: name)
            {
                return .present(record)
            }
            // The record may have been replaced, and its space freed, since LevelDB returned `value`.
            switch try self.stored(key) {
            case .absent: return .absent
            case .damaged: return .corrupt
            case .value(let latest):
                if latest == value { return .corrupt }
                value = latest
            }
        }
        return RecordFormat.read(value, name: name)
    }

    /// Answers a read of the depth `head` or `headDigest` from the first block of a record in a value file. Returns nil
    /// if the record has to be read in the ordinary way.
    func head(of name: ObjectName, _ depth: ReadDepth, scratch: inout ByteBuffer) throws(StorageFailure)
        -> StorageOutcome?
    {
        guard let place = try self.valuePlace(of: RecordPlace(name), &scratch), let head = try self.head(at: place)
        else {
            return nil
        }
        return CachedRead(head: head.body, ofRecordWith: head.digest, depth: depth).outcome
    }

    /// The record at `place` without its value, read from its first block. The digest is not verified. Returns nil if the
    /// record has to be read whole.
    func head(at place: ValuePlace) throws(StorageFailure) -> ObjectRecord? {
        guard var bytes = try self.values.readBeginning(place, count: Int(ValueFile.blockBytes)),
            bytes.readInteger(as: UInt8.self) == RecordFormat.version, let hash = bytes.readInteger(as: UInt64.self),
            let head = Siblings.head(
                ofRecordBeginningWith: bytes, recordBytes: Int(place.length) - RecordFormat.headBytes),
            let summary = try? Siblings.peek(head)
        else { return nil }
        return ObjectRecord(
            body: head, digest: RecordDigest(rawValue: hash), versionCount: 1, hasExpiry: summary.hasExpiry)
    }

    /// The location of the record at `place` in a value file, or nil if it has none. `scratch` is reused for the
    /// storage key.
    func valuePlace(of place: RecordPlace, _ scratch: inout ByteBuffer) throws(StorageFailure) -> ValuePlace? {
        place.setKey(&scratch)
        guard case .value(let value) = try self.stored(scratch), let found = ValuePlace(value) else { return nil }
        return try self.isIndexed(found, for: place.name) ? found : nil
    }

    /// Whether the index of value files assigns `place` to the object `name`. A damaged LevelDB value may refer to the
    /// location of another object's record.
    func isIndexed(_ place: ValuePlace, for name: ObjectName) throws(StorageFailure) -> Bool {
        guard case .value(let entry) = try self.stored(place.key), let known = ValuePlace.entry(place.key, entry)
        else { return false }
        return known.place == place && known.token == name.token
    }

    /// The locations of the live records in a value file, sorted by offset. Returns nil if that part of the index is
    /// damaged.
    func places(inFile number: UInt64) throws(StorageFailure) -> [ValuePlace]? {
        let start = ValuePlace(file: number, offset: 0, length: 0).key
        let prefix = start.readableBytesView.dropLast(MemoryLayout<UInt64>.size)
        var places: [ValuePlace] = []
        var isDecodable = true
        let isIntact = try self.scan(from: start) { key, value in
            guard key.starts(with: prefix) else { return .end }
            guard let (place, _) = ValuePlace.entry(ByteBuffer(bytes: key), ByteBuffer(bytes: value)) else {
                self.counters.noteDamage("the index of value file \(number) has an invalid entry")
                isDecodable = false
                return .end
            }
            places.append(place)
            return .next
        }
        return isIntact && isDecodable ? places : nil
    }

    /// Frees the disk space of replaced and removed large records. With `mayWait`, a file that has just lost more than
    /// half of its data is left for the next call.
    func sweepValues(mayWait: Bool = true) throws(StorageFailure) {
        for (number, lost) in self.values.due() {
            // Without the complete index, any part of the file may still be in use.
            guard let living = try self.places(inFile: number) else { continue }
            // Skip a file that an open view may read. A view opened later can refer only to places in `living`.
            if self.values.isPinned(number) {
                self.values.putOff(number)
                continue
            }
            // Punching holes is expensive, and a file that has just lost half of its data will probably soon be deleted
            // entirely.
            if !living.isEmpty, lost > living.reduce(0, { $0 + UInt64($1.length) }), mayWait {
                self.values.putOff(number)
                continue
            }
            // The writes that replaced the garbage must be durable before its space is freed.
            if self.options.durability != .always { try self.database.sync() }
            self.values.sweep(number, living: living)
        }
    }
}
