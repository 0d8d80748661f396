import GyreBase
import GyreCausality
package import NIOCore

/// The keys of the members of a stream that are no entries. They sort behind all entries. Frozen bytes, like the values below;
/// docs/internals/storage-format.md has them.
enum StreamKey {
    /// What a group has several of.
    enum Part: UInt8, CaseIterable { case consumer, pending, late }

    static let header = Self.prefix(0)
    /// The name of the group follows.
    static let groups = Self.prefix(1)

    private static func prefix(_ tag: UInt8) -> ByteBuffer { EntryID.max.key.followed(by: ByteBuffer(integer: tag)) }

    /// The name of the consumer follows, or the key of the entry.
    static func prefix(_ part: Part, of group: ByteBuffer) -> ByteBuffer {
        var key = Self.prefix(2)
        var writer = ByteWriter(taking: &key)
        writer.writeCounted(group)
        writer.writeInteger(part.rawValue)
        return writer.finish()
    }

    /// The least key behind all that begin with one of these prefixes.
    static func end(of prefix: ByteBuffer) -> ByteBuffer {
        var key = prefix
        key.setInteger((prefix.readableBytesView.last ?? 0) + 1, at: key.writerIndex - 1)
        return key
    }
}

/// What a stream knows besides its entries and groups. Pure value.
package struct StreamHeader: Sendable {
    /// The highest ID that was ever added.
    package var lastID = EntryID.zero
    /// The highest ID that `XDEL` has removed.
    package var maxDeletedID = EntryID.zero
    /// How many entries were ever added.
    package var entriesAdded: UInt64 = 0
    /// How many entries its writer has left.
    var count: UInt64 = 0
    /// The writes that its writer had seen.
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

/// How far a consumer group has read. Pure value.
package struct GroupCursor: Sendable {
    package let name: ByteBuffer
    /// The highest ID that was delivered.
    package var lastID: EntryID
    /// Nil where that is not known.
    package var entriesRead: UInt64?
    /// Where the last `XGROUP CREATE` or `SETID` has put it.
    var start: EntryID
    /// How often `SETID` has done so.
    var epoch: UInt64 = 0

    /// One that begins there.
    package init(name: ByteBuffer, lastID: EntryID, entriesRead: UInt64?) {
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

/// Records have checksums, so only a client that stores its own bytes as a stream makes a value that is too short. It reads as zeros.
extension ByteReader {
    fileprivate mutating func number() -> UInt64 { (try? self.readVarint()) ?? 0 }
    fileprivate mutating func entryID() -> EntryID { EntryID(milliseconds: self.number(), sequence: self.number()) }

    fileprivate mutating func optional() -> UInt64? {
        let stored = self.number()
        return stored == 0 ? nil : stored - 1
    }
}
