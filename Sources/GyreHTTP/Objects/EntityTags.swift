import GyreBase
import GyreCausality
import GyreReports
import NIOCore

/// The entity tags of a key's versions, without quotes. All tags are strong.
///
/// The tag of a single version is its vtag, `Version.vtag`.
/// A set of siblings has a different tag for each representation, so that a cache never confuses them.
struct EntityTags {
    /// The tag of a single version, or of the plain-text list of siblings.
    let list: String
    /// The tag of a single version, or of the multipart response with all siblings.
    let parts: String
    /// The tag of the JSON document with all siblings.
    var document: String { self.list + "-json" }

    /// Returns nil if `versions` is empty.
    init?(_ versions: [Version]) {
        guard let first = versions.first else { return nil }
        if versions.count == 1 {
            self.list = first.vtag
            self.parts = self.list
        } else {
            let all = versions.map(\.vtag).joined(separator: ",")
            self.list = hexadecimal(StableHash.xxh3(ByteBuffer(string: all), seed: 0))
            self.parts = self.list + "-parts"
        }
    }
}

/// The value of `If-Match` or `If-None-Match` (RFC 9110 §13.1).
enum TagCondition: Equatable {
    /// `*`: anything that exists.
    case any
    /// A list of tags, without quotes. Weak tags are those that were sent as `W/"…"`.
    case tags([String], weak: [String])

    /// The maximum number of tags in a header.
    static let tagsMax = 128

    /// Parses a header value.
    /// - Throws: 400 unless it is `*` or a list of quoted tags.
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

    /// Whether the condition matches any of `tags`, which are strong. With `isStrong`, the condition's weak tags are
    /// ignored, as `If-Match` requires (RFC 9110 §8.8.3.2).
    func names(oneOf tags: [String], isStrong: Bool) -> Bool {
        switch self {
        case .any: !tags.isEmpty
        case .tags(let strong, let weak): tags.contains { strong.contains($0) || !isStrong && weak.contains($0) }
        }
    }
}
