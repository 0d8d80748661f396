import ArgumentParser
import GyreReports
import NIOCore

/// A key as it is typed on the command line and printed by `gyre keys`. Most keys appear literally. A key that cannot
/// be one argument, or that looks like an option, is written as `--encoded-key=` followed by its percent-encoded bytes,
/// as in a URL.
struct KeyText: ExpressibleByArgument {
    private static let option = "--encoded-key="

    let bytes: ByteBuffer

    init(_ bytes: ByteBuffer) { self.bytes = bytes }

    /// Parses a literal or encoded key. An encoded key arrives here after `--`, or as the value of an option.
    init?(argument: String) {
        if argument.hasPrefix(Self.option) {
            // ArgumentParser reports the invalid argument.
            try? self.init(encoded: String(argument.dropFirst(Self.option.count)))
        } else {
            self.init(ByteBuffer(string: argument))
        }
    }

    /// Decodes the percent-encoded bytes of a key.
    init(encoded text: String) throws {
        var rest = text.utf8[...]
        var bytes = ByteBuffer()
        while var byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                let digits = rest.prefix(2).compactMap { Character(UnicodeScalar($0)).hexDigitValue }
                guard digits.count == 2 else { throw ValidationError("% must be followed by two hexadecimal digits") }
                byte = UInt8(digits[0] * 16 + digits[1])
                rest = rest.dropFirst(2)
            }
            bytes.writeInteger(byte)
        }
        self.bytes = bytes
    }

    /// The key as a string, or nil if it is not valid UTF-8.
    var text: String? { String(validating: self.bytes.readableBytesView, as: UTF8.self) }

    /// The key as a single argument that `get` and all other commands accept.
    var word: String {
        if let text = self.text, !text.hasPrefix("-"), !text.unicodeScalars.contains(where: Self.isHard) { return text }
        return Self.option
            + self.bytes.readableBytesView.map { byte in
                let character = Character(UnicodeScalar(byte))
                // Other characters are encoded, because they are special in a shell or a URL path.
                if character.isASCII, character.isLetter || character.isNumber || "-._~/:@,=".contains(character) {
                    return String(character)
                }
                return "%" + String(UInt16(byte) + 0x100, radix: 16, uppercase: true).dropFirst()
            }.joined()
    }

    /// Whether `scalar` requires the encoded form: it is an ASCII control character, which could break the line, or the
    /// output is a terminal that would interpret it.
    private static func isHard(_ scalar: Unicode.Scalar) -> Bool {
        scalar.value < 32 || StandardStreams.isTerminal && TerminalText.isActive(scalar)
    }

    /// The JSON field for the key: `key` if it is valid UTF-8, and `key_base64` otherwise.
    var field: (String, JSONText) {
        self.text.map { ("key", .text($0)) } ?? ("key_base64", .text(base64(self.bytes.readableBytesView)))
    }
}
