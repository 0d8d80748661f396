import ArgumentParser
import GyreReports
import NIOCore

/// A key as it is typed and as `gyre keys` prints it: most are a word as they are. One that no word can hold, or that would be taken for
/// an option, is `--encoded-key=` with `%HH` for its bytes, as in a path of HTTP.
struct KeyText: ExpressibleByArgument {
    private static let option = "--encoded-key="
    /// Put before such a word by `marked`, for ArgumentParser to take it for an argument. No word of a command line can have it.
    private static let mark: Character = "\0"

    let bytes: ByteBuffer

    init(_ bytes: ByteBuffer) { self.bytes = bytes }

    /// Reads both forms, also behind `--`; nil where `%` has no two digits behind it.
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

    /// An argument that stands where options may, with a mark before it if it is an encoded key.
    static func marked(_ word: String) -> String { Self.isEncoded(word) ? "\(Self.mark)\(word)" : word }

    static func isEncoded(_ word: String) -> Bool { word.hasPrefix(Self.option) }
    static func isMarked(_ word: String) -> Bool { word.first == Self.mark }
    /// A message without marks.
    static func unmarked(_ text: String) -> String { text.filter { $0 != Self.mark } }

    /// The key, if it is text.
    var text: String? { String(validating: self.bytes.readableBytesView, as: UTF8.self) }

    /// One word that `get` and all other commands take for this key.
    var word: String {
        if let text = self.text, !text.hasPrefix("-"), !text.unicodeScalars.contains(where: Self.isHard) { return text }
        return Self.option
            + self.bytes.readableBytesView.map { byte in
                let character = Character(UnicodeScalar(byte))
                // The rest means something to a shell or in a path.
                if character.isASCII, character.isLetter || character.isNumber || "-._~/:@,=".contains(character) {
                    return String(character)
                }
                return "%" + String(UInt16(byte) + 0x100, radix: 16, uppercase: true).dropFirst()
            }.joined()
    }

    /// Whether a line cannot show `scalar`: a pipe has to carry a line, a terminal must not act on it either.
    private static func isHard(_ scalar: Unicode.Scalar) -> Bool {
        scalar.value < 32 || StandardStreams.isTerminal && TerminalText.isActive(scalar)
    }

    /// Its field in a JSON document: text as it is, other bytes in Base64 under a name of their own.
    var field: (String, JSONText) {
        self.text.map { ("key", .text($0)) } ?? ("key_base64", .text(base64(self.bytes.readableBytesView)))
    }
}
