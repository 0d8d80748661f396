import GyreBase
import GyreCausality
import GyreClient
import GyreData
import GyreMessages
import GyreReports
import NIOCore

/// What a key holds, for people: of any type and size, in a document of bounded length. Pure value.
struct KeyDocument {
    /// About how many bytes of values a document shows; siblings share them.
    static let shownBytesMax = 256 << 10
    /// Bytes that are shown of a string.
    static let stringBytesMax = 64 << 10
    /// Bytes that are shown of a member, a field or an element, and of all fields of a stream's entry.
    static let memberBytesMax = 16 << 10
    /// Members that are shown of a collection, and fields of a stream's entry.
    static let membersMax = 100

    let name: ObjectName
    /// What a get has shown.
    let siblings: Siblings
    /// The place of the first member that is shown.
    let from: Int
    /// Milliseconds since 1970.
    let now: UInt64
    /// Whether nothing is left out, for programs.
    var isWhole = false
    /// The members of the only sibling, if they are already decoded. That sibling may then be the tail of a journal.
    var collection: Collection?
    /// The elements from `from` on, if `collection` is a long list.
    var longListElements: [ByteBuffer] = []
    /// The value of the only sibling, if that is the journal of a string or a tail of one.
    var string: PagedString?

    private func limit(_ usual: Int) -> Int { self.isWhole ? 1 << 50 : usual }

    /// - Throws: 500 for a collection that cannot be read, and 400 for a long list whose elements were not read.
    var json: JSONText {
        get throws(Refusal) {
            let versions = self.siblings.versions
            // Whoever reads a counter or a collection gets its siblings as one value.
            let latest = versions.count > 1 ? versions.max { ($0.time, $0.dot) < ($1.time, $1.dot) } : nil
            let merges = latest.map { $0.isCounter || $0.collectionKind != nil } ?? false
            let merged = merges ? self.siblings.showingLatest().versions.first : nil
            let room = self.limit(Self.shownBytesMax) / max(1, versions.count + (merges ? 1 : 0))
            var shown: [JSONText] = []
            for version in versions { if let one = try self.json(version, room: room) { shown.append(one) } }
            var whole: JSONText?
            if let merged { whole = try self.json(merged, room: room) }
            return .object([
                JSONText.field("bucket", self.name.bucket), JSONText.field("key", self.name.key),
                ("siblings", .list(shown)), ("merged", whole ?? .null),
            ])
        }
    }

    /// Nil for a version that stands for nothing: a delete, or a collection without members.
    private func json(_ version: Version, room: Int) throws(Refusal) -> JSONText? {
        guard !version.metadata.isEnding else { return nil }
        let type = version.collectionKind.map { StoredCollection.Kind($0).rawValue } ?? "string"
        var fields: [(String, JSONText)] = [
            ("type", .text(type)), ("vtag", .text(EntityTags.tag(of: version))),
            ("modified_ms", .unsigned(version.time.wall.milliseconds)),
            ("ttl_ms", self.ttl(version.expiry?.milliseconds)), ("bytes", .integer(Int64(self.bytes(of: version)))),
        ]
        if version.collectionKind != nil {
            guard let all = self.collection ?? Collection(version) else { throw Refusal(.corrupt) }
            guard !all.isLong || self.collection != nil else {
                throw Refusal(GyreError(Failure.longList, isRead: true))
            }
            return all.isEmpty(at: self.now) ? nil : .object(fields + self.members(of: all, room: room))
        }
        let metadata = version.metadata.shownFields
        var notes = Excerpts(bytesMax: room / max(1, 4 * metadata.count))
        fields.append(JSONText.field("content_type", version.metadata.contentType))
        fields.append(
            ("metadata", .list(metadata.map { .object(notes.of("name", $0.name) + notes.of("value", $0.value)) })))
        var value = Excerpts(bytesMax: min(room, self.limit(Self.stringBytesMax)))
        guard let string = self.string else { return .object(fields + value.of("value", version.value)) }
        let beginning = string.slice(0..<min(string.count, value.bytesMax + 1))
        return .object(fields + value.of("value", beginning, wholeBytes: string.count))
    }

