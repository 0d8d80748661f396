public import NIOCore

/// Appends fields to a buffer, which grows as needed. `finish` returns the result.
///
/// Encoders use this type because `ByteBuffer` checks uniqueness, capacity and overlapping access on every integer
/// write.
public struct ByteWriter: ~Copyable {
    /// The writer has exclusive access to this buffer's storage for its whole lifetime.
    private var buffer: ByteBuffer
    /// The entire storage of `buffer`, addressed by the same indices.
    @usableFromInline var memory: UnsafeMutableRawBufferPointer
    /// Where the next byte goes, as an index of the buffer.
    public var writerIndex: Int
    /// The buffers that precede `buffer` in the output. Nil unless the writer was created by `inParts`.
    private var parts: [ByteBuffer]?

    /// Buffers shorter than this are copied, even by a writer from `inParts`.
    private static var partBytesMin: Int { 256 << 10 }

    /// Creates an empty writer with room for `capacity` bytes.
    public init(capacity: Int = 64) {
        self.buffer = ByteBufferAllocator().buffer(capacity: capacity)
        self.writerIndex = 0
        self.memory = self.buffer.withVeryUnsafeMutableBytes { $0 }
    }

    /// Takes over the contents of `buffer`, leaving it empty, and appends to them.
    public init(taking buffer: inout ByteBuffer) {
        self.buffer = ByteBuffer()
        swap(&self.buffer, &buffer)
        self.writerIndex = self.buffer.writerIndex
        self.memory = self.buffer.withVeryUnsafeMutableBytes { $0 }
    }

    /// Returns the buffer with everything that was written.
    public consuming func finish() -> ByteBuffer {
        self.buffer.moveWriterIndex(to: self.writerIndex)
        return self.buffer
    }

    /// Creates a writer that refers to long buffers instead of copying them. Its indices restart after each such buffer,
    /// so it supports only appending, and must be ended with `finishParts`.
    public static func inParts() -> ByteWriter {
        var writer = ByteWriter()
        writer.parts = []
        return writer
    }

    /// All that was written, as buffers to be read in order.
    public consuming func finishParts() -> [ByteBuffer] {
        let earlier = self.parts ?? []
        return earlier + [self.finish()]
    }

    /// Whether `bytes` becomes a part of its own instead of being copied.
    @inline(__always)
    private func refersTo(_ bytes: ByteBuffer) -> Bool { bytes.readableBytes >= Self.partBytesMin && self.parts != nil }

    @inline(never)
    private mutating func appendPart(_ bytes: ByteBuffer) {
        self.buffer.moveWriterIndex(to: self.writerIndex)
        let written = self.buffer
        self.parts?.append(written)
        self.parts?.append(bytes)
        self.buffer = ByteBufferAllocator().buffer(capacity: 64)
        self.writerIndex = 0
        self.memory = self.buffer.withVeryUnsafeMutableBytes { $0 }
    }

    /// Makes room for `count` more bytes, so that writing them does not reallocate the buffer.
    @inline(__always)
    @inlinable
    public mutating func reserveCapacity(minimumWritableBytes count: Int) {
        if self.memory.count &- self.writerIndex < count { self.grow(by: count) }
    }

    @inline(never)
    @usableFromInline mutating func grow(by count: Int) {
        self.buffer.moveWriterIndex(to: self.writerIndex)
        self.buffer.reserveCapacity(minimumWritableBytes: count)
        self.memory = self.buffer.withVeryUnsafeMutableBytes { $0 }
    }

    /// Discards the bytes written at and after `index`.
    public mutating func moveWriterIndex(to index: Int) {
        precondition(
            index >= self.buffer.readerIndex && index <= self.writerIndex, "back, and not before the beginning")
        self.writerIndex = index
    }

    /// Appends 8 bits.
    @inline(__always)
    @inlinable
    public mutating func writeInteger(_ value: UInt8) {
        self.reserveCapacity(minimumWritableBytes: 1)
        self.memory[self.writerIndex] = value
        self.writerIndex &+= 1
    }

    /// Appends 16 bits, big-endian.
    @inline(__always)
    @inlinable
    public mutating func writeInteger(_ value: UInt16) {
        self.reserveCapacity(minimumWritableBytes: 2)
        self.memory.storeBytes(of: value.bigEndian, toByteOffset: self.writerIndex, as: UInt16.self)
        self.writerIndex &+= 2
    }

    /// Appends 32 bits, big-endian.
    @inline(__always)
    @inlinable
    public mutating func writeInteger(_ value: UInt32) {
        self.reserveCapacity(minimumWritableBytes: 4)
        self.memory.storeBytes(of: value.bigEndian, toByteOffset: self.writerIndex, as: UInt32.self)
        self.writerIndex &+= 4
    }

    /// Appends 64 bits, big-endian.
    @inline(__always)
    @inlinable
    public mutating func writeInteger(_ value: UInt64) {
        self.reserveCapacity(minimumWritableBytes: 8)
        self.memory.storeBytes(of: value.bigEndian, toByteOffset: self.writerIndex, as: UInt64.self)
        self.writerIndex &+= 8
    }

