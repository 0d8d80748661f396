public import GyreBase
import GyreCausality
public import NIOCore

/// Derives the entries of the sorted indexes from records (docs/internals/queries.md).
///
/// A live record has an entry for each term of each stored version, and in an ordered bucket also one for its key. The
/// storage key of an entry consists of the table, the bucket and the name of the index, each with a length byte, and the
/// position. The entry for the key of a small record contains a copy of that record.
public enum SortedIndex {
    /// An entry, and the name of the index that has it.
    public struct Entry: Hashable, Sendable {
        public let index: ByteBuffer
        public let entry: IndexEntry
    }

    /// Whether a record can have entries. This does not decode an ordinary record.
    @inline(__always)
    public static func concerns(_ name: ObjectName, _ record: ObjectRecord) -> Bool {
        name.isOrdered || record.mayHaveIndexedMetadata && Siblings.hasTerms(record.body)
    }

    /// The entry for the key of a stored record. A corrupt record has one, so that a query reads and heals it.
    public static func keyEntry(of name: ObjectName, _ stored: StoredRecord) -> IndexEntry? {
        guard name.isOrdered else { return nil }
        switch stored {
        case .absent: return nil
        case .corrupt: return IndexEntry(position: name.key, sizeClass: 0)
        case .present(let record):
            guard let sizeClass = Self.sizeClass(of: record) else { return nil }
            // A stored journal may be only the tail of its collection.
            guard record.body.readableBytes <= IndexEntry.recordBytesMax, !Siblings.isJournal(record.body) else {
                return IndexEntry(position: name.key, sizeClass: sizeClass)
            }
            return IndexEntry(position: name.key, record: record.body)
        }
    }

    /// The entries for the terms of a stored record.
    public static func termEntries(of name: ObjectName, _ stored: StoredRecord) -> Set<Entry> {
        guard case .present(let record) = stored, Siblings.hasTerms(record.body),
            let sizeClass = Self.sizeClass(of: record), let siblings = try? Siblings(encoded: record.body)
        else { return [] }
        var entries: Set<Entry> = []
        for index in siblings.versions.flatMap({ IndexTerms($0.metadata).indexes }) {
            for term in index.terms {
                let entry = IndexEntry(position: index.name.position(of: term, key: name.key), sizeClass: sizeClass)
                entries.insert(Entry(index: index.name.bytes, entry: entry))
            }
        }
        return entries
    }

    /// All entries of a stored record.
    public static func entries(of name: ObjectName, _ stored: StoredRecord) -> [Entry] {
        let key = Self.keyEntry(of: name, stored).map { [Entry(index: IndexRange.keyIndex, entry: $0)] }
        return (key ?? []) + Self.termEntries(of: name, stored)
    }

    /// The storage key of a position in an index.
    public static func key(of position: ByteBuffer, in bucket: ByteBuffer, index: ByteBuffer) -> ByteBuffer {
        var writer = ByteWriter(capacity: 4 + bucket.readableBytes + index.readableBytes + position.readableBytes)
        writer.writeInteger(StorageTable.indexes.rawValue)
        for name in [bucket, index] {
            writer.writeInteger(UInt8(clamping: name.readableBytes))
            writer.writeImmutableBuffer(name)
        }
        writer.writeImmutableBuffer(position)
        return writer.finish()
    }

    /// Returns nil for a record that is not live.
    private static func sizeClass(of record: ObjectRecord) -> UInt8? {
        let footprint = Footprint(record)
        return footprint.isLive ? UInt8(UInt32.bitWidth - (footprint.bytes - 1).leadingZeroBitCount) : nil
    }
}
