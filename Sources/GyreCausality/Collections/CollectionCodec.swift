import GyreBase
public import NIOCore

/// Encodes collections as the values of versions. The encoding is frozen (docs/internals/storage-format.md).
extension Collection.Kind {
    /// The content type of a version of this kind.
    public var contentType: StaticString {
        switch self {
        case .set: "application/x-gyre-set"
        case .hash: "application/x-gyre-hash"
        case .sorted: "application/x-gyre-sorted-set"
        case .list: "application/x-gyre-list"
        case .stream: "application/x-gyre-stream"
        }
    }

    /// The kind of collection that `metadata` describes, or nil if it describes no collection.
    public init?(_ metadata: VersionMetadata) {
        guard let kind = metadata.summary.collectionKind else { return nil }
        self = kind
    }

    init?(contentType: UnsafeRawBufferPointer) {
        guard !contentType.isEmpty, let kind = Self.allCases.first(where: { contentType.isEqual(to: $0.contentType) })
        else { return nil }
        self = kind
    }

    private static let metadata = Self.allCases.map {
        (try? VersionMetadata(contentType: ByteBuffer(staticString: $0.contentType), fields: [])) ?? .none
    }

    /// The metadata for a put of a collection of this kind.
    public var metadata: VersionMetadata { Self.metadata[Int(self.rawValue) - 1] }
}

extension Version {
    /// Nil if the value is not a collection.
    public var collectionKind: Collection.Kind? { Collection.Kind(self.metadata) }
}

extension Collection {
    static let form: UInt8 = 1
    private static let hasVersionOrigin: UInt8 = 1
    private static let isCount: UInt8 = 2
    private static let hasEnd: UInt8 = 4
    private static let keyBytesMax = Version.valueBytesMax

    /// Decodes the collection in a version. Returns nil if the version is not a collection or cannot be decoded.
    public init?(_ version: Version) { self.init(version, isStored: true) }

    /// `isStored` is false for a version that is not stored yet. The members that it adds then have no origin.
    init?(_ version: Version, isStored: Bool) {
        guard let kind = version.collectionKind, version.bytesMissing == 0 else { return nil }
        var (bytes, versionOrigin) = (version.value, Origin?(Origin(time: version.time, dot: version.dot)))
        var entries = ByteReader(version.journal == nil ? ByteBuffer() : version.value)
        if version.isLargeJournal {
            // A large journal has no initial snapshot. Its oldest entry is an ordinary change.
            self.init(kind)
            guard self.replay(&entries, isStored: isStored) else { return nil }
            self.hidden = HiddenNumbers()
            return
        }
        if entries.readableBytes > 0 {
            guard let first = try? JournalEntry(decoding: &entries) else { return nil }
            (bytes, versionOrigin) = (first.bytes, Origin(time: first.time, dot: first.dot))
        }
        if !isStored, entries.readableBytes == 0 { versionOrigin = nil }
        self.init(kind, bytes, by: versionOrigin)
        guard self.replay(&entries, isStored: isStored) else { return nil }
    }

    /// Decodes a whole collection that the write `versionOrigin` stored. The origin is nil for the write in progress.
    init?(_ kind: Kind, _ bytes: ByteBuffer, by versionOrigin: Origin?) {
        var (reader, hidden) = (ByteReader(bytes), HiddenNumbers())
        if bytes.getInteger(at: bytes.readerIndex) == Self.formWithHidden {
            guard (try? reader.readFixed(as: UInt8.self)) != nil, let numbers = try? HiddenNumbers(decoding: &reader)
            else { return nil }
            hidden = numbers
        }
        guard let (tree, seen) = try? Self.members(&reader, versionOrigin), reader.readableBytes == 0 else {
            return nil
        }
        self.init(kind, tree: tree, seen: seen, dots: versionOrigin.map { [$0.dot] } ?? [], hidden: hidden)
    }

    /// Applies further journal entries. Returns false if they are malformed.
    mutating func replay(_ entries: inout ByteReader, isStored: Bool) -> Bool {
        do throws(DecodeError) {
            while entries.readableBytes > 0 {
                let entry = try JournalEntry(decoding: &entries)
                let versionOrigin =
                    isStored || entries.readableBytes > 0 ? Origin(time: entry.time, dot: entry.dot) : nil
                let change = try Self.change(in: entry, by: versionOrigin)
                self.apply(change.members, removed: change.removed, seen: change.seen, by: versionOrigin?.dot)
                if change.hidden.bytes > 0 { self.hidden.join(change.hidden) }
            }
            return true
        } catch { return false }
    }

    /// The decoded contents of one journal entry.
    struct Change {
        let members: [Member]
        let removed: [ByteBuffer]
        /// The writes that the entry's writer had seen.
        let seen: VersionVector
        /// The `HiddenNumbers` of the members that were put or removed, if the entry includes them.
        let hidden: HiddenNumbers
    }

