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
        writer.writeInteger(UInt64(0))
        vector.encode(into: &writer)
        writer.setInteger(writer.xxh3(from: Self.checksumBytes, seed: name.token.rawValue), at: 0)
        self.bytes = writer.finish()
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

    /// The text of `bytes`, without padding.
    static func encode(_ bytes: ByteBuffer, _ alphabet: [UInt8]) -> String {
        let count = (bytes.readableBytes * 4 + 2) / 3
        return bytes.withUnsafeReadableBytes { bytes in
            String(unsafeUninitializedCapacity: count) { text in
                for index in 0..<count {
                    let (first, skipped) = (index * 6).quotientAndRemainder(dividingBy: 8)
                    let pair = Int(bytes[first]) << 8 | (first + 1 < bytes.count ? Int(bytes[first + 1]) : 0)
                    text[index] = alphabet[pair >> (10 - skipped) & 63]
                }
                return count
            }
        }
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
