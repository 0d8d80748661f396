public import GyreBase
public import NIOCore

/// A position in a *journal*, which is a value that is written once and then appended to
/// (docs/internals/collections.md).
///
/// A journal's metadata contains the mark of its end. A mark includes a checksum of all preceding bytes. A version can
/// therefore be sent with only its last entries, as a *tail*, to a node that has the earlier entries.
public struct JournalMark: Hashable, Sendable {
    /// Identifies the journal. It is the checksum of the first entry.
    public private(set) var name: UInt64 = 0
    /// The hash of the last entry, seeded with the checksum of those before it.
    private var checksum: UInt64 = 0
    /// The total size of all entries in bytes, including entries that a large journal has dropped.
    public private(set) var length = 0

    /// The position before the first entry. A reader that has no part of a journal uses this mark.
    public static let start = JournalMark()

    /// A special mark with which a get requests all entries, even of a large journal. It is not a real position.
    public static let whole = JournalMark(checksum: 1)

    /// A special mark with which a get requests metadata only, without reading values. It is not a real position.
    public static let head = JournalMark(checksum: 2)

    /// The size of an encoded mark whose length is below 4 GiB.
    static let encodedBytesMin = 20

    private init(checksum: UInt64 = 0) { self.checksum = checksum }

    /// A special mark with which a get requests a *page* of this journal: a bounded number of bytes from `offset` on.
    /// The response's value is then that page instead of a tail.
    public func page(at offset: Int) -> JournalMark {
        var mark = JournalMark.whole
        mark.name = self.name
        mark.length = offset
        return mark
    }

    /// Whether this mark requests a page (see `page(at:)`).
    public var isPage: Bool { self.checksum == Self.whole.checksum && self.name != 0 }

    /// Appends the name (8 bytes), the checksum (8) and the length (4). A length that does not fit is written as
    /// 0xFFFFFFFF, followed by the length in 8 bytes.
    public func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.name)
        writer.writeInteger(self.checksum)
        writer.writeInteger(UInt32(clamping: self.length))
        if self.length >= UInt32.max { writer.writeInteger(UInt64(self.length)) }
    }

    /// Reads what `encode` wrote.
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.name = try reader.readFixed()
        self.checksum = try reader.readFixed()
        self.length = Int(try reader.readFixed(as: UInt32.self))
        guard self.length == UInt32.max else { return }
        let length = try reader.readFixed(as: UInt64.self)
        guard length >= UInt32.max, length < 1 << 60 else { throw .invalid(field: "journal length") }
        self.length = Int(length)
    }

    fileprivate init?(_ field: ByteBuffer) {
        var reader = ByteReader(field)
        try? self.init(decoding: &reader)
    }

    fileprivate func field(with window: JournalWindow? = nil) -> ByteBuffer {
        var writer = ByteWriter(capacity: window == nil ? Self.encodedBytesMin : 64)
        self.encode(into: &writer)
        window?.encode(into: &writer)
        return writer.finish()
    }

    /// The mark after appending `entries`, or nil if they are malformed.
    func advanced(over entries: ByteBuffer) -> JournalMark? {
        var (mark, reader) = (self, ByteReader(entries))
        while reader.readableBytes > 0 {
            let before = reader.readableBytes
            guard (try? JournalEntry(decoding: &reader)) != nil else { return nil }
            mark.checksum = reader.xxh3(ofLast: before - reader.readableBytes, seed: mark.checksum)
            if mark.length == 0 { mark.name = mark.checksum }
            mark.length += before - reader.readableBytes
        }
        return mark
    }
}

/// The data that one put appended to a journal: node (8 bytes), varint counter, hybrid time (8), length-prefixed bytes.
struct JournalEntry {
    let dot: Dot
    let time: HybridTime
    let bytes: ByteBuffer

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        let (node, counter) = (try reader.readFixed(as: UInt64.self), try reader.readVarint())
        guard counter > 0 else { throw .invalid(field: "journal entry") }
        self.dot = Dot(node: NodeID(rawValue: node), counter: counter)
        self.time = HybridTime(rawValue: try reader.readFixed())
        self.bytes = try reader.readCounted(bytesMax: Version.valueBytesMax)
    }

    /// Encodes a put as a journal entry. A long value of a large collection is split into several entries with the same
    /// dot. Returns nil if such a value cannot be decoded.
    fileprivate static func encoded(_ put: Version, pieceBytes: Int?) -> ByteBuffer? {
        let bytes = put.value.readableBytes
        var writer = ByteWriter(capacity: 40 + bytes + (pieceBytes == nil ? 0 : bytes / 64))
        guard let pieceBytes, bytes > 2 * pieceBytes || !put.metadata.isAppending else {
            Self.write(put.value, of: put, into: &writer)
            return writer.finish()
        }
        do {
            try Collection.forEachPiece(of: put.value, pieceBytes: max(64, pieceBytes)) {
                Self.write($0, of: put, into: &writer)
            }
        } catch { return nil }
        return writer.finish()
    }

    private static func write(_ value: ByteBuffer, of put: Version, into writer: inout ByteWriter) {
        writer.writeInteger(put.dot.node.rawValue)
        writer.writeVarint(put.dot.counter)
        writer.writeInteger(put.time.rawValue)
        writer.writeCounted(value)
    }
}

