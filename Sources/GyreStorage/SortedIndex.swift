public import GyreBase
import GyreCausality
public import NIOCore

/// Derives the entries of the sorted indexes from records (docs/internals/queries.md).
///
/// A live record has an entry for each term of each stored version, and in an ordered bucket also one for its key. The
/// storage key of an entry consists of the table, the bucket and the name of the index, each with a length byte, and the
/// position. Its value is the size class.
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

    /// The entries of a stored record. The key of a corrupt record has one, so that a query reads and heals it.
    public static func entries(of name: ObjectName, _ stored: StoredRecord) -> Set<Entry> {
        switch stored {
        case .absent: return []
        case .corrupt: return Self.keyEntries(of: name, sizeClass: 0)
        case .present(let record):
            let footprint = Footprint(record)
            guard footprint.isLive else { return [] }
            let sizeClass = UInt8(UInt32.bitWidth - (footprint.bytes - 1).leadingZeroBitCount)
            var entries = Self.keyEntries(of: name, sizeClass: sizeClass)
            guard Siblings.hasTerms(record.body), let siblings = try? Siblings(encoded: record.body) else {
                return entries
            }
            for index in siblings.versions.flatMap({ IndexTerms($0.metadata).indexes }) {
                for term in index.terms {
                    let entry = IndexEntry(position: index.name.position(of: term, key: name.key), sizeClass: sizeClass)
                    entries.insert(Entry(index: index.name.bytes, entry: entry))
                }
            }
            return entries
        }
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

    private static func keyEntries(of name: ObjectName, sizeClass: UInt8) -> Set<Entry> {
        guard name.isOrdered else { return [] }
        return [Entry(index: IndexRange.keyIndex, entry: IndexEntry(position: name.key, sizeClass: sizeClass))]
    }
}