    static func change(in entry: JournalEntry, by versionOrigin: Origin?) throws(DecodeError) -> Change {
        var reader = ByteReader(entry.bytes)
        let hidden = try Self.hiddenNumbers(of: entry, &reader)
        let (members, seen) = try Self.members(&reader, versionOrigin)
        var removed: [ByteBuffer] = []
        while reader.readableBytes > 0 { removed.append(try reader.readCounted(bytesMax: Self.keyBytesMax)) }
        return Change(members: members.all, removed: removed, seen: seen, hidden: hidden)
    }

    /// The members that an entry of a journal puts; nil if it cannot be read.
    static func members(putBy entry: JournalEntry) -> [Member]? {
        try? Self.change(in: entry, by: Origin(time: entry.time, dot: entry.dot)).members
    }

    /// The writes that the writer of an entry had seen. The members are not decoded.
    static func seen(by entry: JournalEntry) throws(DecodeError) -> VersionVector {
        var reader = ByteReader(entry.bytes)
        _ = try Self.hiddenNumbers(of: entry, &reader)
        guard try reader.readFixed(as: UInt8.self) == Self.form else { throw .invalid(field: "collection form") }
        return try VersionVector(decoding: &reader)
    }

    /// Reads the `HiddenNumbers` at the start of an entry. The result is empty if the entry has none.
    private static func hiddenNumbers(of entry: JournalEntry, _ reader: inout ByteReader) throws(DecodeError)
        -> HiddenNumbers
    {
        guard entry.bytes.getInteger(at: entry.bytes.readerIndex) == Self.formWithHidden else { return HiddenNumbers() }
        _ = try reader.readFixed(as: UInt8.self)
        return try HiddenNumbers(decoding: &reader)
    }

    /// Moves past one member, and returns its key.
    static func skipMember(_ reader: inout ByteReader) throws(DecodeError) -> ByteBuffer {
        let flags = try reader.readFixed(as: UInt8.self)
        if flags & Self.hasVersionOrigin == 0 {
            _ = try reader.readVarint()
            _ = try reader.readVarint()
            _ = try reader.readFixed(as: UInt64.self)
        }
        if flags & Self.hasEnd != 0 { _ = try reader.readVarint() }
        let key = try reader.readCounted(bytesMax: Self.keyBytesMax)
        _ = try reader.skipCounted(bytesMax: Self.keyBytesMax)
        if flags & Self.isCount != 0 { _ = try reader.readVarint() }
        return key
    }

    private static func members(
        _ reader: inout ByteReader, _ versionOrigin: Origin?
    ) throws(DecodeError) -> (RankedTree<Member>, seen: VersionVector) {
        guard try reader.readFixed(as: UInt8.self) == Self.form else { throw .invalid(field: "collection form") }
        let seen = try VersionVector(decoding: &reader)
        let count = try reader.readVarint()
        guard count <= UInt64(reader.readableBytes / 3) else { throw .truncated }
        // Decode members directly into the tree's leaves, because copying them takes as long as decoding them.
        let width = RankedTree<Member>.initialWidth
        var leaves: [[Member]] = []
        var members: [Member] = []
        // Leave room for one more member, because the next operation usually adds one.
        members.reserveCapacity(min(Int(count) + 1, width))
        for _ in 0..<Int(count) {
            let member = try Self.member(&reader, versionOrigin, seen)
            guard members.isEmpty || members[members.count - 1].precedes(member) else {
                throw .invalid(field: "order of members")
            }
            // All concurrent values of one key must stay in the same leaf.
            if members.count == width, members[width - 1].key != member.key {
                leaves.append(members)
                members = []
                members.reserveCapacity(width)
            }
            members.gather(member)
        }
        return (leaves.isEmpty ? RankedTree(members) : RankedTree(leaves: leaves + [members]), seen)
    }

    private static func member(
        _ reader: inout ByteReader, _ versionOrigin: Origin?, _ seen: VersionVector
    ) throws(DecodeError) -> Member {
        let flags = try reader.readFixed(as: UInt8.self)
        var origin = versionOrigin
        if flags & Self.hasVersionOrigin == 0 {
            let (place, distance) = (try reader.readVarint(), try reader.readVarint())
            guard place < UInt64(seen.entries.count), distance < seen.entries[Int(place)].counter else {
                throw .truncated
            }
            let last = seen.entries[Int(place)]
            origin = Origin(
                time: HybridTime(rawValue: try reader.readFixed(as: UInt64.self)),
                dot: Dot(node: last.node, counter: last.counter - distance))
        }
        let end = flags & Self.hasEnd == 0 ? nil : try reader.readVarint()
        let key = try reader.readCounted(bytesMax: Self.keyBytesMax)
        let bytes = try reader.readCounted(bytesMax: Self.keyBytesMax)
        guard flags & Self.isCount != 0 else {
            return Member(key: key, content: .bytes(bytes), end: end, origin: origin)
        }
        guard var counter = Counter(encoded: bytes) else { throw .truncated }
        let added = Counter.signed(try reader.readVarint())
        if flags & Self.hasVersionOrigin != 0 {
            guard let versionOrigin else {
                return Member(key: key, content: .count(counter, adding: added), end: end, origin: nil)
            }
            if let base = counter.base, base.dot == Self.copied {
                counter.base = Counter.Base(time: versionOrigin.time, dot: versionOrigin.dot, value: base.value)
            }
            counter.addAnew(added, by: versionOrigin.dot)
        }
        return Member(key: key, content: .count(counter, adding: 0), end: end, origin: origin)
    }

