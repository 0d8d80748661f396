package import GyreBase
package import NIOCore

/// How far a journal goes: a value that is written once and then appended to (docs/internals/collections.md).
///
/// The version of a journal has its mark among the metadata. Since that stands for all bytes of the value, a version may travel with only the
/// last entries of it, as a *tail*, to whoever has those before. Pure value.
package struct JournalMark: Hashable, Sendable {
    /// Names the journal: the checksum up to the end of its first entry.
    package private(set) var name: UInt64 = 0
    /// The hash of the last entry, seeded with the checksum of those before it.
    private var checksum: UInt64 = 0
    private var bytes: UInt32 = 0

    /// Of whoever knows nothing of a journal.
    package static let start = JournalMark()

    private init() {}

    /// The bytes of all entries.
    package var length: Int { Int(self.bytes) }

    /// Appends name (8), checksum (8) and length (4).
    package func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.name)
        writer.writeInteger(self.checksum)
        writer.writeInteger(self.bytes)
    }

    /// Reads what `encode` wrote.
    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        (self.name, self.checksum, self.bytes) = (
            try reader.readFixed(), try reader.readFixed(), try reader.readFixed()
        )
    }

    fileprivate init?(_ field: ByteBuffer) {
        var reader = ByteReader(field)
        try? self.init(decoding: &reader)
    }

    fileprivate var field: ByteBuffer {
        var writer = ByteWriter(capacity: 20)
        self.encode(into: &writer)
        return writer.finish()
    }

    /// Where it stands behind further entries; nil for bytes that are none.
    fileprivate func advanced(over entries: ByteBuffer) -> JournalMark? {
        guard self.length + entries.readableBytes <= Version.valueBytesMax else { return nil }
        var (mark, reader) = (self, ByteReader(entries))
        while reader.readableBytes > 0 {
            let before = reader.readableBytes
            guard (try? JournalEntry(decoding: &reader)) != nil else { return nil }
            mark.checksum = reader.xxh3(ofLast: before - reader.readableBytes, seed: mark.checksum)
            if mark.bytes == 0 { mark.name = mark.checksum }
            mark.bytes += UInt32(before - reader.readableBytes)
        }
        return mark
    }
}

/// What one put has added to a journal: node (8), varint counter, hybrid time (8), counted bytes.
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

    fileprivate static func encoded(_ put: Version) -> ByteBuffer {
        var writer = ByteWriter(capacity: 40 + put.value.readableBytes)
        writer.writeInteger(put.dot.node.rawValue)
        writer.writeVarint(put.dot.counter)
        writer.writeInteger(put.time.rawValue)
        writer.writeCounted(put.value)
        return writer.finish()
    }
}

extension VersionMetadata {
    /// Of a put: the journal that its value is the next entry of; `start` begins one.
    package var appendsTo: JournalMark? { self.control(.appends).flatMap(JournalMark.init) }

    /// Whether it is that of a put which goes on with a journal.
    package var isAppending: Bool { self.appendsTo.map { $0 != .start } ?? false }

    /// The same for a put whose value is the entry behind `mark`.
    package func appending(to mark: JournalMark) -> VersionMetadata {
        self.replacing([.appends], by: [(.appends, mark.field)])
    }
}

extension Version {
    /// How far its journal goes; nil for any other value.
    package var journal: JournalMark? { self.metadata.control(.journal).flatMap(JournalMark.init) }

    /// The bytes of its journal that lie before its value.
    package var bytesMissing: Int { self.journal.map { $0.length - self.value.readableBytes } ?? 0 }

    /// The entries behind `mark`; nil unless it has them all and goes on from exactly what the mark stands for.
    package func entries(after mark: JournalMark) -> ByteBuffer? {
        guard let own = self.journal, let entries = self.last(own.length - mark.length),
            mark.advanced(over: entries) == own
        else { return nil }
        return entries
    }

    /// How many bytes are news to who knows the journal up to `mark`; none where that is another journal.
    package func bytes(after mark: JournalMark) -> Int {
        self.journal.map { $0.name == mark.name ? max(0, $0.length - mark.length) : 0 } ?? 0
    }

    /// The last bytes of the value; nil when it has fewer.
    package func last(_ count: Int) -> ByteBuffer? {
        guard (0...self.value.readableBytes).contains(count) else { return nil }
        return self.value.getSlice(at: self.value.writerIndex - count, length: count)
    }

    /// This put as the entry behind `mark`: a tail, or the whole of a new journal. Nil where the journal would be too long.
    package func entry(after mark: JournalMark) -> Version? {
        let entry = JournalEntry.encoded(self)
        return mark.advanced(over: entry).map {
            self.with(
                metadata: self.metadata.replacing([.appends, .journal], by: [(.journal, $0.field)]), value: entry)
        }
    }

    /// This tail with what `earlier` has before it; nil where it does not go on from there.
    package func joined(behind earlier: Version) -> Version? {
        guard let entries = earlier.journal.flatMap(self.entries) else { return nil }
        var value = ByteBufferAllocator().buffer(capacity: earlier.value.readableBytes + entries.readableBytes)
        value.writeImmutableBuffer(earlier.value)
        value.writeImmutableBuffer(entries)
        return self.with(metadata: self.metadata, value: value)
    }
}

extension Siblings {
    /// Whether one of them is a journal.
    package var hasJournal: Bool { self.versions.contains { $0.journal != nil } }

    /// Whether one of them is no more than the end of a journal.
    package var hasTail: Bool { self.versions.contains { $0.bytesMissing != 0 } }

    /// Encoded siblings that are one journal and nothing else; nil, after a look at the first bytes, for all others.
    package init?(journal record: ByteBuffer) {
        guard Self.isJournal(record) else { return nil }
        try? self.init(encoded: record)
    }

    /// Whether encoded siblings are the end of a journal.
    package static func isTail(_ record: ByteBuffer) -> Bool { Siblings(journal: record)?.hasTail ?? false }

    /// One journal, with other entries of it.
    package func with(entries: ByteBuffer) -> Siblings {
        self.with(versions: self.versions.map { $0.with(metadata: $0.metadata, value: entries) })
    }
}
