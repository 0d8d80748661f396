import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMessages
import GyreReports
import NIOCore

/// Describes the value of a key, of any type and size, in a JSON document of bounded length for display.
struct KeyDocument {
    /// The approximate limit on the value bytes in a document. All siblings share this limit.
    static let shownBytesMax = 256 << 10
    /// The maximum number of bytes shown for a string.
    static let stringBytesMax = 64 << 10
    /// The maximum number of bytes shown for a member, a field or an element, or for all fields of one stream entry.
    static let memberBytesMax = 16 << 10
    /// The maximum number of members shown for a collection, and of fields shown for a stream entry.
    static let membersMax = 100

    let name: ObjectName
    /// The siblings that the read returned.
    let siblings: Siblings
    /// The position of the first member to show.
    let from: Int
    /// The current time, in milliseconds since 1970.
    let now: UInt64
    /// Whether to disable the size limits, for programs that need the complete value.
    var isWhole = false
    /// The decoded collection, if the key has a single sibling that the caller has already decoded. That sibling may
    /// then be the tail of a journal.
    var collection: Collection?
    /// The elements from `from` on, if `collection` is a long list.
    var longListElements: [ByteBuffer] = []
    /// The decoded string, if the key has a single sibling that is a string's journal or the tail of such a journal.
    var string: PagedString?

    private func limit(_ usual: Int) -> Int { self.isWhole ? 1 << 50 : usual }

