public import GyreBase
public import GyreCausality
public import GyreRing
public import NIOCore

/// A value that can be encoded in the messages and documents of regions and feeds.
///
/// Numbers and flags are varints, and node IDs have 8 bytes. Strings and bytes have a length prefix, arrays have a
/// count prefix, and optional values are preceded by a flag.
public protocol Field {
    /// Appends the encoding, which must have at least one byte.
    func encode(into writer: inout ByteWriter)
    /// Reads what `encode` wrote.
    init(decoding reader: inout ByteReader) throws(DecodeError)
}

extension Field {
    /// The encoding in a buffer of its own.
    public var fieldBytes: ByteBuffer {
        var writer = ByteWriter()
        self.encode(into: &writer)
        return writer.finish()
    }

    /// Reads `fieldBytes`.
    public init(fieldBytes: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(fieldBytes)
        try self.init(decoding: &reader)
        try reader.requireEnd()
    }
}

extension ByteWriter {
    /// Appends the fields in order.
    public mutating func write(_ fields: any Field...) { for field in fields { field.encode(into: &self) } }
}

extension ByteReader {
    /// Reads the next field.
    public mutating func read<One: Field>() throws(DecodeError) -> One { try One(decoding: &self) }
}

extension UInt64: Field {
    public func encode(into writer: inout ByteWriter) { writer.writeVarint(self) }
    public init(decoding reader: inout ByteReader) throws(DecodeError) { self = try reader.readVarint() }
}

extension Bool: Field {
    public func encode(into writer: inout ByteWriter) { writer.writeVarint(self ? 1 : 0) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.readVarint()
        guard number <= 1 else { throw .invalid(field: "flag") }
        self = number == 1
    }
}

extension String: Field {
    public func encode(into writer: inout ByteWriter) { writer.writeCounted(self) }
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self = try reader.readCountedString(bytesMax: 1_024)
    }
}

extension ByteBuffer: Field {
    public func encode(into writer: inout ByteWriter) { writer.writeCounted(self) }
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self = try reader.readCounted(bytesMax: 256 << 20)
    }
}

extension NodeID: Field {
    public func encode(into writer: inout ByteWriter) { writer.writeInteger(self.rawValue) }
    public init(decoding reader: inout ByteReader) throws(DecodeError) { self.init(rawValue: try reader.readFixed()) }
}

extension NamedRecord: Field {
    public func encode(into writer: inout ByteWriter) {
        self.name.encode(into: &writer)
        writer.writeCounted(self.record)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(name: reader.read(), record: reader.read())
    }
}

extension Optional: Field where Wrapped: Field {
    public func encode(into writer: inout ByteWriter) {
        (self != nil).encode(into: &writer)
        self?.encode(into: &writer)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self = try Bool(decoding: &reader) ? .some(Wrapped(decoding: &reader)) : .none
    }
}

extension Array: Field where Element: Field {
    public func encode(into writer: inout ByteWriter) {
        writer.writeVarint(UInt64(self.count))
        for element in self { element.encode(into: &writer) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let count = try reader.readVarint()
        guard count <= 1 << 18 else { throw .tooMany(count: count, countMax: 1 << 18) }
        self = []
        for _ in 0..<count { self.append(try Element(decoding: &reader)) }
    }
}

extension ObjectName: Field {}
extension JournalMark: Field {}
extension RingState: Field {}
extension BucketRecord: Field {}
extension BucketName: Field {}