    /// Overwrites the byte at `index`, which must already be written.
    public mutating func setInteger(_ value: UInt8, at index: Int) {
        precondition(index >= self.buffer.readerIndex && index < self.writerIndex, "over what was appended")
        self.memory[index] = value
    }

    /// Overwrites the four bytes at `index`, which must already be written, with a big-endian value.
    public mutating func setInteger(_ value: UInt32, at index: Int) {
        precondition(index >= self.buffer.readerIndex && index + 4 <= self.writerIndex, "over what was appended")
        self.memory.storeBytes(of: value.bigEndian, toByteOffset: index, as: UInt32.self)
    }

    /// Overwrites the eight bytes at `index`, which must already be written, with a big-endian value.
    public mutating func setInteger(_ value: UInt64, at index: Int) {
        precondition(index >= self.buffer.readerIndex && index + 8 <= self.writerIndex, "over what was appended")
        self.memory.storeBytes(of: value.bigEndian, toByteOffset: index, as: UInt64.self)
    }

    /// Appends `value` as an unsigned LEB128 integer, 1 to 10 bytes, always the shortest form.
    @inlinable
    public mutating func writeVarint(_ value: UInt64) {
        self.reserveCapacity(minimumWritableBytes: 10)
        let memory = self.memory
        var index = self.writerIndex
        var rest = value
        while rest >= 0x80 {
            memory[index] = UInt8(truncatingIfNeeded: rest) | 0x80
            index &+= 1
            rest >>= 7
        }
        memory[index] = UInt8(truncatingIfNeeded: rest)
        self.writerIndex = index &+ 1
    }

    /// Appends bytes.
    @inline(__always)
    @inlinable
    public mutating func writeBytes(_ bytes: UnsafeRawBufferPointer) {
        guard let start = bytes.baseAddress, bytes.count > 0 else { return }
        self.reserveCapacity(minimumWritableBytes: bytes.count)
        self.memory.baseAddress?.advanced(by: self.writerIndex).copyMemory(from: start, byteCount: bytes.count)
        self.writerIndex &+= bytes.count
    }

    /// Appends the readable bytes of `bytes`.
    public mutating func writeImmutableBuffer(_ bytes: ByteBuffer) {
        if self.refersTo(bytes) { return self.appendPart(bytes) }
        bytes.withUnsafeReadableBytes { self.writeBytes($0) }
    }

    /// Appends the length of `bytes` as a varint, then the bytes.
    public mutating func writeCounted(_ bytes: ByteBuffer) {
        if self.refersTo(bytes) {
            self.writeVarint(UInt64(bytes.readableBytes))
            return self.appendPart(bytes)
        }
        bytes.withUnsafeReadableBytes { self.writeCounted(raw: $0) }
    }

    /// Like `writeCounted(_:)`, for raw bytes.
    public mutating func writeCounted(raw bytes: UnsafeRawBufferPointer) {
        guard bytes.count < 0x80, let start = bytes.baseAddress else {
            self.writeVarint(UInt64(bytes.count))
            return self.writeBytes(bytes)
        }
        self.reserveCapacity(minimumWritableBytes: bytes.count &+ 1)
        let index = self.writerIndex
        self.writerIndex = index &+ 1 &+ bytes.count
        self.memory[index] = UInt8(truncatingIfNeeded: bytes.count)
        self.memory.baseAddress?.advanced(by: index &+ 1).copyMemory(from: start, byteCount: bytes.count)
    }

    /// Appends the UTF-8 length of `text` as a varint, then the UTF-8 bytes.
    public mutating func writeCounted(_ text: String) {
        var text = text
        text.withUTF8 { self.writeCounted(raw: UnsafeRawBufferPointer($0)) }
    }

    /// Replaces the bytes from `index` on by `count` others, which `convert` derives from them.
    public mutating func replace(
        from index: Int, count: Int, _ convert: (UnsafeRawBufferPointer, UnsafeMutableRawBufferPointer) -> Void
    ) {
        self.reserveCapacity(minimumWritableBytes: count)
        let converted = UnsafeMutableRawBufferPointer(rebasing: self.memory[self.writerIndex...].prefix(count))
        convert(UnsafeRawBufferPointer(rebasing: self.memory[index..<self.writerIndex]), converted)
        self.moveWriterIndex(to: index)
        self.writeBytes(UnsafeRawBufferPointer(converted))
    }

    /// Appends everything that was written to `other`.
    public func copy(to other: inout ByteBuffer) {
        other.writeBytes(UnsafeRawBufferPointer(rebasing: self.memory[self.buffer.readerIndex..<self.writerIndex]))
    }

    /// A copy of what was written from `index` on.
    public func bytes(from index: Int) -> [UInt8] { Array(self.memory[index..<self.writerIndex]) }

    /// The hash of what was written from `index` on, under `seed`.
    public func xxh3(from index: Int, seed: UInt64 = 0) -> UInt64 {
        StableHash.xxh3(UnsafeRawBufferPointer(rebasing: self.memory[index..<self.writerIndex]), seed: seed)
    }
}
