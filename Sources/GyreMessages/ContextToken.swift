package import GyreBase
package import GyreCausality
import NIOCore

/// A causal context as clients outside see it: opaque, bound to one key by a checksum that is seeded with the key's token, so that
/// a context of another key, or a damaged one, is refused instead of hiding somebody's write. Pure value.
package struct ContextToken: Hashable, Sendable {
    /// The longest text that is read.
    package static let textBytesMax = 32_768
    private static let checksumBytes = 8

    /// Checksum (8 bytes, big-endian), then the canonical version vector.
    private let bytes: ByteBuffer

    /// The context of `name` that covers `vector`.
    package init(_ vector: VersionVector, of name: ObjectName) {
        var writer = ByteWriter()
        writer.writeInteger(UInt64(0))
        vector.encode(into: &writer)
        writer.setInteger(writer.xxh3(from: Self.checksumBytes, seed: name.token.rawValue), at: 0)
        self.bytes = writer.finish()
    }

    /// Reads what `text` or `base64` wrote; nil for anything that is no context's text. Whether it belongs to a key shows when it is used.
    package init?(text: String) {
        guard text.utf8.count <= Self.textBytesMax, let bytes = Base64.decode(text), bytes.count > Self.checksumBytes
        else { return nil }
        self.bytes = ByteBuffer(bytes: bytes)
    }

    /// Letters, digits, `-` and `_`: fits a header, a URL and a command line. Nodes of 8569ea5 read no other form.
    package var text: String { Base64.encode(self.bytes, Base64.safeAlphabet) }

    /// The same in the alphabet that clients of Riak decode, with padding.
    package var base64: String {
        let text = Base64.encode(self.bytes, Base64.alphabet)
        return text + String(repeating: "=", count: (4 - text.utf8.count % 4) % 4)
    }

    /// What the context covers; nil when it belongs to another key or was damaged.
    package func vector(for name: ObjectName) -> VersionVector? {
        var rest = ByteReader(self.bytes)
        let checksum = try? rest.readFixed(as: UInt64.self)
        guard checksum == rest.xxh3OfRest(seed: name.token.rawValue),
            let vector = try? VersionVector(decoding: &rest), rest.readableBytes == 0
        else { return nil }
        return vector
    }
}

/// Base64 (RFC 4648) in its two alphabets.
enum Base64 {
    /// That of §4.
    static let alphabet = Self.letters + Array("+/".utf8)
    /// That of §5, for URLs and file names.
    static let safeAlphabet = Self.letters + Array("-_".utf8)
    private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789".utf8)

    /// The text of `bytes`, without padding.
    static func encode(_ bytes: ByteBuffer, _ alphabet: [UInt8]) -> String {
        var text: [UInt8] = []
        text.reserveCapacity(bytes.readableBytes * 4 / 3 + 3)
        var bits: UInt32 = 0
        var bitCount = 0
        for byte in bytes.readableBytesView {
            bits = bits << 8 | UInt32(byte)
            bitCount += 8
            while bitCount >= 6 {
                bitCount -= 6
                text.append(alphabet[Int(bits >> UInt32(bitCount)) & 63])
            }
        }
        if bitCount > 0 { text.append(alphabet[Int(bits << UInt32(6 - bitCount)) & 63]) }
        return String(decoding: text, as: UTF8.self)
    }

    /// The bytes of `text` in either alphabet, with padding or without; nil for any other character, and for bits that stand for nothing.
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
