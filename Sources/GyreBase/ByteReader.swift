public import NIOCore

/// Reads fields sequentially from untrusted bytes.
///
/// Decoders use this type because `ByteBuffer` checks for overlapping access on every integer read, and a put reads
/// about a hundred integers. A reader has a single owner. Slices share the storage of the source buffer.
public struct ByteReader {
    /// Keeps the memory behind `bytes` alive. Copy-on-write also keeps it unchanged.
    @usableFromInline let source: ByteBuffer
    @usableFromInline var bytes: UnsafeRawBufferPointer
    @usableFromInline var offset = 0

    /// Begins at the first readable byte of `buffer`.
    @inlinable
    public init(_ buffer: ByteBuffer) {
        self.source = buffer
        self.bytes = buffer.withUnsafeReadableBytesWithStorageManagement { bytes, _ in bytes }
    }

    /// The number of unread bytes.
    @inlinable
    public var readableBytes: Int { self.bytes.count &- self.offset }

    /// Reads 8 bits.
    @inline(__always)
    @inlinable
    public mutating func readFixed(as type: UInt8.Type = UInt8.self) throws(DecodeError) -> UInt8 {
        guard self.offset < self.bytes.count else { throw .truncated }
        defer { self.offset &+= 1 }
        return self.bytes[self.offset]
    }

    /// Reads 16 bits, big-endian.
    @inline(__always)
    @inlinable
    public mutating func readFixed(as type: UInt16.Type = UInt16.self) throws(DecodeError) -> UInt16 {
        guard self.readableBytes >= 2 else { throw .truncated }
        defer { self.offset &+= 2 }
        return UInt16(bigEndian: self.bytes.loadUnaligned(fromByteOffset: self.offset, as: UInt16.self))
    }

    /// Reads 32 bits, big-endian.
    @inline(__always)
    @inlinable
    public mutating func readFixed(as type: UInt32.Type = UInt32.self) throws(DecodeError) -> UInt32 {
        guard self.readableBytes >= 4 else { throw .truncated }
        defer { self.offset &+= 4 }
        return UInt32(bigEndian: self.bytes.loadUnaligned(fromByteOffset: self.offset, as: UInt32.self))
    }

    /// Reads 64 bits, big-endian.
    @inline(__always)
    @inlinable
    public mutating func readFixed(as type: UInt64.Type = UInt64.self) throws(DecodeError) -> UInt64 {
        guard self.readableBytes >= 8 else { throw .truncated }
        defer { self.offset &+= 8 }
        return UInt64(bigEndian: self.bytes.loadUnaligned(fromByteOffset: self.offset, as: UInt64.self))
    }

    /// Reads an unsigned LEB128 integer; refuses any form but the shortest, so that equal values have equal bytes.
    @inline(__always)
    @inlinable
    public mutating func readVarint() throws(DecodeError) -> UInt64 {
        let first = try self.readFixed(as: UInt8.self)
        return first < 0x80 ? UInt64(first) : try self.readRestOfVarint(after: first)
    }

    @usableFromInline
    mutating func readRestOfVarint(after first: UInt8) throws(DecodeError) -> UInt64 {
        var value = UInt64(first & 0x7F)
        var shift: UInt64 = 7
        // Local copies stay in registers.
        let bytes = self.bytes
        var offset = self.offset
        defer { self.offset = offset }
        while true {
            guard offset < bytes.count else { throw .truncated }
            let byte = bytes[offset]
            offset &+= 1
            if shift == 63, byte > 1 { throw .malformedInteger }
            value |= UInt64(byte & 0x7F) &<< shift
            if byte < 0x80 {
                guard byte > 0 else { throw .malformedInteger }
                return value
            }
            shift &+= 7
        }
    }

    /// Reads `length` bytes as a slice. If fewer remain, returns nil and consumes nothing.
    public mutating func readSlice(length: Int) -> ByteBuffer? {
        guard length >= 0, length <= self.readableBytes else { return nil }
        defer { self.offset += length }
        return self.source.getSlice(at: self.source.readerIndex + self.offset, length: length)
    }

    /// Reads what `writeCounted` wrote, as a slice that shares storage; refuses more than `bytesMax` bytes.
    public mutating func readCounted(bytesMax: Int) throws(DecodeError) -> ByteBuffer {
        let count = try self.skipCounted(bytesMax: bytesMax)
        return self.slice(ofLast: count)
    }

    /// Skips a field written by `writeCounted` and returns its length. Throws if the length exceeds `bytesMax`.
    @inline(__always)
    @inlinable
    public mutating func skipCounted(bytesMax: Int) throws(DecodeError) -> Int {
        let length = try self.readVarint()
        guard length <= UInt64(bytesMax) else { throw .tooLong(bytes: length, bytesMax: UInt64(bytesMax)) }
        let count = Int(truncatingIfNeeded: length)
        guard count <= self.readableBytes else { throw .truncated }
        self.offset &+= count
        return count
    }

    /// The last `count` bytes that were read. They are valid only as long as the reader is.
    @inline(__always)
    public func bytes(ofLast count: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: self.bytes.baseAddress?.advanced(by: self.offset &- count), count: count)
    }

    /// The last `count` bytes that were read, as a slice.
    public func slice(ofLast count: Int) -> ByteBuffer {
        guard let slice = self.source.getSlice(at: self.source.readerIndex + self.offset - count, length: count) else {
            preconditionFailure("more than was read")
        }
        return slice
    }

    /// Reads what `writeCounted` wrote, as text; refuses more than `bytesMax` bytes and anything but UTF-8.
    public mutating func readCountedString(bytesMax: Int) throws(DecodeError) -> String {
        let bytes = try self.readCounted(bytesMax: bytesMax)
        guard let text = String(validating: bytes.readableBytesView, as: UTF8.self) else {
            throw .invalid(field: "text")
        }
        return text
    }

    /// Truncates the input after the next `count` bytes. At least that many must remain.
    public mutating func end(after count: Int) {
        self.bytes = UnsafeRawBufferPointer(rebasing: self.bytes[..<(self.offset + count)])
    }

    /// Lets `body` read the next `count` bytes as if the input ended after them. Throws unless it reads them all.
    @inline(__always)
    @inlinable
    public mutating func readPart<Value>(
        count: Int, _ body: (inout ByteReader) throws(DecodeError) -> Value
    ) throws(DecodeError) -> Value {
        guard count >= 0, count <= self.readableBytes else { throw .truncated }
        let all = self.bytes
        self.bytes = UnsafeRawBufferPointer(rebasing: all[..<(self.offset + count)])
        defer { self.bytes = all }
        let value = try body(&self)
        try self.requireEnd()
        return value
    }

    /// The hash of the unread bytes, with `seed`.
    public func xxh3OfRest(seed: UInt64) -> UInt64 {
        StableHash.xxh3(UnsafeRawBufferPointer(rebasing: self.bytes[self.offset...]), seed: seed)
    }

    /// The hash of the last `count` bytes that were read, under `seed`.
    public func xxh3(ofLast count: Int, seed: UInt64 = 0) -> UInt64 {
        StableHash.xxh3(self.bytes(ofLast: count), seed: seed)
    }

    /// Throws if unread bytes remain.
    @inlinable
    public func requireEnd() throws(DecodeError) {
        guard self.readableBytes == 0 else { throw .trailing(bytes: self.readableBytes) }
    }
}
