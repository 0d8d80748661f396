public import NIOCore

/// The reason why the name of a secondary index, or one of its terms, is invalid.
public struct IndexError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ description: String) { self.description = description }
}

/// The name of a secondary index, which also determines the order of its terms (docs/internals/queries.md).
///
/// The *position* of an entry is the sortable form of its term, a zero byte, and the key. A text term sorts as it is,
/// because it has no zero byte. An integer becomes eight bytes, big-endian, with the sign bit inverted.
public struct IndexName: Hashable, Sendable, CustomStringConvertible {
    public static let bytesMax = 64
    public static let termBytesMax = 512
    private static let integerBytes = 8
    private static let signBit: UInt64 = 1 << 63

    /// The name in lower case.
    public let bytes: ByteBuffer
    /// Whether the name ends in `_int` rather than in `_bin`.
    public let isInteger: Bool

    /// Parses a name in any letter case.
    public init(_ name: some Collection<UInt8>) throws(IndexError) {
        let lowered = name.prefix(Self.bytesMax + 1).map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 }
        let isValid = lowered.allSatisfy { byte in
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
                || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || "_.-".utf8.contains(byte)
        }
        self.isInteger = lowered.suffix(4).elementsEqual("_int".utf8)
        guard isValid, lowered.count <= Self.bytesMax, self.isInteger || lowered.suffix(4).elementsEqual("_bin".utf8)
        else {
            throw IndexError(
                "invalid index name \(Self.quoted(name)): it must end in _bin or _int, and have at most "
                    + "\(Self.bytesMax) letters, digits, dots, dashes and underscores")
        }
        self.bytes = ByteBuffer(bytes: lowered)
    }

    public var description: String { String(buffer: self.bytes) }

    /// Checks a term, and returns its canonical text. That of an integer has no plus sign or leading zeros.
    public func term(_ text: ByteBuffer) throws(IndexError) -> ByteBuffer {
        guard !self.isInteger else { return ByteBuffer(string: String(try self.integer(text))) }
        let bytes = text.readableBytesView
        guard (1...Self.termBytesMax).contains(bytes.count), bytes.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }),
            String(validating: bytes, as: UTF8.self) != nil
        else {
            throw IndexError(
                "invalid term \(Self.quoted(bytes)) for the index \(self): it must be 1 to \(Self.termBytesMax) bytes "
                    + "of UTF-8 without control characters")
        }
        return text
    }

    /// The sortable form of a term, or of a bound on terms.
    public func sortable(_ text: ByteBuffer) throws(IndexError) -> ByteBuffer {
        if self.isInteger { return ByteBuffer(integer: UInt64(bitPattern: try self.integer(text)) ^ Self.signBit) }
        guard text.readableBytes <= Self.termBytesMax else {
            throw IndexError("a bound on the index \(self) must be at most \(Self.termBytesMax) bytes long")
        }
        // A zero byte would be taken for the end of a term. No term has a control character, so 1 selects the same.
        return ByteBuffer(bytes: text.readableBytesView.map { max($0, 1) })
    }

    /// The position of the entry for a valid term.
    public func position(of term: ByteBuffer, key: ByteBuffer) -> ByteBuffer {
        var position = (try? self.sortable(term)) ?? ByteBuffer()
        position.writeInteger(0 as UInt8)
        position.writeImmutableBuffer(key)
        return position
    }

    /// The canonical term and the key of a position; nil if it is malformed.
    public func parts(of position: ByteBuffer) -> (term: ByteBuffer, key: ByteBuffer)? {
        var rest = position
        let length = self.isInteger ? Self.integerBytes : position.readableBytesView.prefix { $0 != 0 }.count
        guard var term = rest.readSlice(length: length), rest.readInteger() == UInt8(0) else { return nil }
        if self.isInteger, let number = term.readInteger(as: UInt64.self) {
            term = ByteBuffer(string: String(Int64(bitPattern: number ^ Self.signBit)))
        }
        return (term, rest)
    }

    private func integer(_ text: ByteBuffer) throws(IndexError) -> Int64 {
        guard text.readableBytes <= Self.termBytesMax, let number = Int64(String(buffer: text)) else {
            throw IndexError(
                "invalid term \(Self.quoted(text.readableBytesView)) for the index \(self): it must be a signed "
                    + "64-bit integer")
        }
        return number
    }

    /// The beginning of a text for an error message, without control characters.
    private static func quoted(_ text: some Collection<UInt8>) -> String {
        let shown = text.prefix(40).map { $0 < 0x20 || $0 == 0x7F ? UInt8(ascii: "?") : $0 }
        return "'\(String(decoding: shown, as: UTF8.self))'"
    }
}