    /// The value of a journal is no measure of its size, because it may be a tail or contain obsolete entries.
    private func bytes(of version: Version) -> Int {
        if let string = self.string { return string.count }
        guard version.journal != nil, let all = self.collection else { return version.value.readableBytes }
        return all.bytes + all.sums.bytes
    }

    private func ttl(_ end: UInt64?) -> JSONText { end.map { .unsigned($0 - min($0, self.now)) } ?? .null }

    /// A run of members, in the order in which Redis clients get them.
    private func members(of all: Collection, room: Int) -> [(String, JSONText)] {
        var texts = Excerpts(bytesMax: min(room / 2, self.limit(Self.memberBytesMax)))
        var shown = JSONList()
        let count = all.shownCount(at: self.now)
        let positions = (self.from..<self.from + self.limit(Self.membersMax)).clamped(to: 0..<count)
        if all.kind == .sorted {
            for one in all.ranking[positions] where texts.shownBytes < room {
                shown.append(.object(texts.of("member", one.member) + [("score", .text(one.score.text))]))
            }
        } else if all.isLong {
            for element in self.longListElements where texts.shownBytes < room {
                shown.append(.object(texts.of("value", element)))
            }
        } else if !all.hasExpiringMembers {
            for position in positions where texts.shownBytes < room {
                let member = all[position]
                shown.append(.object(self.member(member.key, member.value, of: all, &texts)))
            }
        } else {
            // Positions count only the fields that have not expired, so they can only be found by walking.
            var skipped = 0
            all.forEach(at: self.now) { key, value in
                guard skipped == self.from else {
                    skipped += 1
                    return true
                }
                guard self.from + shown.count < count else { return false }
                shown.append(.object(self.member(key, value, of: all, &texts)))
                return shown.count < self.limit(Self.membersMax) && texts.shownBytes < room
            }
        }
        let next = self.from + shown.count
        return [
            ("count", .integer(Int64(count))), ("members", shown.json),
            ("next", next < count ? .integer(Int64(next)) : .null),
        ]
    }

    private func member(
        _ key: ByteBuffer, _ value: ByteBuffer, of all: Collection, _ texts: inout Excerpts
    ) -> [(String, JSONText)] {
        switch all.kind {
        case .set, .sorted: return texts.of("member", key)
        case .list: return texts.of("value", value)
        case .hash: return texts.of("field", key) + texts.of("value", value) + [("ttl_ms", self.ttl(all.end(of: key)))]
        case .stream:
            let words = entryFields(value)
            let end = texts.shownBytes + texts.bytesMax
            var fields: [JSONText] = []
            for pair in 0..<min(words.count / 2, self.limit(Self.membersMax)) where texts.shownBytes < end {
                fields.append(.object(texts.of("field", words[2 * pair]) + texts.of("value", words[2 * pair + 1])))
            }
            return [
                ("id", .text(EntryID(key: key).text)), ("count", .integer(Int64(words.count / 2))),
                ("fields", .list(fields)),
            ]
        }
    }
}

/// Makes fields of the beginnings of byte strings, and counts what they show.
private struct Excerpts {
    /// About what a field takes in a document besides its bytes.
    private static let fieldBytes = 16

    /// Of each string.
    let bytesMax: Int
    private(set) var shownBytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// The field `name`, and for bytes that were cut `name_bytes` with their whole length. That is `wholeBytes` if
    /// `bytes` are only the beginning, which must then be longer than `bytesMax`.
    mutating func of(_ name: String, _ bytes: ByteBuffer, wholeBytes: Int? = nil) -> [(String, JSONText)] {
        let all = bytes.readableBytesView
        self.shownBytes += min(all.count, self.bytesMax) + Self.fieldBytes
        guard all.count > self.bytesMax else { return [JSONText.field(name, bytes)] }
        // A character that is cut in two would make a text look binary.
        var end = all.startIndex + self.bytesMax
        for _ in 0..<3 where end > all.startIndex && UTF8.isContinuation(all[end]) { end -= 1 }
        return [
            JSONText.field(name, ByteBuffer(all[..<end])), (name + "_bytes", .integer(Int64(wholeBytes ?? all.count))),
        ]
    }
}

extension JSONText {
    static func field(_ name: String, _ bytes: ByteBuffer) -> (String, JSONText) {
        self.field(name, bytes: bytes.readableBytesView)
    }
}
