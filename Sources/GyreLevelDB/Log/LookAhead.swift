import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

extension CommitWriter {
    /// Fewer deletes than this are looked up one by one.
    private static let deletesLeast = 16
    /// Tombstones are rarely longer than this, so `lookAhead` does not check whether a longer record is a tombstone.
    private static let tombstoneBytesMost = 256
    /// Prefetched records stay in memory until the commit ends. Beyond this many bytes, the rest are looked up one by
    /// one.
    private static let aheadBytesMost = 4 << 20
    private static let commitsAfterSlowWalk = 256

    /// The record at `place`, including changes by the current commit. With `onDisk`, the record cache is bypassed.
    mutating func current(_ place: RecordPlace, onDisk: Bool = false) throws(StorageFailure) -> StoredRecord {
        try self.current(place, onDisk: onDisk, bytesMax: .max) ?? .corrupt
    }

    /// Like `current(_:onDisk:)`, but returns nil if more than `bytesMax` bytes would have to be read from disk.
    mutating func current(_ place: RecordPlace, onDisk: Bool = false, bytesMax: Int) throws(StorageFailure)
        -> StoredRecord?
    {
        if !self.overlay.isEmpty, let record = self.overlay[place] {
            return record.map(StoredRecord.present) ?? .absent
        }
        if place.target == nil {
            if !onDisk, let stored = self.engine.cache.storedRecord(place.name) { return stored }
            if !self.ahead.isEmpty, let stored = self.ahead[place.name] { return stored }
            if !self.together.isEmpty, let stored = self.together[place.name] { return stored }
            if let stored = try self.walked(place.name, bytesMax: bytesMax) { return stored }
        }
        if let offer = self.offer {
            place.setKey(&self.keyScratch)
            if try self.engine.stored(self.keyScratch) == offer.storedValue { return offer.stored }
        }
        return try self.engine.storedRecord(place, scratch: &self.keyScratch, bytesMax: bytesMax)
    }

    /// Looks up `name` with the commit's `RecordWalk`. Returns nil if the walk is disabled or has given up.
    private mutating func walked(_ name: ObjectName, bytesMax: Int) throws(StorageFailure) -> StoredRecord? {
        guard self.mayWalk, self.commitsWithoutWalk == 0 else { return nil }
        if self.walk == nil { self.walk = try RecordWalk(self.engine) }
        let stored = try self.walk?.storedRecord(name, bytesMax: bytesMax)
        if case .corrupt? = stored { self.engine.counters.corruptRecords.wrappingAdd(1, ordering: .relaxed) }
        return stored
    }

    mutating func endWalk() {
        if self.mayWalk, self.commitsWithoutWalk > 0 { self.commitsWithoutWalk -= 1 }
        if self.walk?.wasSlow ?? false { self.commitsWithoutWalk = Self.commitsAfterSlowWalk }
        self.walk = nil
        self.mayWalk = false
        if !self.together.isEmpty { self.together = [:] }
        if !self.ahead.isEmpty { self.ahead.removeAll(keepingCapacity: true) }
    }

    /// Concurrently prefetches the records that client writes will replace. LevelDB cannot change meanwhile, because
    /// this is its only writer.
    mutating func lookUpTogether(_ requests: ArraySlice<StorageRequest>) {
        var names: [ObjectName] = []
        for request in requests where !request.isBackground && request.writtenBytes < StorageRequest.largeBytes {
            if case .hint = request { continue }
            guard let name = request.written, self.ahead[name] == nil, self.engine.cache.storedRecord(name) == nil
            else {
                continue
            }
            names.append(name)
        }
        let found = self.lookups.map(names[...]) { [engine = self.engine] name -> StoredRecord? in
            var scratch = ByteBuffer()
            return try? engine.storedRecord(RecordPlace(name), scratch: &scratch, bytesMax: Lookups.recordBytesMax)
        }
        self.together = [:]
        for (name, stored) in zip(names, found) { self.together[name] = stored }
    }

    /// If a commit has many deletes, prefetches their records in storage order with one cursor.
    ///
    /// Clearing a bucket deletes several pages of adjacent keys at a time. Separate lookups would read their shared
    /// blocks repeatedly.
    mutating func lookAhead(_ requests: ArraySlice<StorageRequest>) throws(StorageFailure) {
        guard requests.count >= Self.deletesLeast else { return }
        var names: [ObjectName] = []
        for request in requests {
            switch request {
            case .update(_, let name, .delete): names.append(name)
            case .update(_, let name, .put(let version, _, _, _, _, _, _, _, _, _)) where version.metadata.isEnding:
                names.append(name)
            case .merge(_, let name, let record, let kind, _, _)
            where kind != .background && record.readableBytes <= Self.tombstoneBytesMost && Siblings.isEnded(record):
                names.append(name)
            default: break
            }
        }
        guard names.count >= Self.deletesLeast else { return }
        names.sort()
        var walk = try RecordWalk(self.engine)
        var bytes = 0
        for name in names where bytes < Self.aheadBytesMost {
            // A corrupt record is skipped here and handled by its individual lookup.
            switch try walk.storedRecord(name, bytesMax: self.shortBytesMax) {
            case nil, .corrupt: continue
            case .absent: self.ahead[name] = .absent
            case .present(let record):
                bytes += record.body.readableBytes
                self.ahead[name] = .present(record)
            }
        }
    }
}
