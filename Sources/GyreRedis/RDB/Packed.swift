import GyreCausality
import NIOCore

/// Reads the elements of a listpack, ziplist or intset one by one. Numbers are returned as text.
struct Packed {
    enum Layout {
        case listpack, ziplist, intset
    }

    private let layout: Layout
    private var input: RDBInput
    /// The size in bytes of each number in an intset.
    private var width: UInt32 = 0
    /// The number of remaining elements according to the header, or nil if the count was too large for the header.
    private var left: Int?

    init(_ bytes: ByteBuffer, _ layout: Layout) throws {
        (self.layout, self.input) = (layout, RDBInput(bytes))
        if layout == .intset {
            self.width = try self.input.fixed(UInt32.self)
            self.left = Int(try self.input.fixed(UInt32.self))
            return
        }
        guard try self.input.fixed(UInt32.self) == bytes.readableBytes, bytes.readableBytesView.last == 0xFF else {
            throw self.damage
        }
        self.input = RDBInput(ByteBuffer(bytes.readableBytesView.dropFirst(layout == .ziplist ? 8 : 4).dropLast()))
        let count = try self.input.fixed(UInt16.self)
        self.left = count == .max ? nil : Int(count)
    }

    private var damage: RDBError { .damaged("a packed value (\(self.layout))") }

    mutating func hasMore() throws -> Bool {
        let hasMore = try self.input.has(1)
        if let left = self.left, hasMore ? left <= 0 : left != 0 { throw self.damage }
        return hasMore
    }

    mutating func next() throws -> ByteBuffer {
        self.left? -= 1
        do {
            switch self.layout {
            case .intset: return try self.signed(bytes: self.width)
            case .ziplist: return try self.ziplistElement()
            case .listpack:
                let start = self.input.offset
                let element = try self.listpackElement()
                // Skip the element's trailing length. It has seven bits per byte, and some versions add a leading zero.
                let bits = Int.bitWidth - (self.input.offset - start).leadingZeroBitCount
                let further = (bits - 1) / 7 + (try self.input.byte() == 0 ? 1 : 0)
                try self.input.skip(UInt64(further))
                return element
            }
        } catch { throw self.damage }
    }

    mutating func integer() throws -> Int64 {
        guard let number = Counter.number(try self.next()) else { throw self.damage }
        return number
    }

    mutating func count() throws -> UInt64 {
        guard let count = UInt64(exactly: try self.integer()) else { throw self.damage }
        return count
    }

    private mutating func signed(bytes: UInt32) throws -> ByteBuffer {
        switch bytes {
        case 1: return ByteBuffer(decimal: try self.input.fixed(Int8.self))
        case 2: return ByteBuffer(decimal: try self.input.fixed(Int16.self))
        case 3:
            let low = Int(try self.input.byte())
            return ByteBuffer(decimal: Int(try self.input.fixed(Int16.self)) << 8 | low)
        case 4: return ByteBuffer(decimal: try self.input.fixed(Int32.self))
        case 8: return ByteBuffer(decimal: try self.input.fixed(Int64.self))
        default: throw self.damage
        }
    }

    /// Reads the low byte of a number whose high bits were in the previous byte.
    private mutating func joined(_ high: UInt8) throws -> Int { Int(high) << 8 | Int(try self.input.byte()) }

    private mutating func listpackElement() throws -> ByteBuffer {
        let first = try self.input.byte()
        switch first {
        case ..<0x80: return ByteBuffer(decimal: first)
        case ..<0xC0: return try self.input.bytes(Int(first & 0x3F))
        case ..<0xE0: return ByteBuffer(decimal: try self.joined(first & 0x0F) - (first < 0xD0 ? 0 : 4_096))
        case ..<0xF0: return try self.input.bytes(try self.joined(first & 0x0F))
        case 0xF0: return try self.input.bytes(Int(try self.input.fixed(UInt32.self)))
        case 0xF1...0xF3: return try self.signed(bytes: UInt32(first - 0xEF))
        case 0xF4: return try self.signed(bytes: 8)
        default: throw self.damage
        }
    }

