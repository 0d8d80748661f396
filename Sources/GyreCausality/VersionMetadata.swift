public import GyreBase
public import NIOCore

/// A name and value that a client stores with its data, such as an `X-Riak-Meta-*` header of the HTTP interface.
///
/// Safe to use from any thread.
public struct MetadataField: Hashable, Sendable {
    /// The name, as the client gave it.
    public let name: ByteBuffer
    /// The value, as the client gave it.
    public let value: ByteBuffer

    /// Pairs a name with a value; `VersionMetadata` checks the lengths.
    public init(name: ByteBuffer, value: ByteBuffer) {
        self.name = name
        self.value = value
    }
}

/// The metadata of a value: its content type and its named fields.
///
/// Every instance is within the limits below, so it can always be encoded and decoded again. The fields keep the
/// client's order, which is significant for equality. Safe to use from any thread.
public struct VersionMetadata: Hashable, Sendable {
    /// The metadata is kept encoded, so that decoding and copying allocate nothing. Empty metadata is nil rather than
    /// an empty buffer: all empty buffers share one reference count, on which threads would contend.
    private let storage: Storage?
    private var bytes: ByteBuffer? { self.storage?.bytes }
    var summary: Summary { self.storage?.summary ?? Summary() }

    /// Keeps versions and requests small, because they are moved often.
    private final class Storage: Sendable {
        let bytes: ByteBuffer
        let summary: Summary

        init(_ bytes: ByteBuffer, _ summary: Summary) {
            self.bytes = bytes
            self.summary = summary
        }
    }

    public static func == (a: Self, b: Self) -> Bool { a.bytes == b.bytes }

    public func hash(into hasher: inout Hasher) { hasher.combine(self.bytes) }

    /// What the merge rules ask of every version. It is computed once, from `bytes`.
    struct Summary: Hashable {
        /// The `ControlField.bit` of each control field.
        var controls: UInt16 = 0
        /// Whether the last field is a control field. Otherwise no field counts as one.
        var hasControls = false
        var collectionKind: Collection.Kind?
        /// Whether a field stores the terms of an index.
        var hasTerms = false

        /// See `VersionOutline.hasIndexedMetadata`.
        var isIndexed: Bool { self.hasTerms || self.has(.fieldsEnd) }

        func has(_ field: ControlField) -> Bool { self.controls & field.bit != 0 }
    }

    /// The content type, not interpreted; empty when the client gave none.
    public var contentType: ByteBuffer { self.walk { $0.type }.map(self.slice) ?? ByteBuffer() }

    /// The client's fields, in the client's order.
    public var fields: [MetadataField] {
        self.walk { walk in
            var fields: [MetadataField] = []
            while let (name, value) = walk.next() {
                fields.append(MetadataField(name: self.slice(name), value: self.slice(value)))
            }
            return fields
        } ?? []
    }

    /// No content type and no fields.
    public static var none: VersionMetadata { VersionMetadata() }

    /// The longest content type.
    public static let contentTypeBytesMax = 255
    /// The maximum number of client fields.
    public static let fieldsMax = 64
    /// The maximum number of fields, including control fields.
    static let storedFieldsMax = 127
    /// The maximum size of one field's name and value together.
    public static let fieldBytesMax = 4_096

    private init() { self.storage = nil }

    /// `bytes` must be a valid encoding, and `summary` must describe it.
    init(encoded bytes: ByteBuffer, _ summary: Summary) {
        invariant(summary == Self.summary(of: bytes), "the summary of metadata is wrong")
        self.storage = bytes.readableBytes == 2 ? nil : Storage(bytes, summary)
    }

    private static func summary(of bytes: ByteBuffer) -> Summary? {
        var reader = ByteReader(bytes)
        return try? Self.skip(in: &reader)
    }

    /// Creates metadata from a client's values. Throws if a limit is exceeded.
    public init(contentType: ByteBuffer, fields: [MetadataField]) throws(DecodeError) {
        guard contentType.readableBytes <= Self.contentTypeBytesMax else {
            throw .tooLong(bytes: UInt64(contentType.readableBytes), bytesMax: UInt64(Self.contentTypeBytesMax))
        }
        guard fields.count <= Self.fieldsMax else {
            throw .tooMany(count: UInt64(fields.count), countMax: UInt64(Self.fieldsMax))
        }
        for field in fields {
            let bytes = field.name.readableBytes + field.value.readableBytes
            guard bytes <= Self.fieldBytesMax else {
                throw .tooLong(bytes: UInt64(bytes), bytesMax: UInt64(Self.fieldBytesMax))
            }
        }
        var writer = ByteWriter()
        writer.writeCounted(contentType)
        writer.writeVarint(UInt64(fields.count))
        for field in fields {
            writer.writeCounted(field.name)
            writer.writeCounted(field.value)
        }
        var reader = ByteReader(writer.finish())
        try self.init(decoding: &reader)
    }

