import GyreBase
import GyreStorage
import NIOCore

extension StoredRecord {
    /// See `ObjectRecord.mayHaveIndexedMetadata`.
    @inline(__always)
    var mayHaveIndexedMetadata: Bool {
        if case .present(let record) = self { record.mayHaveIndexedMetadata } else { false }
    }
}

/// Maintains the sorted indexes. Each entry changes in the same write as its record.
extension CommitWriter {
    /// Updates the entries of an object. A nil `record` means that the object is removed.
    mutating func index(_ name: ObjectName, replacing stored: StoredRecord, with record: ObjectRecord?) {
        var isIndexed = record.map { SortedIndex.concerns(name, $0) } ?? name.isOrdered
        if !isIndexed, case .present(let old) = stored { isIndexed = SortedIndex.concerns(name, old) }
        if isIndexed { self.replaceEntries(of: name, stored, with: record.map(StoredRecord.present) ?? .absent) }
    }

    /// Writes the entries of an object, whether or not the index has them.
    mutating func put(_ entries: some Sequence<SortedIndex.Entry>, of name: ObjectName) {
        for entry in entries { self.put(entry.entry, at: Self.storageKey(of: entry, name)) }
    }

    private mutating func put(_ entry: IndexEntry, at key: consuming ByteBuffer) {
        let keyBytes = key.readableBytes
        key.writeInteger(entry.sizeClass)
        if let record = entry.record {
            key.writeInteger(self.engine.entryEpoch)
            key.writeImmutableBuffer(record)
        }
        self.batch.put(key, keyBytes: keyBytes)
    }

    private mutating func replaceEntries(of name: ObjectName, _ stored: StoredRecord, with next: StoredRecord) {
        if name.isOrdered { self.replaceKeyEntry(of: name, stored, with: next) }
        let old = SortedIndex.termEntries(of: name, stored)
        let new = SortedIndex.termEntries(of: name, next)
        // The terms of a corrupt record are unknown, so their entries stay as surplus.
        for entry in old.subtracting(new) {
            let key = Self.storageKey(of: entry, name)
            self.batch.garbageBytes += key.readableBytes + 1
            self.batch.delete(key)
        }
        self.put(new.subtracting(old), of: name)
    }

    /// Every write replaces or deletes this entry, whatever was stored before. Its copy is therefore never outdated.
    private mutating func replaceKeyEntry(of name: ObjectName, _ stored: StoredRecord, with next: StoredRecord) {
        let key = SortedIndex.key(of: name.key, in: name.bucket, index: IndexRange.keyIndex)
        if let old = SortedIndex.keyEntry(of: name, stored) {
            self.batch.garbageBytes +=
                key.readableBytes + (old.record.map { LevelDBEngine.entryHeadBytes + $0.readableBytes } ?? 1)
        }
        if let entry = SortedIndex.keyEntry(of: name, next) { self.put(entry, at: key) } else { self.batch.delete(key) }
    }

    private static func storageKey(of entry: SortedIndex.Entry, _ name: ObjectName) -> ByteBuffer {
        SortedIndex.key(of: entry.entry.position, in: name.bucket, index: entry.index)
    }
}
