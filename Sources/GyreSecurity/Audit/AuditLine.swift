import Crypto
import GyreBase
import GyreSystem

/// A position in the hash chain: the sequence number and the hash of a line.
struct AuditLink: Hashable, Sendable {
    /// The position before the first line.
    static let start = AuditLink(sequence: 0, hash: String(repeating: "0", count: 64))

    let sequence: UInt64
    /// The SHA-256 of the line without its newline, in hexadecimal.
    let hash: String
}

/// The line format: one JSON document that begins with its sequence number and ends with the hash of the previous line.
enum AuditLine {
    /// The maximum length of a line. Escaping can expand a 4 KiB key sixfold, and all other fields are bounded too.
    static let bytesMax = 64 << 10

    private static let start = Array(#"{"seq":"#.utf8)
    private static let before = Array(#","before":""#.utf8)
    private static let end = Array(#""}"#.utf8)
    private static let hashBytes = 64

    /// Appends a line to `lines`, and returns its position in the chain.
    /// - Parameter fields: Names and values. Fields with a nil value are omitted.
    static func append(
        _ fields: [(String, String?)], count: UInt64? = nil, time: WallTime, after link: AuditLink,
        to lines: inout [UInt8]
    ) -> AuditLink {
        let begin = lines.count
        let sequence = link.sequence + 1
        lines += self.start
        lines += String(sequence).utf8
        lines += #","time":""#.utf8
        lines += RFC3339.format(time, precision: .milliseconds).utf8
        lines.append(UInt8(ascii: "\""))
        for case (let name, let value?) in fields {
            lines += ",\"\(name)\":\"".utf8
            self.appendEscaped(value, to: &lines)
            lines.append(UInt8(ascii: "\""))
        }
        if let count { lines += ",\"count\":\(count)".utf8 }
        lines += self.before
        lines += link.hash.utf8
        lines += self.end
        let hash = hexadecimal(SHA256.hash(data: lines[begin...]))
        lines.append(UInt8(ascii: "\n"))
        return AuditLink(sequence: sequence, hash: hash)
    }

    /// Returns a line's position in the chain and the hash that it records for the previous line. Returns nil if it is
    /// not a complete audit line.
    static func read(_ line: some BidirectionalCollection<UInt8>) -> (link: AuditLink, before: String)? {
        guard line.starts(with: self.start) else { return nil }
        let tail = Array(line.suffix(self.before.count + self.hashBytes + self.end.count))
        let digits = line.dropFirst(self.start.count).prefix { (48...57).contains($0) }
        guard tail.starts(with: self.before), tail.suffix(self.end.count).elementsEqual(self.end),
            let sequence = UInt64(String(decoding: digits, as: UTF8.self)), sequence > 0
        else { return nil }
        let before = String(decoding: tail.dropFirst(self.before.count).prefix(self.hashBytes), as: UTF8.self)
        return (AuditLink(sequence: sequence, hash: hexadecimal(SHA256.hash(data: Array(line)))), before)
    }

    /// The timestamp recorded in a line, or an empty string if it has none.
    static func time(of line: some Collection<UInt8>) -> String {
        let rest = line.drop { $0 != UInt8(ascii: ",") }.dropFirst(#","time":""#.utf8.count)
        return String(decoding: rest.prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self)
    }

    /// Whether a file that has no complete line could be the start of an audit log.
    static func isBeginning(_ bytes: [UInt8]) -> Bool {
        let head = bytes.prefix(self.start.count)
        return self.start.starts(with: head) || head.allSatisfy { $0 == 0 }
    }

    /// Escapes text for JSON. Also escapes characters that could break the line, move a terminal's cursor or change the
    /// text direction.
    private static func appendEscaped(_ text: String, to lines: inout [UInt8]) {
        let isPlain = text.utf8.allSatisfy {
            (32..<127).contains($0) && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\")
        }
        guard !isPlain else {
            lines += text.utf8
            return
        }
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": lines += #"\""#.utf8
            case "\\": lines += #"\\"#.utf8
            case _ where self.isHidden(scalar):
                for unit in String(scalar).utf16 {
                    lines += #"\u"#.utf8
                    lines += hexadecimal([UInt8(unit >> 8), UInt8(unit & 255)]).utf8
                }
            default: lines += String(scalar).utf8
            }
        }
    }

    private static func isHidden(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator, .privateUse, .unassigned: true
        default: false
        }
    }
}

extension AuditEvent {
    /// The event's fields, in the order in which they are written.
    func fields(node: String, hasKey: Bool) -> [(String, String?)] {
        [
            ("node", node), ("category", self.category.rawValue), ("user", self.user?.text), ("address", self.address),
            ("listener", self.listener), ("operation", self.operation), ("bucket", self.bucket?.text),
            ("key", hasKey ? self.key?.text : nil), ("subject", self.subject?.text), ("change", self.change?.text),
            ("result", self.result),
        ]
    }
}