    /// Whether there is no content type and no field.
    public var isEmpty: Bool { if case .none = self.storage { true } else { false } }

    /// An upper bound on the encoded size.
    public var encodedBytesMax: Int { self.bytes?.readableBytes ?? 2 }

    /// Appends the canonical encoding: the content type, the number of fields, and each field's name and value. All
    /// strings are length-prefixed.
    public func encode(into buffer: inout ByteWriter) {
        if let bytes = self.bytes { buffer.writeImmutableBuffer(bytes) } else { buffer.writeInteger(0 as UInt16) }
    }

    /// Reads what `encode` wrote, without copying the bytes. Throws if a size or count limit is exceeded.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let before = buffer.readableBytes
        let summary = try Self.skip(in: &buffer)
        self.init(encoded: buffer.slice(ofLast: before - buffer.readableBytes), summary)
    }

    /// Validates and skips what `encode` wrote.
    static func skip(in buffer: inout ByteReader) throws(DecodeError) -> Summary {
        let typeBytes = try buffer.skipCounted(bytesMax: Self.contentTypeBytesMax)
        var summary = Summary(collectionKind: Collection.Kind(contentType: buffer.bytes(ofLast: typeBytes)))
        let count = try buffer.readVarint()
        guard count <= UInt64(Self.storedFieldsMax) else {
            throw .tooMany(count: count, countMax: UInt64(Self.storedFieldsMax))
        }
        for _ in 0..<Int(count) {
            let nameBytes = try buffer.skipCounted(bytesMax: Self.fieldBytesMax)
            let name = buffer.bytes(ofLast: nameBytes)
            summary.hasControls = name.first == 0
            summary.controls |= ControlField(named: name)?.bit ?? 0
            if !summary.hasControls, IndexTerms.isFieldName(name) { summary.hasTerms = true }
            _ = try buffer.skipCounted(bytesMax: Self.fieldBytesMax - nameBytes)
        }
        if !summary.hasControls { summary.controls = 0 }
        return summary
    }

    /// An iterator over validated metadata bytes. The limits ensure that a length takes at most two bytes, and the
    /// field count one.
    struct Walk {
        private let bytes: UnsafeRawBufferPointer
        private var offset = 0
        private(set) var type = 0..<0

        var fieldCount: Int { Int(self.bytes[self.type.upperBound]) }

        fileprivate init(_ bytes: UnsafeRawBufferPointer) {
            self.bytes = bytes
            self.type = self.counted()
            self.offset += 1
        }

        /// The byte ranges of the next field, or nil at the end.
        @inline(__always)
        mutating func next() -> (name: Range<Int>, value: Range<Int>)? {
            self.offset < self.bytes.count ? (self.counted(), self.counted()) : nil
        }

        @inline(__always)
        subscript(_ part: Range<Int>) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(
                start: self.bytes.baseAddress?.advanced(by: part.lowerBound), count: part.upperBound &- part.lowerBound)
        }

        @inline(__always)
        private mutating func counted() -> Range<Int> {
            let first = Int(self.bytes[self.offset])
            let start = self.offset &+ (first < 0x80 ? 1 : 2)
            self.offset = start &+ (first < 0x80 ? first : first & 0x7F | Int(self.bytes[start &- 1]) << 7)
            return Range(uncheckedBounds: (start, self.offset))
        }
    }

    /// Calls `body` with an iterator over the fields. Returns nil if the metadata is empty.
    @inline(__always)
    func walk<Result>(_ body: (inout Walk) -> Result?) -> Result? {
        guard let storage = self.storage else { return nil }
        return storage.bytes.withUnsafeReadableBytes { bytes in
            var walk = Walk(bytes)
            return body(&walk)
        }
    }

    /// The bytes of a range that a `Walk` returned.
    func slice(_ part: Range<Int>) -> ByteBuffer {
        self.bytes.flatMap { $0.getSlice(at: $0.readerIndex + part.lowerBound, length: part.count) } ?? ByteBuffer()
    }
}

extension UnsafeRawBufferPointer {
    /// Whether these are the bytes of `text`. The comparison starts at the end, where content types differ.
    @inline(__always)
    func isEqual(to text: StaticString) -> Bool {
        guard self.count == text.utf8CodeUnitCount else { return false }
        let other = UnsafeRawPointer(text.utf8Start)
        var end = self.count
        while end >= 4 {
            end &-= 4
            let word = self.loadUnaligned(fromByteOffset: end, as: UInt32.self)
            if word != other.loadUnaligned(fromByteOffset: end, as: UInt32.self) { return false }
        }
        while end > 0 {
            end &-= 1
            if self[end] != other.load(fromByteOffset: end, as: UInt8.self) { return false }
        }
        return true
    }
}