    /// The encoded collection, for use as the value of a version. The caller must first call `see` with the context of
    /// its read, and the collection must reflect every write that this context covers.
    public var encoded: ByteBuffer {
        let members = self.members
        var count = 0
        members.visit { count += 1 + ($0.pointee.rivals?.count ?? 0) }
        var writer = ByteWriter(capacity: 96 + self.bytes)
        let seen = self.writeHead(count: count, &writer)
        members.visit { member in
            if let rivals = member.pointee.rivals { for var rival in rivals { Self.write(&rival, seen, &writer) } }
            Self.write(member, seen, &writer)
        }
        return writer.finish()
    }

    /// The changed members, encoded as in `encoded`, followed by the removed keys. Nil if changes are not tracked.
    var encodedChanges: ByteBuffer? { self.encodedChanges(copying: [], removing: []) }

    /// Like `encodedChanges`, but also includes the unchanged members `copies` with their original origins, and lists
    /// the keys `expired` as removed.
    func encodedChanges(copying copies: [Member], removing expired: [ByteBuffer]) -> ByteBuffer? {
        guard let changes = self.changes else { return nil }
        var members: [Member] = []
        var removed = expired
        members.reserveCapacity(changes.count + copies.count)
        for copy in copies {
            if let rivals = copy.rivals { members += rivals }
            members.append(copy)
        }
        for (key, member) in changes {
            // Only a member that comes from another region can have concurrent values here.
            if let rivals = member?.rivals { members += rivals }
            if let member { members.append(member) } else { removed.append(key) }
        }
        // Sort the output, so that it does not depend on the dictionary's order.
        let order = members.indices.sorted { a, b in
            members[a].outline == members[b].outline
                ? members[a].precedes(members[b]) : members[a].outline < members[b].outline
        }
        removed.sort { Self.order($0, $1) < 0 }
        var writer = ByteWriter(capacity: 96 + (changes.count + copies.count) * 64)
        let seen = self.writeHead(count: members.count, &writer)
        for place in order { Self.write(&members[place], seen, &writer) }
        for key in removed { writer.writeCounted(key) }
        return writer.finish()
    }

    private func writeHead(count: Int, _ writer: inout ByteWriter) -> VersionVector {
        var seen = self.seen
        for dot in self.dots { seen.record(dot) }
        writer.writeInteger(Self.form)
        seen.encode(into: &writer)
        writer.writeVarint(UInt64(count))
        return seen
    }

    private static func write(_ member: UnsafePointer<Member>, _ seen: VersionVector, _ writer: inout ByteWriter) {
        var flags: UInt8 = member.pointee.origin == nil ? Self.hasVersionOrigin : 0
        if case .count = member.pointee.content { flags |= Self.isCount }
        if member.pointee.end != nil { flags |= Self.hasEnd }
        writer.writeInteger(flags)
        if let origin = member.pointee.origin {
            let place = seen.position(of: origin.dot.node)
            writer.writeVarint(UInt64(place))
            writer.writeVarint(seen.entries[place].counter - origin.dot.counter)
            writer.writeInteger(origin.time.rawValue)
        }
        if let end = member.pointee.end { writer.writeVarint(end) }
        writer.writeCounted(member.pointee.key)
        switch member.pointee.content {
        case .bytes(let bytes): writer.writeCounted(bytes)
        case .count(let counter, let added):
            writer.writeCounted(counter.encoded)
            writer.writeVarint(Counter.zigzag(added))
        }
    }

    /// The form in which the coordinator stores `version` next to siblings that its writer had not seen. A counter has
    /// one total per coordinator, so new increments are added to this coordinator's totals in those siblings.
    static func stored(_ version: Version, beside others: [Version], byRules: Bool = false) -> Version {
        guard !others.isEmpty, var all = Collection(version, isStored: false) else { return version }
        var isChanged = false
        for other in others {
            guard let otherCollection = Collection(other), otherCollection.kind == all.kind else { continue }
            isChanged = all.joinNumbers(of: otherCollection, addedBy: byRules ? version.dot.node : nil) || isChanged
        }
        return isChanged ? version.with(metadata: version.metadata, value: all.encodedWithHidden) : version
    }
}