extension VersionMetadata {
    /// The mark of the journal to which this put appends its value. `start` begins a new journal.
    public var appendsTo: JournalMark? { self.control(.appends).flatMap(JournalMark.init) }

    /// Whether this put appends to an existing journal.
    public var isAppending: Bool { self.appendsTo.map { $0 != .start } ?? false }

    /// A copy for a put that appends its value after `mark`.
    public func appending(to mark: JournalMark) -> VersionMetadata {
        self.replacing([.appends], by: [(.appends, mark.field())])
    }
}

extension Version {
    /// The mark at the end of the journal, or nil if the value is not a journal.
    @inline(__always)
    public var journal: JournalMark? { self.metadata.control(.journal).flatMap(JournalMark.init) }

    /// The number of journal bytes that this version omits before its value. It is zero unless the version is a tail.
    public var bytesMissing: Int {
        self.journal.map { $0.length - self.journalStart.length - self.value.readableBytes } ?? 0
    }

    /// The entries after `mark`. Returns nil unless the version has all of them and they continue exactly from `mark`.
    /// The mark `start` stands for the oldest entry that is still stored.
    public func entries(after mark: JournalMark) -> ByteBuffer? {
        let mark = mark == .start ? self.journalStart : mark
        guard let journal = self.journal, let entries = self.last(journal.length - mark.length),
            mark.advanced(over: entries) == journal
        else { return nil }
        return entries
    }

    /// The number of journal bytes after `mark`. It is zero if the mark belongs to another journal, or if the entries
    /// that follow it have been dropped.
    public func bytes(after mark: JournalMark) -> Int {
        guard let journal = self.journal, journal.name == mark.name, journal.length > mark.length,
            mark.length >= self.journalStart.length
        else { return 0 }
        return journal.length - mark.length
    }

    /// The last `count` bytes of the value, or nil if it is shorter.
    public func last(_ count: Int) -> ByteBuffer? {
        guard (0...self.value.readableBytes).contains(count) else { return nil }
        return self.value.getSlice(at: self.value.writerIndex - count, length: count)
    }

    /// Converts this put into the journal entry after `mark`. The result is a tail, or a whole new journal. Returns nil
    /// if the journal would be too long.
    public func entry(after mark: JournalMark) -> Version? {
        let trim = self.metadata.trim
        let start = trim?.window.start ?? .start
        guard start.length <= mark.length, start == .start || start.name == mark.name,
            let entries = JournalEntry.encoded(self, pieceBytes: trim?.pieceBytes),
            mark.length - start.length + entries.readableBytes <= Self.valueBytesMax,
            let end = mark.advanced(over: entries)
        else { return nil }
        let field = end.field(with: trim?.window)
        return self.with(
            metadata: self.metadata.replacing([.appends, .trim, .journal], by: [(.journal, field)]), value: entries)
    }

    /// Prepends the entries of `earlier` to this tail. Returns nil if the tail does not continue that journal.
    public func joined(behind earlier: Version) -> Version? {
        guard let entries = earlier.journal.flatMap(self.entries),
            self.journalStart.length >= earlier.journalStart.length,
            let kept = earlier.last(min(earlier.value.readableBytes, self.journalBytes - entries.readableBytes))
        else { return nil }
        var value = ByteBufferAllocator().buffer(capacity: kept.readableBytes + entries.readableBytes)
        value.writeImmutableBuffer(kept)
        value.writeImmutableBuffer(entries)
        return self.with(metadata: self.metadata, value: value)
    }
}

extension Siblings {
    /// Whether any version is a journal.
    public var hasJournal: Bool { self.versions.contains { $0.journal != nil } }

    /// Whether any version is only the tail of a journal.
    public var hasTail: Bool { self.versions.contains { $0.bytesMissing != 0 } }

    /// Decodes a record whose only version is a journal. For any other record, returns nil after reading the first
    /// bytes.
    public init?(journal record: ByteBuffer) {
        guard Self.isJournal(record) else { return nil }
        try? self.init(encoded: record)
    }

    /// Whether an encoded record consists of the tail of a journal.
    public static func isTail(_ record: ByteBuffer) -> Bool { Siblings(journal: record)?.hasTail ?? false }

    /// A copy of a single-journal record with `entries` as its value.
    public func with(entries: ByteBuffer) -> Siblings {
        self.with(versions: self.versions.map { $0.with(metadata: $0.metadata, value: entries) })
    }
}
