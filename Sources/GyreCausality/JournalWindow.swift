import GyreBase
public import NIOCore

/// The part of a large collection's journal that is still stored (docs/internals/collections.md#large-collections).
public struct JournalWindow: Hashable, Sendable {
    /// The mark before the oldest entry that is stored.
    public let start: JournalMark
    /// The size of the collection, as measured by `Collection.bytes`.
    public let liveBytes: Int

    public init(start: JournalMark, liveBytes: Int) {
        self.start = start
        self.liveBytes = liveBytes
    }

    /// Appends `start`, then `liveBytes` as a varint.
    func encode(into writer: inout ByteWriter) {
        self.start.encode(into: &writer)
        writer.writeVarint(UInt64(self.liveBytes))
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.start = try JournalMark(decoding: &reader)
        self.liveBytes = Int(try min(reader.readVarint(), UInt64(UInt32.max)))
    }
}

/// The trimming instructions that a put of a large collection gives its coordinator. They are never stored.
public struct JournalTrim: Hashable, Sendable {
    /// The window of the journal after the put.
    public let window: JournalWindow
    /// A long value is stored as several entries of about this size, so that later writes can drop them one by one.
    public let pieceBytes: Int

    public init(window: JournalWindow, pieceBytes: Int) {
        self.window = window
        self.pieceBytes = pieceBytes
    }

    fileprivate init?(_ field: ByteBuffer) {
        var reader = ByteReader(field)
        guard let window = try? JournalWindow(decoding: &reader), let pieceBytes = try? reader.readVarint() else {
            return nil
        }
        self.init(window: window, pieceBytes: Int(min(pieceBytes, UInt64(Version.valueBytesMax))))
    }
}

extension VersionMetadata {
    /// The trimming instructions, or nil unless this is the metadata of a put of a large collection.
    public var trim: JournalTrim? { self.control(.trim).flatMap(JournalTrim.init) }

    /// A copy with `trim` added, for a put that writes a large collection.
    public func trimming(_ trim: JournalTrim) -> VersionMetadata {
        var writer = ByteWriter()
        trim.window.encode(into: &writer)
        writer.writeVarint(UInt64(trim.pieceBytes))
        return self.replacing([.trim], by: [(.trim, writer.finish())])
    }
}

extension Version {
    /// The stored part of a large collection's journal, or nil for any other version. It is encoded after the mark in
    /// the `journal` control field.
    public var journalWindow: JournalWindow? {
        guard let field = self.metadata.control(.journal), field.readableBytes > 2 * JournalMark.encodedBytesMin else {
            return nil
        }
        var reader = ByteReader(field)
        guard let mark = try? JournalMark(decoding: &reader), let window = try? JournalWindow(decoding: &reader),
            (0...Self.valueBytesMax).contains(mark.length - window.start.length)
        else { return nil }
        return window
    }

    /// Whether it is the journal of a large collection, which drops its oldest entries instead of being rewritten.
    public var isLargeJournal: Bool { self.journalWindow != nil }

    /// The mark before the oldest entry that its journal still has.
    public var journalStart: JournalMark { self.journalWindow?.start ?? .start }

    /// The byte range of the page that `mark` requests (see `isPage`). Empty if the journal lacks the page's first
    /// byte.
    public func page(_ mark: JournalMark) -> Range<Int> {
        mark.length..<mark.length + min(self.bytes(after: mark), Self.pageBytesMax)
    }

    private static let pageBytesMax = 1 << 20

    /// The size of all entries that the journal retains, even if this version is only a tail. Zero for other values.
    public var journalBytes: Int { self.journal.map { $0.length - self.journalStart.length } ?? 0 }
}

extension Siblings {
    /// The only version of an encoded record, if that is the journal of a large collection.
    public static func largeJournal(in record: ByteBuffer) -> Version? {
        Siblings(journal: record)?.versions.first.flatMap { $0.isLargeJournal ? $0 : nil }
    }
}
