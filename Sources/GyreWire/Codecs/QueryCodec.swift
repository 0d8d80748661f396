import GyreBase
import GyreMessages
import NIOCore

/// On the wire: counted bucket (≤ 255), counted index (≤ 64), lower position, optional upper position, flag reversed.
/// A position is counted (≤ 4,609).
extension IndexRange {
    fileprivate func encode(into buffer: inout ByteWriter) {
        buffer.writeCounted(self.bucket)
        buffer.writeCounted(self.index)
        buffer.writeCounted(self.lower)
        buffer.writeIndexPosition(self.upper)
        buffer.writeFlag(self.isReversed)
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bucket = try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax)
        let index = try buffer.readCounted(bytesMax: IndexName.bytesMax)
        let termIndex = index == Self.keyIndex ? nil : try? IndexName(index.readableBytesView)
        guard termIndex?.bytes ?? Self.keyIndex == index else { throw .invalid(field: "index name") }
        try self.init(
            bucket: bucket, termIndex: termIndex,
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
        self.after = try buffer.readIndexPosition()
        self.limit = Int(try buffer.readFixed(as: UInt16.self))
        self.keysOnly = try buffer.readFlag()
        self.reads = try QuorumSize(decoding: &buffer)
    }
}

/// On the wire: list (≤ 1,000) of (counted key, counted term, counted record), optional position.
extension QueryAnswer {
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(self.rows.count, countMax: QueryRequest.limitMax)
        for row in self.rows {
            buffer.writeCounted(row.key)
            buffer.writeCounted(row.term)
            buffer.writeCounted(row.record)
        }
        buffer.writeIndexPosition(self.last)
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        var rows: [Row] = []
        for _ in 0..<(try buffer.readCount(countMax: QueryRequest.limitMax, elementBytesMin: 2)) {
            let key = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
            let term = try buffer.readCounted(bytesMax: IndexName.termBytesMax)
            let record = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
            rows.append(Row(key: key, term: term, record: record))
        }
        self.init(rows: rows, last: try buffer.readIndexPosition())
    }
}

/// On the wire: range, u16 number of entries (1 to 1,000), flag wants records.
extension IndexQuestion {
    func encode(into buffer: inout ByteWriter) {
        self.range.encode(into: &buffer)
        buffer.writeInteger(UInt16(clamping: self.countMax))
        buffer.writeFlag(self.wantsRecords)
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let range = try IndexRange(decoding: &buffer)
        let count = Int(try buffer.readFixed(as: UInt16.self))
        guard (1...IndexPage.entriesMax).contains(count) else { throw .invalid(field: "number of index entries") }
        self.init(range: range, countMax: count, wantsRecords: try buffer.readFlag())
    }
}

/// On the wire: position, and either u8 0 and a counted record (≤ 1,024), or u8 size class and an optional u64 digest.
extension IndexEntry {
    fileprivate func encode(into buffer: inout ByteWriter) {
        buffer.writeCounted(self.position)
        if let record = self.record {
            buffer.writeInteger(UInt8(0))
            return buffer.writeCounted(record)
        }
        buffer.writeInteger(self.sizeClass)
        buffer.writeFlag(self.digest != 0)
        if self.digest != 0 { buffer.writeInteger(self.digest) }
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let position = try buffer.readCounted(bytesMax: IndexRange.positionBytesMax)
        let sizeClass = try buffer.readFixed(as: UInt8.self)
        if sizeClass == 0 {
            self.init(position: position, record: try buffer.readCounted(bytesMax: Self.recordBytesMax))
        } else {
            guard Self.sizeClasses.contains(sizeClass) else { throw .invalid(field: "size class") }
            let hasDigest = try buffer.readFlag()
            let digest: UInt64 = hasDigest ? try buffer.readFixed() : 0
            guard hasDigest == (digest != 0) else { throw .invalid(field: "digest") }
            self.init(position: position, sizeClass: sizeClass, digest: digest)
        }
    }
}

/// On the wire: list (≤ 1,000) of entries, flag cut off, list of u64 with a bit for each partition.
extension IndexAnswer {
    private static let wordsMax = 1 << 10

    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(self.page.entries.count, countMax: IndexPage.entriesMax)
        for entry in self.page.entries { entry.encode(into: &buffer) }
        buffer.writeFlag(self.page.isCutOff)
        try buffer.writeCount(self.complete.words.count, countMax: Self.wordsMax)
        for word in self.complete.words { buffer.writeInteger(word) }
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let count = try buffer.readCount(countMax: IndexPage.entriesMax, elementBytesMin: 3)
        var entries: [IndexEntry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(try IndexEntry(decoding: &buffer)) }
        let page = IndexPage(entries: entries, isCutOff: try buffer.readFlag())
        var words: [UInt64] = []
        for _ in 0..<(try buffer.readCount(countMax: Self.wordsMax, elementBytesMin: 8)) {
            words.append(try buffer.readFixed())
        }
        self.init(page: page, complete: PartitionSet(words: words))
    }
}

extension ByteWriter {
    fileprivate mutating func writeIndexPosition(_ position: ByteBuffer?) {
        self.writeFlag(position != nil)
        if let position { self.writeCounted(position) }
    }
}

extension ByteReader {
    fileprivate mutating func readIndexPosition() throws(DecodeError) -> ByteBuffer? {
        try self.readFlag() ? try self.readCounted(bytesMax: IndexRange.positionBytesMax) : nil
    }
}
