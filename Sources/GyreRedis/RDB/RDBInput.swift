import NIOCore

/// Reads RDB numbers and strings from input that may arrive in chunks. It buffers at most one string and one chunk.
struct RDBInput {
    /// Returns the next chunk, or an empty buffer at the end.
    private let more: () throws -> ByteBuffer
    private var buffer: ByteBuffer
    /// Count and checksum of the bytes before `buffer`.
    private var passed = (bytes: 0, sum: CRC64())

    init(_ bytes: ByteBuffer = ByteBuffer(), more: @escaping () throws -> ByteBuffer = { ByteBuffer() }) {
        (self.buffer, self.more) = (bytes.slice(), more)
    }

    /// How many bytes were read.
    var offset: Int { self.passed.bytes + self.buffer.readerIndex }

    /// The checksum of the bytes that were read.
    var checksum: CRC64 {
        var (sum, read) = (self.passed.sum, self.buffer)
        read.moveReaderIndex(to: 0)
        read.moveWriterIndex(to: self.buffer.readerIndex)
        sum.add(read)
        return sum
    }

    /// Whether at least `count` more bytes are available.
    mutating func has(_ count: Int) throws -> Bool {
        while self.buffer.readableBytes < count {
            let piece = try self.more()
            guard piece.readableBytes > 0 else { return false }
            if self.buffer.readerIndex > 0 {
                self.passed = (self.offset, self.checksum)
                self.buffer = ByteBuffer(bytes: self.buffer.readableBytesView)
            }
            self.buffer.writeImmutableBuffer(piece)
        }
        return true
    }

    mutating func bytes(_ count: Int) throws -> ByteBuffer {
        guard try self.has(count), let bytes = self.buffer.readSlice(length: count) else { throw RDBError.truncated }
        return bytes
    }

    mutating func skip(_ count: UInt64) throws {
        var left = count
        while left > 0 { left -= UInt64(try self.bytes(Int(min(left, 1 << 16))).readableBytes) }
    }

    mutating func fixed<Number: FixedWidthInteger>(_: Number.Type, _ order: Endianness = .little) throws -> Number {
        guard try self.has(MemoryLayout<Number>.size), let number: Number = self.buffer.readInteger(endianness: order)
        else { throw RDBError.truncated }
        return number
    }

    mutating func byte() throws -> UInt8 { try self.fixed(UInt8.self) }

    /// The next byte, without consuming it; nil at the end.
    mutating func peek() throws -> UInt8? { try self.has(1) ? self.buffer.readableBytesView.first : nil }

    /// Reads a time in milliseconds since 1970. Earlier times are returned as 0.
    mutating func time() throws -> UInt64 { UInt64(clamping: try self.fixed(Int64.self)) }

    /// Reads a length or a count.
    mutating func number() throws -> UInt64 { try self.number(after: try self.byte()) }

    mutating func skip(numbers count: Int) throws { for _ in 0..<count { _ = try self.number() } }

    private mutating func number(after first: UInt8) throws -> UInt64 {
        switch first {
        case ..<0x40: UInt64(first)
        case ..<0x80: UInt64(first & 0x3F) << 8 | UInt64(try self.byte())
        case 0x80: UInt64(try self.fixed(UInt32.self, .big))
        case 0x81: try self.fixed(UInt64.self, .big)
        default: throw RDBError.damaged("a length field")
        }
    }

    /// Reads a string in any encoding. A string longer than `bytesMax` is skipped, and nil is returned.
    mutating func string(bytesMax: Int) throws -> ByteBuffer? {
        let first = try self.byte()
        switch first {
        case 0xC0: return ByteBuffer(decimal: try self.fixed(Int8.self))
        case 0xC1: return ByteBuffer(decimal: try self.fixed(Int16.self))
        case 0xC2: return ByteBuffer(decimal: try self.fixed(Int32.self))
        case 0xC3:
            let (packed, length) = (try self.number(), try self.number())
            if max(packed, length) <= bytesMax { return try Packed.lzf(try self.bytes(Int(packed)), Int(length)) }
            try self.skip(packed)
        default:
            let length = try self.number(after: first)
            if length <= bytesMax { return try self.bytes(Int(length)) }
            try self.skip(length)
        }
        return nil
    }

    mutating func skipString() throws { _ = try self.string(bytesMax: 0) }

    /// Skips the data that a module has saved, which is a sequence of items with type tags.
    mutating func skipModuleData() throws {
        while true {
            switch try self.number() {
            case 0: return
            case 1, 2: try self.skip(numbers: 1)
            case 3: try self.skip(4)
            case 4: try self.skip(8)
            case 5: try self.skipString()
            default: throw RDBError.damaged("module data")
            }
        }
    }
}

extension ByteBuffer {
    init(decimal number: some BinaryInteger) { self.init(string: String(number)) }
}
