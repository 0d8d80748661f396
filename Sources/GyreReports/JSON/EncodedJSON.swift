/// Encoded JSON in UTF-8, stored in chunks of bounded size.
///
/// Escaping can make a string six times as long, so a long string is stored unescaped and is escaped one chunk at a
/// time.
package struct EncodedJSON: Sendable {
    private enum Chunk: Sendable {
        case encoded([UInt8])
        /// A range of the UTF-8 bytes of a string, not yet escaped.
        case text(String, Range<Int>)
    }

    static let chunkBytes = 64 << 10
    static let longTextBytes = 16 << 10
    /// The escape sequences, indexed by character.
    private static let escapes = (0...UInt8(ascii: "\\")).map(Self.escaped)

    private var closed: [Chunk] = []
    private var closedBytes = 0
    private var open: [UInt8] = []

    package init() {}

    /// The approximate memory usage.
    package var storedBytes: Int { self.closedBytes + self.open.count }

    /// The number of chunks, which is at least one. The last may be empty.
    package var chunkCount: Int { self.closed.count + 1 }

    /// The bytes of a chunk. It may end in the middle of a character.
    package func chunk(at index: Int) -> [UInt8] {
        guard index < self.closed.count else { return self.open }
        switch self.closed[index] {
        case .encoded(let bytes): return bytes
        case .text(let text, let range):
            var bytes: [UInt8] = []
            bytes.reserveCapacity(range.count)
            Self.escape(text, range, into: &bytes)
            return bytes
        }
    }

    /// Appends punctuation or a literal, which is not escaped.
    package mutating func append(raw text: String) {
        var text = text
        text.withUTF8 { self.open.append(contentsOf: $0) }
    }

    /// Like `append(raw:)`, but creates no `String`.
    private mutating func append(literal text: StaticString) {
        self.open.append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// Appends bytes that are already encoded.
    mutating func append(encoded bytes: [UInt8]) {
        self.open += bytes
        if self.open.count >= Self.chunkBytes { self.closeChunk() }
    }

    /// Appends a value.
    package mutating func append(_ json: JSONText) {
        switch json {
        case .null: self.append(literal: "null")
        case .bool(let value): self.append(raw: value ? "true" : "false")
        case .integer(let value): self.append(raw: String(value))
        case .unsigned(let value): self.append(raw: String(value))
        case .number(let value): self.append(raw: value.isFinite ? "\(value)" : "null")
        case .text(let value): self.append(text: value)
        case .list(let values):
            self.append(literal: "[")
            for (index, value) in values.enumerated() {
                if index > 0 { self.append(literal: ",") }
                self.append(value)
            }
            self.append(literal: "]")
        case .object(let fields):
            self.append(literal: "{")
            self.append(fields: fields)
            self.append(literal: "}")
        case .encoded(let other):
            if !other.closed.isEmpty { self.closeChunk() }
            self.closed += other.closed
            self.closedBytes += other.closedBytes
            self.open += other.open
        }
        if self.open.count >= Self.chunkBytes { self.closeChunk() }
    }

    /// Appends the fields of an object, without the braces.
    package mutating func append(fields: [(String, JSONText)]) {
        for (index, field) in fields.enumerated() {
            if index > 0 { self.append(literal: ",") }
            self.append(text: field.0)
            self.append(literal: ":")
            self.append(field.1)
        }
    }

    private mutating func append(text: String) {
        let count = text.utf8.count
        self.append(literal: "\"")
        if count < Self.longTextBytes {
            Self.escape(text, 0..<count, into: &self.open)
        } else {
            self.closeChunk()
            for start in stride(from: 0, to: count, by: Self.chunkBytes) {
                self.closed.append(.text(text, start..<min(count, start + Self.chunkBytes)))
            }
            self.closedBytes += count
        }
        self.append(literal: "\"")
    }

    private mutating func closeChunk() {
        guard !self.open.isEmpty else { return }
        // Copy the bytes to drop the buffer's spare capacity.
        self.closed.append(.encoded(self.open.withUnsafeBufferPointer { Array($0) }))
        self.closedBytes += self.open.count
        self.open.removeAll(keepingCapacity: true)
    }

    private static func escape(_ text: String, _ range: Range<Int>, into out: inout [UInt8]) {
        var text = text
        text.withUTF8 { Self.escape(UnsafeBufferPointer(rebasing: $0[range])) { out.append(contentsOf: $0) } }
    }

    /// Passes the escaped form of valid UTF-8 to `write`, in parts.
    @inline(__always)
    static func escape(_ bytes: UnsafeBufferPointer<UInt8>, write: (UnsafeBufferPointer<UInt8>) -> Void) {
        var start = 0
        for index in Self.plainPrefixBytes(of: bytes)..<bytes.count where Self.needsEscape(bytes[index]) {
            if start < index { write(UnsafeBufferPointer(rebasing: bytes[start..<index])) }
            Self.escapes[Int(bytes[index])].withUnsafeBufferPointer(write)
            start = index + 1
        }
        write(UnsafeBufferPointer(rebasing: bytes[start...]))
    }

    /// The length of a prefix that needs no escaping. It examines eight bytes at a time.
    private static func plainPrefixBytes(of bytes: UnsafeBufferPointer<UInt8>) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        /// Whether any byte of `word` is below `limit`: the subtraction then sets a top bit that was clear.
        func hasByte(below limit: UInt64, in word: UInt64) -> Bool { (word &- ones &* limit) & ~word & ones << 7 != 0 }
        var count = 0
        while count &+ 8 <= bytes.count {
            let word = UnsafeRawBufferPointer(bytes).loadUnaligned(fromByteOffset: count, as: UInt64.self)
            guard !hasByte(below: 0x20, in: word), !hasByte(below: 1, in: word ^ ones &* UInt64(UInt8(ascii: "\""))),
                !hasByte(below: 1, in: word ^ ones &* UInt64(UInt8(ascii: "\\")))
            else { break }
            count &+= 8
        }
        return count
    }

    @inline(__always)
    private static func needsEscape(_ byte: UInt8) -> Bool {
        byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
    }

    private static func escaped(_ byte: UInt8) -> [UInt8] {
        switch byte {
        case UInt8(ascii: "\n"): Array("\\n".utf8)
        case UInt8(ascii: "\r"): Array("\\r".utf8)
        case UInt8(ascii: "\t"): Array("\\t".utf8)
        case 0..<0x20: Array("\\u00\(byte >> 4)\(String(byte & 0xF, radix: 16))".utf8)
        default: [UInt8(ascii: "\\"), byte]
        }
    }
}
