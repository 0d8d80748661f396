import GyreMessages
import NIOCore

/// Makes text safe to show on a terminal. Text from keys, values, names and other nodes must not move the cursor, set
/// the window title or change the text direction.
enum TerminalText {
    /// Replaces each character that a terminal would interpret with an escape such as `\u001b`. JSON uses the same
    /// syntax, so an escaped JSON document keeps its meaning.
    static func escaped(_ text: String, keeping kept: Set<Unicode.Scalar> = []) -> String {
        func isEscaped(_ scalar: Unicode.Scalar) -> Bool { self.isActive(scalar) && !kept.contains(scalar) }
        guard text.unicodeScalars.contains(where: isEscaped) else { return text }
        var out = ""
        for scalar in text.unicodeScalars {
            guard isEscaped(scalar) else {
                out.unicodeScalars.append(scalar)
                continue
            }
            for unit in String(scalar).utf16 {
                let digits = String(unit, radix: 16)
                out += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            }
        }
        return out
    }

    /// Formats a bucket name for a table as a single unambiguous word, in the syntax of grants.
    static func bucket(_ name: [UInt8]) -> String { self.escaped(BucketScope.text(of: ByteBuffer(bytes: name))) }

    /// Whether a terminal would interpret `scalar` instead of displaying it.
    static func isActive(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator: true
        // Direction marks and invisible characters. The two joiners are allowed, because words and emoji need them.
        case .format: scalar != "\u{200C}" && scalar != "\u{200D}"
        default: false
        }
    }

    /// Wraps `text` at spaces into lines of at most `width` columns. Continuation lines are indented.
    static func wrapped(_ text: String, width: Int) -> [String] {
        var lines: [String] = []
        var line = ""
        for word in text.split(separator: " ") {
            if line.isEmpty {
                line = String(word)
            } else if line.count + 1 + word.count <= width {
                line += " \(word)"
            } else {
                lines.append(line)
                line = "  \(word)"
            }
        }
        return lines + [line]
    }
}
