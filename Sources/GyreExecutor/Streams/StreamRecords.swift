import GyreBase
import GyreCausality
public import NIOCore

/// The keys of the stream members that are not entries. They sort after all entries. Their encoding, like that of the
/// values below, must not change (docs/internals/storage-format.md).
enum StreamKey {
    /// The kinds of members of which a group can have several. `late` marks an undelivered entry that arrived after the
    /// group's cursor had passed its ID.
    enum Part: UInt8, CaseIterable { case consumer, pending, late }

    static let header = Self.prefix(0)
    /// The prefix of the key of a group, which is followed by the group's name.
    static let groups = Self.prefix(1)

    private static func prefix(_ tag: UInt8) -> ByteBuffer { EntryID.max.key.followed(by: ByteBuffer(integer: tag)) }

    /// Returns the prefix of a group's members of one kind. It is followed by a consumer's name or an entry's key.
    static func prefix(_ part: Part, of group: ByteBuffer) -> ByteBuffer {
        var key = Self.prefix(2)
        var writer = ByteWriter(taking: &key)
        writer.writeCounted(group)
        writer.writeInteger(part.rawValue)
        return writer.finish()
    }

    /// Returns the lowest key that sorts after all keys with `prefix`, which must be one of the prefixes above.
    static func end(of prefix: ByteBuffer) -> ByteBuffer {
        var key = prefix
        key.setInteger((prefix.readableBytesView.last ?? 0) + 1, at: key.writerIndex - 1)
        return key
    }
}

/// The metadata of a stream, apart from its entries and groups.
public struct StreamHeader: Sendable {
    /// The highest ID that was ever added.
    public var lastID = EntryID.zero
    /// The highest ID that `XDEL` has removed.
    public var maxDeletedID = EntryID.zero
    /// How many entries were ever added.
    public var entriesAdded: UInt64 = 0
    /// The number of entries after the write that stored this header.
    var count: UInt64 = 0
    /// The causal context of the write that stored this header.
    var seen = VersionVector()

    init() {}

    init(_ value: ByteBuffer) {
        var reader = ByteReader(value)
        (self.lastID, self.maxDeletedID) = (reader.entryID(), reader.entryID())
        (self.entriesAdded, self.count) = (reader.number(), reader.number())
        self.seen = (try? VersionVector(decoding: &reader)) ?? VersionVector()
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter(
            numbers: self.lastID.numbers + self.maxDeletedID.numbers + [self.entriesAdded, self.count])
        self.seen.encode(into: &writer)
        return writer.finish()
    }
}

/// How far a consumer group has read.
public struct GroupCursor: Sendable {
    public let name: ByteBuffer
    /// The highest ID that was delivered.
    public var lastID: EntryID
    /// The number of entries that the group has read, or nil if that is unknown.
    public var entriesRead: UInt64?
    /// The position that the last `XGROUP CREATE` or `XGROUP SETID` has set.
    var start: EntryID
    /// How often `XGROUP SETID` has moved the cursor.
    var epoch: UInt64 = 0

    /// Creates a cursor that starts at `lastID`.
    public init(name: ByteBuffer, lastID: EntryID, entriesRead: UInt64?) {
        (self.name, self.lastID, self.entriesRead, self.start) = (name, lastID, entriesRead, lastID)
    }

    init(_ name: ByteBuffer, _ value: ByteBuffer) {
        var reader = ByteReader(value)
        self.init(name: name, lastID: reader.entryID(), entriesRead: reader.optional())
        (self.start, self.epoch) = (reader.entryID(), reader.number())
    }

    var encoded: ByteBuffer {
        ByteWriter(numbers: self.lastID.numbers + [self.entriesRead.stored] + self.start.numbers + [self.epoch])
            .finish()
    }
}

extension StreamValue.Consumer {
    init(_ name: ByteBuffer, _ value: ByteBuffer) {
        var reader = ByteReader(value)
        self.init(name: name, seenAt: reader.number(), activeAt: reader.optional())
    }

    var encoded: ByteBuffer { ByteWriter(numbers: [self.seenAt, self.activeAt.stored]).finish() }
}

extension StreamValue.Pending {
    init(_ key: ByteBuffer, _ value: ByteBuffer) {
        var reader = ByteReader(value)
        (self.id, self.deliveredAt, self.deliveries) = (EntryID(key: key), reader.number(), reader.number())
        self.consumer = reader.readSlice(length: reader.readableBytes) ?? ByteBuffer()
    }

    var encoded: ByteBuffer {
        ByteWriter(numbers: [self.deliveredAt, self.deliveries]).finish().followed(by: self.consumer)
    }
}

extension ByteBuffer {
    consuming func followed(by more: ByteBuffer) -> ByteBuffer {
        self.writeImmutableBuffer(more)
        return self
    }
}

extension EntryID {
    fileprivate var numbers: [UInt64] { [self.milliseconds, self.sequence] }
}

extension UInt64? {
    fileprivate var stored: UInt64 { self.map { $0 &+ 1 } ?? 0 }
}

extension ByteWriter {
    fileprivate init(numbers: [UInt64]) {
        self.init()
        for number in numbers { self.writeVarint(number) }
    }
}

/// These methods read missing bytes as zeros. Disk corruption is caught by checksums, so a value can be too short only
/// if a client has stored arbitrary bytes as a stream.
extension ByteReader {
    fileprivate mutating func number() -> UInt64 { (try? self.readVarint()) ?? 0 }
    fileprivate mutating func entryID() -> EntryID { EntryID(milliseconds: self.number(), sequence: self.number()) }

    fileprivate mutating func optional() -> UInt64? {
        let stored = self.number()
        return stored == 0 ? nil : stored - 1
    }
}