    /// - Throws: 500 for a collection that cannot be read, and 400 for a long list whose elements were not read.
    var json: JSONText {
        get throws(Refusal) {
            let versions = self.siblings.versions
            // Clients see the siblings of a counter or a collection merged into one value, so compute that too.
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

    /// Returns nil for a version that has no value: a delete marker or an empty collection.
    private func json(_ version: Version, room: Int) throws(Refusal) -> JSONText? {
        guard !version.metadata.isEnding else { return nil }
        let type = version.collectionKind.map { StoredCollection.Kind($0).rawValue } ?? "string"
        var fields: [(String, JSONText)] = [
            ("type", .text(type)), ("vtag", .text(version.vtag)),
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
        let metadata = version.metadata.shownFields.filter { !$0.isOfTerms }
        var notes = Excerpts(bytesMax: room / max(1, 4 * metadata.count))
        fields.append(JSONText.field("content_type", version.metadata.contentType))
        fields.append(
            ("metadata", .list(metadata.map { .object(notes.of("name", $0.name) + notes.of("value", $0.value)) })))
        if version.metadata.hasTerms { fields.append(("indexes", IndexTerms(version.metadata).json)) }
        var value = Excerpts(bytesMax: min(room, self.limit(Self.stringBytesMax)))
        guard let string = self.string else { return .object(fields + value.of("value", version.value)) }
        let beginning = string.slice(0..<min(string.count, value.bytesMax + 1))
        return .object(fields + value.of("value", beginning, wholeBytes: string.count))
    }

    /// The logical size of the value. The stored length of a journal differs from it, because the journal may be only a
    /// tail or may contain obsolete entries.
    private func bytes(of version: Version) -> Int {
        if let string = self.string { return string.count }
        guard version.journal != nil, let all = self.collection else { return version.value.readableBytes }
        return all.bytes + all.sums.bytes
    }

    private func ttl(_ end: UInt64?) -> JSONText { end.map { .unsigned($0 - min($0, self.now)) } ?? .null }

    /// A page of members, in the order in which Redis clients receive them.
    private func members(of all: Collection, room: Int) -> [(String, JSONText)] {
        var texts = Excerpts(bytesMax: min(room / 2, self.limit(Self.memberBytesMax)))
        var shown = JSONObjectList()
        let count = all.shownCount(at: self.now)
        let positions = (self.from..<self.from + self.limit(Self.membersMax)).clamped(to: 0..<count)
        if all.kind == .sorted {
            for one in all.ranking[positions] where texts.shownBytes < room {
                shown.appendObject { member in
                    texts.append("member", one.member, to: &member)
                    member.append("score", raw: "\"\(one.score.text)\"")
                }
            }
        } else if all.isLong {
            for element in self.longListElements where texts.shownBytes < room {
                shown.appendObject { texts.append("value", element, to: &$0) }
            }
        } else if !all.hasExpiringMembers, !self.isWhole {
            for position in positions where texts.shownBytes < room {
                let member = all[position]
                shown.appendObject { self.append(member.key, member.value, of: all, &texts, to: &$0) }
            }
        } else {
            // Positions count only unexpired fields, so the start of the page must be found by iterating from the first
            // field.
            var skipped = 0
            all.forEach(at: self.now) { key, value in
                guard skipped == self.from else {
                    skipped += 1
                    return true
                }
                guard self.from + shown.count < count else { return false }
                shown.appendObject { self.append(key, value, of: all, &texts, to: &$0) }
                return shown.count < self.limit(Self.membersMax) && texts.shownBytes < room
            }
        }
        let next = self.from + shown.count
        return [
            ("count", .integer(Int64(count))), ("members", shown.finish()),
            ("next", next < count ? .integer(Int64(next)) : .null),
        ]
    }

    /// Appends the fields of one member.
    private func append(
        _ key: ByteBuffer, _ value: ByteBuffer, of all: borrowing Collection, _ texts: inout Excerpts,
        to member: inout JSONObjectList
    ) {
        switch all.kind {
        case .set, .sorted: texts.append("member", key, to: &member)
        case .list: texts.append("value", value, to: &member)
        case .hash:
            texts.append("field", key, to: &member)
            texts.append("value", value, to: &member)
            let end = all.hasExpiringMembers ? all.end(of: key) : nil
            member.append("ttl_ms", raw: end == nil ? "null" : self.ttl(end).line)
        case .stream:
            let words = entryFields(value)
            let end = texts.shownBytes + texts.bytesMax
            var fields: [JSONText] = []
            for pair in 0..<min(words.count / 2, self.limit(Self.membersMax)) where texts.shownBytes < end {
                fields.append(.object(texts.of("field", words[2 * pair]) + texts.of("value", words[2 * pair + 1])))
            }
            member.append(fields: [
                ("id", .text(EntryID(key: key).text)), ("count", .integer(Int64(words.count / 2))),
                ("fields", .list(fields)),
            ])
        }
    }
}

/// Builds JSON fields from truncated byte strings, and counts the bytes shown.
private struct Excerpts {
    /// The approximate overhead of a field in the document, in addition to its value.
    private static let fieldBytes = 16

    /// The maximum number of bytes shown for each string.
    let bytesMax: Int
    private(set) var shownBytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Appends what `of` returns to the current object of `list`.
    mutating func append(_ name: StaticString, _ bytes: ByteBuffer, to list: inout JSONObjectList) {
        guard bytes.readableBytes <= self.bytesMax else { return list.append(fields: self.of(name.description, bytes)) }
        self.shownBytes += bytes.readableBytes + Self.fieldBytes
        list.append(name, bytes: bytes)
    }

    /// Returns the field `name`. If the value is truncated, also returns the field `name_bytes` with its full length.
    ///
    /// If `bytes` is only a prefix of the value, pass the full length as `wholeBytes`. The prefix must then be longer
    /// than `bytesMax`.
    mutating func of(_ name: String, _ bytes: ByteBuffer, wholeBytes: Int? = nil) -> [(String, JSONText)] {
        let all = bytes.readableBytesView
        self.shownBytes += min(all.count, self.bytesMax) + Self.fieldBytes
        guard all.count > self.bytesMax else { return [JSONText.field(name, bytes)] }
        // Cut at a character boundary, because invalid UTF-8 would make the text look binary.
        var end = all.startIndex + self.bytesMax
        for _ in 0..<3 where end > all.startIndex && UTF8.isContinuation(all[end]) { end -= 1 }
        return [
            JSONText.field(name, ByteBuffer(all[..<end])), (name + "_bytes", .integer(Int64(wholeBytes ?? all.count))),
        ]
    }
}

extension JSONText {
    static func field(_ name: String, _ bytes: ByteBuffer) -> (String, JSONText) {
        bytes.withUnsafeReadableBytes { self.field(name, bytes: $0.assumingMemoryBound(to: UInt8.self)) }
    }
}
