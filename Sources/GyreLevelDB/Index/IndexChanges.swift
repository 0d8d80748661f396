import GyreBase
import GyreStorage
import NIOCore

/// Maintains the sorted indexes. Each entry changes in the same write as its record.
extension CommitWriter {
    /// Updates the entry of an object in an ordered bucket. A nil `record` means that the object is removed.
    mutating func index(_ name: ObjectName, replacing stored: StoredRecord, with record: ObjectRecord?) {
        let old = SortedIndex.entry(of: name, stored)
        let new = record.flatMap { SortedIndex.entry(of: name, Footprint($0)) }
        // The entry of a corrupt record is unknown, so it is always written.
        if case .corrupt = stored {} else if old == new { return }
        if let old {
            let key = Self.storageKey(of: old, name)
            self.batch.garbageBytes += key.readableBytes + 1
            if new == nil { self.batch.delete(key) }
        }
        if let new { self.put(new, of: name) }
    }

    /// Writes the entries of listed objects again, because a salvage may have removed them.
    mutating func restoreEntries(of objects: [ListedObject]) {
        for object in objects where object.name.isOrdered && object.isLive {
            let entry = SortedIndex.entry(of: object.name, object.footprint)
            if let entry = entry ?? SortedIndex.entry(of: object.name, .corrupt) { self.put(entry, of: object.name) }
        }
    }

    private mutating func put(_ entry: IndexEntry, of name: ObjectName) {
        var bytes = Self.storageKey(of: entry, name)
        bytes.writeInteger(entry.sizeClass)
        self.batch.put(bytes, keyBytes: bytes.readableBytes - 1)
    }

    private static func storageKey(of entry: IndexEntry, _ name: ObjectName) -> ByteBuffer {
        SortedIndex.key(of: entry.position, in: name.bucket, index: IndexRange.keyIndex)
    }
}