    private mutating func ziplistElement() throws -> ByteBuffer {
        // Skip the length of the previous element.
        if try self.input.byte() == 0xFE { try self.input.skip(4) }
        let first = try self.input.byte()
        switch first {
        case ..<0x40: return try self.input.bytes(Int(first))
        case ..<0x80: return try self.input.bytes(try self.joined(first & 0x3F))
        case 0x80: return try self.input.bytes(Int(try self.input.fixed(UInt32.self, .big)))
        case 0xC0: return try self.signed(bytes: 2)
        case 0xD0: return try self.signed(bytes: 4)
        case 0xE0: return try self.signed(bytes: 8)
        case 0xF0: return try self.signed(bytes: 3)
        case 0xF1...0xFD: return ByteBuffer(decimal: first - 0xF1)
        case 0xFE: return try self.signed(bytes: 1)
        default: throw self.damage
        }
    }

    /// Decompresses an LZF string, which consists of literal runs and back-references.
    static func lzf(_ packed: ByteBuffer, _ length: Int) throws -> ByteBuffer {
        var (input, output) = (RDBInput(packed), ByteBuffer())
        var damage: RDBError { .damaged("a compressed string") }
        while output.writerIndex < length {
            guard let first = try? Int(input.byte()) else { throw damage }
            if first < 32 {
                guard let run = try? input.bytes(first + 1) else { throw damage }
                output.writeImmutableBuffer(run)
                continue
            }
            guard let extra = first < 0xE0 ? 0 : try? input.byte(), let low = try? input.byte() else { throw damage }
            let distance: Int = (first & 0x1F) << 8 + Int(low) + 1
            let start = output.writerIndex - distance
            let end: Int = output.writerIndex + first >> 5 + Int(extra) + 2
            guard start >= 0 else { throw damage }
            // A back-reference may be longer than its distance, and then overlaps its own output.
            while output.writerIndex < end {
                let count = min(end - output.writerIndex, output.writerIndex - start)
                try output.copyBytes(at: start, to: output.writerIndex, length: count)
                output.moveWriterIndex(forwardBy: count)
            }
        }
        guard output.writerIndex == length, try !input.has(1) else { throw damage }
        return output
    }
}

/// Encodes elements as a listpack, which is the only encoding for the entries of a stream.
struct ListpackWriter {
    private var body = ByteBuffer()
    private var count = 0

    /// Each element is followed by its length in seven-bit digits. If there are two or more digits and all their bits
    /// are ones, older servers expect a leading zero and newer servers do not. The RDB version does not say which.
    private let hasLeadingZeros: Bool
    /// Whether an element has a length that older and newer servers encode differently.
    private(set) var isAmbiguous = false

    init(hasLeadingZeros: Bool) { self.hasLeadingZeros = hasLeadingZeros }

    mutating func add(_ number: some BinaryInteger) {
        let (start, number) = (self.body.writerIndex, Int64(truncatingIfNeeded: number))
        if (0..<128).contains(number) {
            self.body.writeInteger(UInt8(number))
        } else {
            self.body.writeMultipleIntegers(UInt8(0xF4), number, endianness: .little)
        }
        self.end(from: start)
    }

    mutating func add(_ bytes: ByteBuffer) {
        let (start, length) = (self.body.writerIndex, bytes.readableBytes)
        switch length {
        case ..<64: self.body.writeInteger(0x80 | UInt8(length))
        case ..<4_096: self.body.writeInteger(0xE000 | UInt16(length))
        default: self.body.writeMultipleIntegers(UInt8(0xF0), UInt32(length), endianness: .little)
        }
        self.body.writeImmutableBuffer(bytes)
        self.end(from: start)
    }

    private mutating func end(from start: Int) {
        let length = self.body.writerIndex - start
        var digits = (Int.bitWidth - length.leadingZeroBitCount + 6) / 7
        if digits > 1, length.nonzeroBitCount == 7 * digits {
            self.isAmbiguous = true
            if self.hasLeadingZeros { digits += 1 }
        }
        for place in (0..<digits).reversed() {
            let digit = UInt8(truncatingIfNeeded: length >> (7 * place))
            self.body.writeInteger(place == digits - 1 ? digit : digit | 0x80)
        }
        self.count += 1
    }

    var bytes: ByteBuffer {
        var all = ByteBuffer()
        all.writeMultipleIntegers(
            UInt32(self.body.readableBytes + 7), UInt16(clamping: self.count), endianness: .little)
        all.writeImmutableBuffer(self.body)
        all.writeInteger(UInt8(0xFF))
        return all
    }
}
