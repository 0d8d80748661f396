import GyreBase
import GyreCausality
import NIOCore

/// The entity tags of what a key shows, without quotes; all are strong. Pure value.
///
/// The tag of one version is its vtag, `node-counter`, the name of the put that wrote it; no two versions of a key have the same. Siblings
/// that are shown together have a tag for each form in which they are shown, so that a cache never takes one for the other.
struct EntityTags {
    /// The tag of the one version, or of the list of siblings.
    let list: String
    /// The tag of the one version, or of the siblings as parts.
    let parts: String
    /// The tag of the JSON document with all siblings.
    var document: String { self.list + "-json" }

    /// The tags of these; nil when there are none.
    init?(_ versions: [Version]) {
        guard let first = versions.first else { return nil }
        if versions.count == 1 {
            self.list = Self.tag(of: first)
            self.parts = self.list
        } else {
            let all = versions.map(Self.tag).joined(separator: ",")
            self.list = hexadecimal(StableHash.xxh3(ByteBuffer(string: all), seed: 0))
            self.parts = self.list + "-parts"
        }
    }

    /// The vtag of one version.
    static func tag(of version: Version) -> String { "\(version.dot.node)-\(version.dot.counter)" }
}

/// The value of `If-Match` or `If-None-Match` (RFC 9110 §13.1). Pure value.
enum TagCondition: Equatable {
    /// `*`: anything that exists.
    case any
    /// One of these, without quotes; the weak ones came as `W/"…"`.
    case tags([String], weak: [String])

    /// Tags that are read at most.
    static let tagsMax = 128

    /// Reads a header.
    /// - Throws: 400 for anything that is no list of quoted tags.
    init(_ text: String) throws(Refusal) {
        if text == "*" {
            self = .any
            return
        }
        var strong: [String] = []
        var weak: [String] = []
        var rest = text[...]
        while true {
            // Elements of a list may be empty (RFC 9110 §5.6.1).
            rest = rest.drop { $0 == " " || $0 == "\t" || $0 == "," }
            if rest.isEmpty { break }
            let isWeak = rest.hasPrefix("W/")
            if isWeak { rest = rest.dropFirst(2) }
            guard rest.first == "\"", let end = rest.dropFirst().firstIndex(of: "\""),
                strong.count + weak.count < Self.tagsMax
            else { throw Self.malformed }
            let tag = String(rest[..<end].dropFirst())
            if isWeak { weak.append(tag) } else { strong.append(tag) }
            rest = rest[end...].dropFirst().drop { $0 == " " || $0 == "\t" }
            guard rest.isEmpty || rest.first == "," else { throw Self.malformed }
        }
        guard !strong.isEmpty || !weak.isEmpty else { throw Self.malformed }
        self = .tags(strong, weak: weak)
    }

    private static let malformed = Refusal.badRequest(
        "an entity tag must be enclosed in double quotes", try: "send \"TAG\" or *")

    /// Whether it names one of `tags`, which are strong; `isStrong` leaves out weak ones, as `If-Match` does (RFC 9110 §8.8.3.2).
    func names(oneOf tags: [String], isStrong: Bool) -> Bool {
        switch self {
        case .any: !tags.isEmpty
        case .tags(let strong, let weak): tags.contains { strong.contains($0) || !isStrong && weak.contains($0) }
        }
    }
}
