package import GyreBase
package import NIOCore

/// One name with a value that a client stores beside its data, such as `X-Riak-Meta-*` of the HTTP interface.
///
/// Pure value; safe from any thread.
package struct MetadataField: Hashable, Sendable {
    /// The name, as the client gave it.
    package let name: ByteBuffer
    /// The value, as the client gave it.
    package let value: ByteBuffer

    /// Pairs a name with a value; `VersionMetadata` checks the lengths.
    package init(name: ByteBuffer, value: ByteBuffer) {
        self.name = name
        self.value = value
    }
}

/// What a client says about a value: its content type and fields of its own.
///
/// Invariant: within the limits below, so that whatever exists can be encoded and decoded again. The order of the fields
/// is the client's and part of the value. Pure value; safe from any thread.
package struct VersionMetadata: Hashable, Sendable {
    /// As it is encoded, so that reading and copying it builds nothing. Nil for none: all empty buffers share one count of references, which
    /// threads would take from each other at every copy of a put.
    private let bytes: ByteBuffer?

    /// The content type, not interpreted; empty when the client gave none.
    package var contentType: ByteBuffer { self.walk { $0.type }.map(self.slice) ?? ByteBuffer() }

    /// The client's fields, in the client's order.
    package var fields: [MetadataField] {
        self.walk { walk in
            var fields: [MetadataField] = []
            while let (name, value) = walk.next() {
                fields.append(MetadataField(name: self.slice(name), value: self.slice(value)))
            }
            return fields
        } ?? []
    }

    /// No content type and no fields.
    package static var none: VersionMetadata { VersionMetadata(encoded: nil) }

    /// The longest content type.
    package static let contentTypeBytesMax = 255
    /// The most fields.
    package static let fieldsMax = 64
    /// The same with those of the store's own.
    static let storedFieldsMax = 127
    /// The most bytes of one field, name and value together.
    package static let fieldBytesMax = 4_096

    /// Takes bytes that `encode` could have written.
    init(encoded bytes: ByteBuffer?) { self.bytes = bytes?.readableBytes == 2 ? nil : bytes }

    /// Takes what the client said, or refuses what is above a limit.
    package init(contentType: ByteBuffer, fields: [MetadataField]) throws(DecodeError) {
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
        self.init(encoded: writer.finish())
    }

    /// True when there is nothing to say.
    package var isEmpty: Bool { if case .none = self.bytes { true } else { false } }

    /// The most bytes `encode` appends.
    package var encodedBytesMax: Int { self.bytes?.readableBytes ?? 2 }

    /// Appends the one canonical form: content type (counted), count of fields, name and value (counted) of each.
    package func encode(into buffer: inout ByteWriter) {
        if let bytes = self.bytes { buffer.writeImmutableBuffer(bytes) } else { buffer.writeInteger(0 as UInt16) }
    }

    /// Reads what `encode` wrote, as a slice; refuses what is above a limit.
    package init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let before = buffer.readableBytes
        _ = try buffer.skipCounted(bytesMax: Self.contentTypeBytesMax)
        let count = try buffer.readVarint()
        guard count <= UInt64(Self.storedFieldsMax) else {
            throw .tooMany(count: count, countMax: UInt64(Self.storedFieldsMax))
        }
        for _ in 0..<Int(count) {
            let nameBytes = try buffer.skipCounted(bytesMax: Self.fieldBytesMax)
            _ = try buffer.skipCounted(bytesMax: Self.fieldBytesMax - nameBytes)
        }
        self.init(encoded: buffer.slice(ofLast: before - buffer.readableBytes))
    }

    /// Finds the parts in bytes that were checked. Within the limits a length has two bytes at most, and the count one.
    struct Walk {
        private let bytes: UnsafeRawBufferPointer
        private var offset = 0
        private(set) var type = 0..<0

        fileprivate init(_ bytes: UnsafeRawBufferPointer) {
            self.bytes = bytes
            self.type = self.counted()
            self.offset += 1
        }

        /// Where the next field lies.
        mutating func next() -> (name: Range<Int>, value: Range<Int>)? {
            self.offset < self.bytes.count ? (self.counted(), self.counted()) : nil
        }

        subscript(_ part: Range<Int>) -> UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: self.bytes[part]) }

        func has(_ text: StaticString, at part: Range<Int>) -> Bool {
            guard part.count == text.utf8CodeUnitCount else { return false }
            let (stored, other) = (self[part], UnsafeRawBufferPointer(start: text.utf8Start, count: part.count))
            func isSame(at offset: Int) -> Bool {
                stored.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                    == other.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            }
            guard part.count >= 8 else { return stored.elementsEqual(other) }
            // By words, and the end first, where content types differ.
            return isSame(at: part.count - 8) && (0..<part.count / 8).allSatisfy { isSame(at: $0 * 8) }
        }

        private mutating func counted() -> Range<Int> {
            let first = Int(self.bytes[self.offset])
            let start = self.offset + (first < 0x80 ? 1 : 2)
            self.offset = start + (first < 0x80 ? first : first & 0x7F | Int(self.bytes[start - 1]) << 7)
            return start..<self.offset
        }
    }

    /// Looks at the parts; nil where there is nothing.
    @inline(__always)
    func walk<Result>(_ body: (inout Walk) -> Result?) -> Result? {
        guard let bytes = self.bytes else { return nil }
        return bytes.withUnsafeReadableBytes { bytes in
            var walk = Walk(bytes)
            return body(&walk)
        }
    }

    /// A part that a walk has found.
    func slice(_ part: Range<Int>) -> ByteBuffer {
        self.bytes.flatMap { $0.getSlice(at: $0.readerIndex + part.lowerBound, length: part.count) } ?? ByteBuffer()
    }
}
