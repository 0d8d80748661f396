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
    mutating func put(_ entries: Set<SortedIndex.Entry>, of name: ObjectName) {
        for entry in entries {
            var bytes = Self.storageKey(of: entry, name)
            bytes.writeInteger(entry.entry.sizeClass)
            self.batch.put(bytes, keyBytes: bytes.readableBytes - 1)
        }
    }

    private mutating func replaceEntries(of name: ObjectName, _ stored: StoredRecord, with next: StoredRecord) {
        let old = SortedIndex.entries(of: name, stored)
        let new = SortedIndex.entries(of: name, next)
        for entry in old.subtracting(new) {
            let key = Self.storageKey(of: entry, name)
            self.batch.garbageBytes += key.readableBytes + 1
            self.batch.delete(key)
        }
        // The entries of a corrupt record are unknown, so all new ones are written. Its other entries stay as surplus.
        if case .corrupt = stored { self.put(new, of: name) } else { self.put(new.subtracting(old), of: name) }
    }

    private static func storageKey(of entry: SortedIndex.Entry, _ name: ObjectName) -> ByteBuffer {
        SortedIndex.key(of: entry.entry.position, in: name.bucket, index: entry.index)
    }
}
