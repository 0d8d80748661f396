import GyreBase
public import NIOCore

/// The ID of a stream entry: a timestamp and a sequence number.
public struct EntryID: Comparable, Hashable, Sendable {
    /// The lowest ID, which no entry can have.
    public static let zero = EntryID(milliseconds: 0, sequence: 0)
    public static let max = EntryID(milliseconds: .max, sequence: .max)

    /// The timestamp, in milliseconds since 1970.
    public let milliseconds: UInt64
    /// Distinguishes entries with the same timestamp.
    public let sequence: UInt64

    public init(milliseconds: UInt64, sequence: UInt64) {
        (self.milliseconds, self.sequence) = (milliseconds, sequence)
    }

    /// Decodes the ID from the key of a stream member.
    public init(key: ByteBuffer) {
        self.init(
            milliseconds: key.getInteger(at: key.readerIndex) ?? 0,
            sequence: key.getInteger(at: key.readerIndex + 8) ?? 0)
    }

    /// The member key of the entry. Keys sort in the same order as IDs.
    public var key: ByteBuffer {
        var key = ByteBuffer(integer: self.milliseconds)
        key.writeInteger(self.sequence)
        return key
    }

    /// The next higher ID, or nil for `max`.
    public var next: EntryID? {
        guard self != .max else { return nil }
        return EntryID(milliseconds: self.milliseconds + (self.sequence == .max ? 1 : 0), sequence: self.sequence &+ 1)
    }

    /// The next lower ID, or nil for `zero`.
    public var previous: EntryID? {
        guard self != .zero else { return nil }
        return EntryID(milliseconds: self.milliseconds - (self.sequence == 0 ? 1 : 0), sequence: self.sequence &- 1)
    }

    /// The form that clients use, such as `1526919030474-55`.
    public var text: String { "\(self.milliseconds)-\(self.sequence)" }

    public static func < (a: EntryID, b: EntryID) -> Bool {
        (a.milliseconds, a.sequence) < (b.milliseconds, b.sequence)
    }
}

/// Decodes the value of a stream member into the entry's field names and values, which alternate.
public func entryFields(_ value: ByteBuffer) -> [ByteBuffer] {
    var reader = ByteReader(value)
    var fields: [ByteBuffer] = []
    while reader.readableBytes > 0, let field = try? reader.readCounted(bytesMax: value.readableBytes) {
        fields.append(field)
    }
    return fields
}
