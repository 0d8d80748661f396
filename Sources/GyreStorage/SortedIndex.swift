public import GyreBase
public import NIOCore

/// Derives the entries of the sorted indexes from records (docs/internals/queries.md).
///
/// A live record in an ordered bucket has one entry. Its storage key consists of the table, the bucket and the name of
/// the index, each with a length byte, and the position. Its value is the size class.
public enum SortedIndex {
    /// The entry of a record with this footprint; nil if it has none.
    public static func entry(of name: ObjectName, _ footprint: Footprint) -> IndexEntry? {
        guard name.isOrdered, footprint.isLive else { return nil }
        let bits = UInt32.bitWidth - (footprint.bytes - 1).leadingZeroBitCount
        return IndexEntry(position: name.key, sizeClass: UInt8(bits))
    }

    /// The entry of a stored record. A corrupt record counts as live, so that a query reads and heals it.
    public static func entry(of name: ObjectName, _ stored: StoredRecord) -> IndexEntry? {
        switch stored {
        case .absent: nil
        case .corrupt: name.isOrdered ? IndexEntry(position: name.key, sizeClass: 0) : nil
        case .present(let record): self.entry(of: name, Footprint(record))
        }
    }

    /// The storage key of a position in an index.
    public static func key(of position: ByteBuffer, in bucket: ByteBuffer, index: ByteBuffer) -> ByteBuffer {
        var writer = ByteWriter(capacity: 3 + bucket.readableBytes + index.readableBytes + position.readableBytes)
        writer.writeInteger(StorageTable.indexes.rawValue)
        for name in [bucket, index] {
            writer.writeInteger(UInt8(clamping: name.readableBytes))
            writer.writeImmutableBuffer(name)
        }
        writer.writeImmutableBuffer(position)
        return writer.finish()
    }
}
