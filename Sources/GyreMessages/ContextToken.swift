public import GyreBase
public import GyreCausality
import NIOCore

/// A causal context in the opaque form that clients see. Its checksum is seeded with the key's token. A corrupt
/// context, or a context of another key, is therefore refused and cannot hide another client's write.
public struct ContextToken: Hashable, Sendable {
    /// The maximum length in bytes that `init(text:)` accepts.
    public static let textBytesMax = 32_768
    private static let checksumBytes = 8

    /// Checksum (8 bytes, big-endian), then the canonical version vector.
    private let bytes: ByteBuffer

    /// The context of `name` that covers `vector`.
    public init(_ vector: VersionVector, of name: ObjectName) {
        var writer = ByteWriter()
        Self.write(vector, for: name.token, into: &writer)
        self.bytes = writer.finish()
    }

    /// Appends the `text` of the context that covers `vector`. Unlike that property, this allocates no memory.
    public static func writeText(of vector: VersionVector, for token: Token, into writer: inout ByteWriter) {
        let start = writer.writerIndex
        Self.write(vector, for: token, into: &writer)
        writer.replace(from: start, count: Base64.length(ofEncoded: writer.writerIndex - start)) { bytes, text in
            Base64.encode(bytes, Base64.safeAlphabet, into: text)
        }
    }

    private static func write(_ vector: VersionVector, for token: Token, into writer: inout ByteWriter) {
        let start = writer.writerIndex
        writer.writeInteger(UInt64(0))
        vector.encode(into: &writer)
        writer.setInteger(writer.xxh3(from: start + Self.checksumBytes, seed: token.rawValue), at: start)
    }

    /// Parses `text` or `base64`. Returns nil if the text is invalid. Whether it belongs to a key is checked when it is
    /// used.
    public init?(text: String) {
        guard text.utf8.count <= Self.textBytesMax, let bytes = Base64.decode(text), bytes.count > Self.checksumBytes
        else { return nil }
        self.bytes = ByteBuffer(bytes: bytes)
    }

    /// The token as letters, digits, `-` and `_`, which is safe in headers, URLs and command lines. Nodes built from
    /// commit 8569ea5 accept only this form.
    public var text: String { Base64.encode(self.bytes, Base64.safeAlphabet) }

    /// The token in standard, padded Base64, which Riak clients expect.
    public var base64: String {
        let text = Base64.encode(self.bytes, Base64.alphabet)
        return text + String(repeating: "=", count: (4 - text.utf8.count % 4) % 4)
    }

    /// Returns the version vector, or nil if the token is corrupt or belongs to another key.
    public func vector(for name: ObjectName) -> VersionVector? {
        var rest = ByteReader(self.bytes)
        let checksum = try? rest.readFixed(as: UInt64.self)
        guard checksum == rest.xxh3OfRest(seed: name.token.rawValue),
            let vector = try? VersionVector(decoding: &rest), rest.readableBytes == 0
        else { return nil }
        return vector
    }
}

/// Base64 (RFC 4648) in its two alphabets.
///
/// Foundation is not used, because the pure module `GyreRedis` reads and writes contexts. Foundation also lacks the
/// URL-safe alphabet, and with a translation it takes six times as long for the context in each HTTP response.
enum Base64 {
    /// The standard alphabet (§4).
    static let alphabet = Self.letters + Array("+/".utf8)
    /// The alphabet for URLs and file names (§5).
    static let safeAlphabet = Self.letters + Array("-_".utf8)
    private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789".utf8)

    /// The number of characters for `count` bytes, without padding.
    static func length(ofEncoded count: Int) -> Int { (count * 4 + 2) / 3 }

    /// The text of `bytes`, without padding.
    static func encode(_ bytes: ByteBuffer, _ alphabet: [UInt8]) -> String {
        let count = Self.length(ofEncoded: bytes.readableBytes)
        return String(unsafeUninitializedCapacity: count) { text in
            bytes.withUnsafeReadableBytes { Self.encode($0, alphabet, into: UnsafeMutableRawBufferPointer(text)) }
            return count
        }
    }

    /// Writes the text of `bytes`, without padding, to the start of `text`.
    static func encode(_ bytes: UnsafeRawBufferPointer, _ alphabet: [UInt8], into text: UnsafeMutableRawBufferPointer) {
        var end = 0
        var bits: UInt32 = 0
        var bitCount: UInt32 = 0
        for byte in bytes {
            bits = bits << 8 | UInt32(byte)
            bitCount &+= 8
            while bitCount >= 6 {
                bitCount &-= 6
                text[end] = alphabet[Int(bits &>> bitCount & 63)]
                end &+= 1
            }
        }
        if bitCount > 0 { text[end] = alphabet[Int(bits << (6 - bitCount) & 63)] }
    }

    /// Decodes `text` in either alphabet, with or without padding. Returns nil for an invalid character or invalid
    /// trailing bits.
    static func decode(_ text: String) -> [UInt8]? {
        var text = Substring(text).utf8
        if text.count % 4 == 0 { for _ in 0..<2 where text.last == UInt8(ascii: "=") { text.removeLast() } }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count * 3 / 4)
        var bits: UInt32 = 0
        var bitCount = 0
        for character in text {
            guard let value = Self.value(of: character) else { return nil }
            bits = bits << 6 | value
            bitCount += 6
            if bitCount >= 8 {
                bitCount -= 8
                bytes.append(UInt8(truncatingIfNeeded: bits >> UInt32(bitCount)))
            }
        }
        guard bitCount < 6, bits & ((1 << UInt32(bitCount)) - 1) == 0 else { return nil }
        return bytes
    }

    private static func value(of character: UInt8) -> UInt32? {
        switch character {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(character - UInt8(ascii: "A"))
        case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(character - UInt8(ascii: "a")) + 26
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(character - UInt8(ascii: "0")) + 52
        case UInt8(ascii: "+"), UInt8(ascii: "-"): 62
        case UInt8(ascii: "/"), UInt8(ascii: "_"): 63
        default: nil
        }
    }
}
