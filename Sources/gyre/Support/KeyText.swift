import ArgumentParser
import GyreReports
import NIOCore

/// A key as it is typed on the command line and printed by `gyre keys`. Most keys appear literally. A key that cannot
/// be one argument, or that looks like an option, is written as `--encoded-key=` followed by its percent-encoded bytes,
/// as in a URL.
struct KeyText: ExpressibleByArgument {
    private static let option = "--encoded-key="
    /// The prefix that `marked` adds to an encoded key, so that ArgumentParser treats it as a positional argument. A
    /// real argument cannot contain NUL.
    private static let mark: Character = "\0"

    let bytes: ByteBuffer

    init(_ bytes: ByteBuffer) { self.bytes = bytes }

    /// Parses a literal or encoded key, even after `--`. Returns nil if a `%` in an encoded key is not followed by two
    /// hexadecimal digits.
    init?(argument: String) {
        let word = argument.first == Self.mark ? argument.dropFirst() : argument[...]
        guard word.hasPrefix(Self.option) else {
            self.bytes = ByteBuffer(string: argument)
            return
        }
        var rest = word.utf8.dropFirst(Self.option.utf8.count)
        var bytes = ByteBuffer()
        while var byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                let digits = rest.prefix(2).compactMap { Character(UnicodeScalar($0)).hexDigitValue }
                guard digits.count == 2 else { return nil }
                byte = UInt8(digits[0] * 16 + digits[1])
                rest = rest.dropFirst(2)
            }
            bytes.writeInteger(byte)
        }
        self.bytes = bytes
    }

    /// Prefixes `word` with `mark` if it is an encoded key, so that it is not parsed as an option.
    static func marked(_ word: String) -> String { Self.isEncoded(word) ? "\(Self.mark)\(word)" : word }

    static func isEncoded(_ word: String) -> Bool { word.hasPrefix(Self.option) }
    static func isMarked(_ word: String) -> Bool { word.first == Self.mark }
    /// Removes each `mark` character from an error message.
    static func unmarked(_ text: String) -> String { text.filter { $0 != Self.mark } }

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
