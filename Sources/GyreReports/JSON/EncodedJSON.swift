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

    private static let chunkBytes = 64 << 10
    private static let longTextBytes = 16 << 10
    private static let hexDigits = Array("0123456789abcdef".utf8)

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
    package mutating func append(literal text: StaticString) {
        self.open.append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// Appends a part of a string, escaped but without quotes. The bytes must be valid UTF-8.
    package mutating func append(escaping bytes: UnsafeBufferPointer<UInt8>) { Self.escape(bytes, into: &self.open) }

    /// Appends a part of a string, escaped but without quotes.
    package mutating func append(escaping text: String) { Self.escape(text, 0..<text.utf8.count, into: &self.open) }

    package mutating func reserveCapacity(_ bytes: Int) { self.open.reserveCapacity(min(bytes, Self.chunkBytes)) }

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
        text.withUTF8 { Self.escape(UnsafeBufferPointer(rebasing: $0[range]), into: &out) }
    }

    private static func escape(_ bytes: UnsafeBufferPointer<UInt8>, into out: inout [UInt8]) {
        var start = 0
        for index in bytes.indices {
            let byte = bytes[index]
            guard byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            if start < index { out.append(contentsOf: UnsafeBufferPointer(rebasing: bytes[start..<index])) }
            Self.escape(byte, into: &out)
            start = index + 1
        }
        out.append(contentsOf: UnsafeBufferPointer(rebasing: bytes[start...]))
    }

    private static func escape(_ byte: UInt8, into out: inout [UInt8]) {
        out.append(UInt8(ascii: "\\"))
        switch byte {
        case UInt8(ascii: "\n"): out.append(UInt8(ascii: "n"))
        case UInt8(ascii: "\r"): out.append(UInt8(ascii: "r"))
        case UInt8(ascii: "\t"): out.append(UInt8(ascii: "t"))
        case 0..<0x20:
            out.append(UInt8(ascii: "u"))
            out.append(UInt8(ascii: "0"))
            out.append(UInt8(ascii: "0"))
            out.append(Self.hexDigits[Int(byte >> 4)])
            out.append(Self.hexDigits[Int(byte & 0xF)])
        default: out.append(byte)
        }
    }
}

/// A JSON array whose elements are encoded as they are appended. A `JSONText` tree of many small elements would take
/// far more memory.
package struct JSONList {
    private var encoded = EncodedJSON()
    /// The number of elements.
    package private(set) var count = 0

    /// An empty list.
    package init() { self.encoded.append(raw: "[") }

    /// Appends an element.
    package mutating func append(_ element: JSONText) {
        if self.count > 0 { self.encoded.append(raw: ",") }
        self.encoded.append(element)
        self.count += 1
    }

    /// The list so far.
    package var json: JSONText {
        var whole = self.encoded
        whole.append(raw: "]")
        return .encoded(whole)
    }
}
