import GyreBase
import GyreMessages
import NIOCore

/// On the wire: counted bucket (≤ 255), counted index (≤ 64), lower position, optional upper position, flag reversed.
/// A position is counted (≤ 4,097).
extension IndexRange {
    fileprivate func encode(into buffer: inout ByteWriter) {
        buffer.writeCounted(self.bucket)
        buffer.writeCounted(self.index)
        buffer.writeCounted(self.lower)
        buffer.writeIndexPosition(self.upper)
        buffer.writeFlag(self.isReversed)
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        try self.init(
            bucket: buffer.readCounted(bytesMax: ObjectName.bucketBytesMax),
            index: buffer.readCounted(bytesMax: Self.indexBytesMax),
            lower: buffer.readCounted(bytesMax: Self.positionBytesMax), upper: buffer.readIndexPosition(),
            isReversed: buffer.readFlag())
    }
}

/// On the wire: range, optional position of the previous page, u16 limit, flag keys only, quorum R.
extension QueryRequest {
    func encode(into buffer: inout ByteWriter) {
        self.range.encode(into: &buffer)
        buffer.writeIndexPosition(self.after)
        buffer.writeInteger(UInt16(clamping: self.limit))
        buffer.writeFlag(self.keysOnly)
        self.reads.encode(into: &buffer)
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init(try IndexRange(decoding: &buffer))
        self.after = try buffer.readIndexPosition(bytesMax: ObjectName.keyBytesMax)
        self.limit = Int(try buffer.readFixed(as: UInt16.self))
        self.keysOnly = try buffer.readFlag()
        self.reads = try QuorumSize(decoding: &buffer)
    }
}

/// On the wire: list (≤ 1,000) of (counted key, counted record), optional position.
extension QueryAnswer {
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(self.rows.count, countMax: QueryRequest.limitMax)
        for row in self.rows {
            buffer.writeCounted(row.key)
            buffer.writeCounted(row.record)
        }
        buffer.writeIndexPosition(self.last)
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        var rows: [Row] = []
        for _ in 0..<(try buffer.readCount(countMax: QueryRequest.limitMax, elementBytesMin: 2)) {
            let key = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
            rows.append(Row(key: key, record: try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)))
        }
        self.init(rows: rows, last: try buffer.readIndexPosition())
    }
}

/// On the wire: range, u16 number of entries (1 to 1,000).
extension IndexQuestion {
    func encode(into buffer: inout ByteWriter) {
        self.range.encode(into: &buffer)
        buffer.writeInteger(UInt16(clamping: self.countMax))
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let range = try IndexRange(decoding: &buffer)
        let count = Int(try buffer.readFixed(as: UInt16.self))
        guard (1...IndexPage.entriesMax).contains(count) else { throw .invalid(field: "number of index entries") }
        self.init(range: range, countMax: count)
    }
}

/// On the wire: list (≤ 1,000) of (position, u8 size class), flag cut off, list of flags for the partitions.
extension IndexAnswer {
    private static let partitionsMax = 1 << 16

    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(self.page.entries.count, countMax: IndexPage.entriesMax)
        for entry in self.page.entries {
            buffer.writeCounted(entry.position)
            buffer.writeInteger(entry.sizeClass)
        }
        buffer.writeFlag(self.page.isCutOff)
        try buffer.writeCount(self.complete.count, countMax: Self.partitionsMax)
        for isComplete in self.complete { buffer.writeFlag(isComplete) }
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        var entries: [IndexEntry] = []
        for _ in 0..<(try buffer.readCount(countMax: IndexPage.entriesMax, elementBytesMin: 2)) {
            let position = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
            entries.append(IndexEntry(position: position, sizeClass: try buffer.readFixed()))
        }
        let page = IndexPage(entries: entries, isCutOff: try buffer.readFlag())
        var complete: [Bool] = []
        for _ in 0..<(try buffer.readCount(countMax: Self.partitionsMax, elementBytesMin: 1)) {
            complete.append(try buffer.readFlag())
        }
        self.init(page: page, complete: complete)
    }
}

extension ByteWriter {
    fileprivate mutating func writeIndexPosition(_ position: ByteBuffer?) {
        self.writeFlag(position != nil)
        if let position { self.writeCounted(position) }
    }
}

extension ByteReader {
    fileprivate mutating func readIndexPosition(
        bytesMax: Int = IndexRange.positionBytesMax
    ) throws(DecodeError) -> ByteBuffer? {
        try self.readFlag() ? try self.readCounted(bytesMax: bytesMax) : nil
    }
}
