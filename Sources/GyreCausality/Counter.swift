package import GyreBase
package import NIOCore

/// What a counter is made of: the value that was put last, and what each coordinator has added to it and taken from it.
///
/// Every version of a counter carries all of it, so that versions which came about on two sides of a partition can be joined: each increment
/// is in the sum once, and not at all where a later put or delete had seen it. Joining is commutative, associative and idempotent. It lies
/// in the metadata of the version, whose value is the sum as text: whoever knows no counters sees a number. Pure value.
package struct Counter: Hashable, Sendable {
    /// What one coordinator has added, since ever, and how much of that later puts had seen. Each sum counts with the dot that it was
    /// reached by; the later one is valid.
    private struct Part: Hashable, Sendable {
        var added: Int64 = 0
        var addedBy: UInt64 = 0
        var seen: Int64 = 0
        var seenBy: UInt64 = 0

        mutating func forget() { (self.seen, self.seenBy) = (self.added, self.addedBy) }
    }

    /// The put that increments are added to.
    struct Base: Hashable, Sendable {
        let time: HybridTime
        let dot: Dot
        /// Nil for a text that is no number.
        let value: Int64?
        /// Whether it was deleted; then its value is 0. A put that the delete had not seen is later, or would not be shown anyway.
        var isOver = false

        func isLater(than other: Base?) -> Bool {
            guard let other else { return true }
            return (self.time, self.dot, self.isOver ? 1 : 0) > (other.time, other.dot, other.isOver ? 1 : 0)
        }
    }

    var base: Base?
    /// Sorted by coordinator.
    private var parts: [(author: NodeID, part: Part)] = []

    /// Nothing was ever put or added.
    package init() {}

    package static func == (a: Counter, b: Counter) -> Bool {
        a.base == b.base && a.parts.elementsEqual(b.parts) { $0.author == $1.author && $0.part == $1.part }
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(self.base)
        for (author, part) in self.parts {
            hasher.combine(author)
            hasher.combine(part)
        }
    }

    /// The sum, which stays where it would leave 64 bits; nil when the value put last is no number.
    package var value: Int64? {
        guard let start = self.base.map(\.value) ?? .some(0) else { return nil }
        return Int64(clamping: self.parts.reduce(Int128(start)) { $0 + Int128($1.part.added &- $1.part.seen) })
    }

    /// Whether any coordinator can add `change`: its part has 64 bits, and may need 65 where the sum does not.
    /// A writer that is told no puts the sum instead, which begins all parts anew.
    package func hasRoom(for change: Int64) -> Bool {
        self.parts.allSatisfy { !($0.part.added &- $0.part.seen).addingReportingOverflow(change).overflow }
    }

    /// Takes in what another version knows.
    package mutating func join(_ other: Counter) {
        if self.base == nil, self.parts.isEmpty {
            self = other
            return
        }
        if let base = other.base, base.isLater(than: self.base) { self.base = base }
        for (author, theirs) in other.parts {
            self.change(author) { part in
                if theirs.addedBy > part.addedBy { (part.added, part.addedBy) = (theirs.added, theirs.addedBy) }
                // Of two with one mark, the part that began anew behind it is the later one.
                if theirs.seenBy > part.seenBy || theirs.seenBy == part.seenBy && theirs.seen == 0 {
                    (part.seen, part.seenBy) = (theirs.seen, theirs.seenBy)
                }
            }
        }
    }

    /// All that is known was seen by a put or a delete, and counts no more.
    package mutating func forget() {
        self.forgetBase()
        for index in self.parts.indices { self.parts[index].part.forget() }
    }

    mutating func forgetBase() {
        if let base = self.base { self.base = Base(time: base.time, dot: base.dot, value: 0, isOver: true) }
    }

    /// Forgets the increments that the writer of `other` has seen and no longer has.
    mutating func forgetIncrements(missingIn other: Counter, hasSeen: (Dot) -> Bool) {
        for (index, (author, part)) in self.parts.enumerated() where part.addedBy > other.lastAdded(by: author) {
            if hasSeen(Dot(node: author, counter: part.addedBy)) { self.parts[index].part.forget() }
        }
    }

    /// The parts that are newer than those of `other`, all or that of one coordinator.
    func parts(newerThan other: Counter, of author: NodeID? = nil) -> Counter {
        var newer = Counter()
        newer.parts = self.parts.filter {
            $0.author == author ?? $0.author && $0.part.addedBy > other.lastAdded(by: $0.author)
        }
        return newer
    }

    private func lastAdded(by author: NodeID) -> UInt64 { self.parts.first { $0.author == author }?.part.addedBy ?? 0 }

    var isEmpty: Bool { self.base == nil && self.parts.isEmpty }
    var livingBase: Base? { self.base?.isOver == false ? self.base : nil }
    /// Whether an increment still counts.
    var hasIncrements: Bool { self.parts.contains { $0.part.addedBy > $0.part.seenBy } }

    /// Whether its put or one of its increments still counts in a join that it is part of.
    func counts(in joined: Counter) -> Bool {
        self.livingBase != nil && self.base == joined.base
            || joined.parts.contains { self.lastAdded(by: $0.author) > $0.part.seenBy }
    }

    /// As `add`, but a part that is absent or used up begins at 0. Its `seen` then wins every join, so that an old one is never taken from the
    /// new sum.
    mutating func addAnew(_ change: Int64, by dot: Dot) {
        self.change(dot.node) { if $0.addedBy <= $0.seenBy { $0 = Part(seenBy: dot.counter - 1) } }
        self.add(change, by: dot)
    }

    /// The coordinator of `dot` adds `change`.
    package mutating func add(_ change: Int64, by dot: Dot) {
        self.change(dot.node) { part in
            part.added &+= change
            part.addedBy = dot.counter
        }
    }

    private mutating func change(_ author: NodeID, _ body: (inout Part) -> Void) {
        let place = self.parts.firstIndex { $0.author >= author } ?? self.parts.count
        if place == self.parts.count || self.parts[place].author != author {
            self.parts.insert((author, Part()), at: place)
        }
        body(&self.parts[place].part)
    }

    // MARK: - Versions

    /// What a version adds to a counter: what it carries, or itself as the value put last.
    package init(_ version: Version) {
        if let field = version.metadata.control(.tally), let counter = Counter(encoded: field) { self = counter }
        // A put is a base itself.
        if self.base == nil, version.metadata.control(.summed) == nil, !version.isGone {
            self.base = Base(time: Lifetime(version).date, dot: version.dot, value: Self.number(version.value))
        }
    }

    /// A counter that a value was put for.
    init(_ value: ByteBuffer, _ time: HybridTime, _ dot: Dot) {
        self.base = Base(time: time, dot: dot, value: Self.number(value))
    }

    /// The number that a text is, in the one spelling that it has.
    package static func number(_ text: ByteBuffer) -> Int64? {
        guard (1...20).contains(text.readableBytes) else { return nil }
        return text.withUnsafeReadableBytes { bytes in
            let isNegative = bytes[0] == UInt8(ascii: "-")
            let digits = bytes.dropFirst(isNegative ? 1 : 0)
            guard let first = digits.first, first != UInt8(ascii: "0") || bytes.count == 1 else { return nil }
            var number: Int128 = 0
            for digit in digits {
                guard digit &- UInt8(ascii: "0") < 10 else { return nil }
                number = number &* 10 &+ Int128(digit &- UInt8(ascii: "0"))
            }
            return Int64(exactly: isNegative ? -number : number)
        }
    }

    /// So long before its own date the end of a counter is over, so that no node whose clock is behind shows it.
    private static let endMargin: UInt64 = 5_000

    static func endDate(_ time: HybridTime) -> WallTime {
        let now = time.wall.milliseconds
        return WallTime(milliseconds: now - min(now, self.endMargin))
    }

    /// Metadata of a put that adds `change` to whatever is there. Its value is what the writer takes for the sum.
    package static func adding(_ change: Int64) -> VersionMetadata {
        change == 1 ? self.addingOne : VersionMetadata.none.with([(.addition, ByteBuffer(integer: change))])
    }

    private static let addingOne = VersionMetadata.none.with([(.addition, ByteBuffer(integer: 1 as Int64))])

    /// Metadata of a put that deletes a counter: what was seen is remembered for as long as expired values are kept, so that increments which
    /// nobody had seen can be told from those that were deleted.
    package static let ending = VersionMetadata.none.with([(.end, ByteBuffer())])
    /// The same for a collection of that kind, whose value has seen all that is deleted.
    package static func ending(_ kind: Collection.Kind) -> VersionMetadata {
        kind.metadata.with([(.end, ByteBuffer())])
    }

    /// The metadata of a put whose writer has read `record` at `now`, with the counter that it has seen there.
    ///
    /// The put supersedes all that was read, and its coordinator may hold less than that.
    package static func carrying(
        _ record: ByteBuffer, in metadata: VersionMetadata, seen: Seen, at now: WallTime
    ) -> VersionMetadata {
        guard case .given = seen, Collection.Kind(metadata) == nil else { return metadata }
        let read = ((try? Siblings(encoded: record))?.versions ?? []).filter { seen.covers($0.dot) }
        let controls = [ControlField.addition, .end].compactMap { field in metadata.control(field).map { (field, $0) } }
        guard !controls.isEmpty || read.contains(where: { $0.isCounter }) else { return metadata }
        return metadata.with(controls + [(.read, Counter(read, at: now).encoded)])
    }

    /// What a put supersedes. An increment that does not carry what was read is added to the coordinator's own record, so it must not
    /// supersede more than that.
    package static func superseded(by metadata: VersionMetadata, seen: Seen) -> Seen {
        guard case .given = seen, metadata.control(.addition) != nil, metadata.control(.read) == nil,
            metadata.intent.map({ $0.has(.prepared) || $0.has(.hyperLogLog) }) != true
        else {
            return seen
        }
        return .overwrite
    }

    /// The counter that siblings come to; it counts nothing once all of them have expired.
    private init(_ versions: [Version], at now: WallTime) {
        for version in versions { self.join(Counter(version)) }
        if versions.allSatisfy({ $0.isExpired(at: now) }) { self.forget() }
    }

    /// The version as it is stored beside `siblings`, of which its writer had seen the `covered` ones. Others than counters stay as they are.
    package static func version(
        _ version: Version, beside siblings: Siblings, covered: (Version) -> Bool, at now: WallTime
    ) -> Version {
        let change = version.metadata.increment
        let isEnd = version.isGone
        if version.collectionKind != nil {
            // Its members carry all that a join needs, but for what this coordinator has added to numbers beside it.
            guard isEnd else {
                return Collection.stored(version.withoutControls, beside: siblings.versions.filter { !covered($0) })
            }
            return Version(
                dot: version.dot, time: version.time, expiry: Self.endDate(version.time),
                metadata: version.metadata.with([]), value: version.value)
        }
        let read = version.metadata.control(.read).flatMap(Counter.init(encoded:))
        guard change != nil || isEnd || read != nil || siblings.versions.contains(where: { $0.isCounter }) else {
            return version.withoutControls
        }
        // Older programs decode no more fields than a client may give.
        let fields = Array(version.metadata.shownFields.prefix(VersionMetadata.fieldsMax - 2))
        let version = version.with(
            metadata: (try? VersionMetadata(contentType: version.metadata.contentType, fields: fields)) ?? .none,
            value: version.value)
        var counter = read ?? Counter()
        guard let change else {
            for sibling in siblings.versions where covered(sibling) { counter.join(Counter(sibling)) }
            counter.forget()
            // A put is the base itself.
            if !isEnd { counter.base = nil }
            return Version(
                dot: version.dot, time: version.time,
                expiry: isEnd ? Self.endDate(version.time) : version.expiry,
                metadata: version.metadata.with(
                    [(.tally, counter.encoded)] + (isEnd ? [(.end, ByteBuffer())] : [])),
                value: version.value)
        }
        if read == nil {
            counter = Counter(siblings.versions, at: now)
        } else {
            // A covered version was read, or had been superseded by then.
            for sibling in siblings.versions where !covered(sibling) { counter.join(Counter(sibling)) }
        }
        counter.add(change, by: version.dot)
        return Version(
            dot: version.dot, time: version.time, expiry: version.expiry,
            metadata: version.metadata.with([(.tally, counter.encoded), (.summed, ByteBuffer())]),
            value: counter.value.map {
                $0 == Self.number(version.value) ? version.value : ByteBuffer(string: String($0))
            }
                ?? siblings.showingLatest().versions.first?.withoutStringJournal?.value ?? version.value)
    }

    /// `latest` with the sum of all `versions`, if they are a counter.
    static func joined(_ latest: Version, with versions: [Version]) -> Version {
        guard versions.contains(where: { $0.isCounter }) else { return latest }
        var counter = Counter()
        for version in versions { counter.join(Counter(version)) }
        guard let value = counter.value else {
            // A text was put last, to which nothing can be added.
            return versions.first { $0.dot == counter.base?.dot } ?? latest
        }
        return Version(
            dot: latest.dot, time: latest.time, expiry: latest.expiry,
            metadata: latest.metadata.with([(.tally, counter.encoded), (.summed, ByteBuffer())]),
            value: ByteBuffer(string: String(value)))
    }

    // MARK: - Bytes

    /// One byte for the form and one for the base: 0 none, 1 a text, 2 a number that follows, 3 deleted. Then the base, and the parts.
    var encoded: ByteBuffer {
        var writer = ByteWriter(capacity: 48 + self.parts.count * 48)
        writer.writeInteger(1 as UInt8)
        let kind: UInt8 = self.base.map { $0.isOver ? 3 : $0.value == nil ? 1 : 2 } ?? 0
        writer.writeInteger(kind)
        if let base = self.base {
            writer.writeInteger(base.time.rawValue)
            writer.writeInteger(base.dot.node.rawValue)
            writer.writeVarint(base.dot.counter)
            if kind == 2, let value = base.value { writer.writeInteger(UInt64(bitPattern: value)) }
        }
        writer.writeVarint(UInt64(self.parts.count))
        for (author, part) in self.parts {
            writer.writeInteger(author.rawValue)
            writer.writeVarint(part.addedBy)
            writer.writeVarint(Self.zigzag(part.added))
            writer.writeVarint(part.seenBy)
            writer.writeVarint(Self.zigzag(part.seen))
        }
        return writer.finish()
    }

    init?(encoded: ByteBuffer) {
        var reader = ByteReader(encoded)
        do throws(DecodeError) {
            guard try reader.readFixed(as: UInt8.self) == 1 else { return nil }
            let kind = try reader.readFixed(as: UInt8.self)
            guard kind <= 3 else { return nil }
            if kind > 0 {
                let time = HybridTime(rawValue: try reader.readFixed(as: UInt64.self))
                let node = NodeID(rawValue: try reader.readFixed(as: UInt64.self))
                let dot = Dot(node: node, counter: try reader.readVarint())
                let value = kind == 1 ? nil : kind == 3 ? 0 : Int64(bitPattern: try reader.readFixed(as: UInt64.self))
                self.base = Base(time: time, dot: dot, value: value, isOver: kind == 3)
            }
            for _ in 0..<(try reader.readVarint()) {
                let author = NodeID(rawValue: try reader.readFixed(as: UInt64.self))
                if let last = self.parts.last, last.author >= author { return nil }
                var part = Part()
                part.addedBy = try reader.readVarint()
                part.added = Self.signed(try reader.readVarint())
                part.seenBy = try reader.readVarint()
                part.seen = Self.signed(try reader.readVarint())
                self.parts.append((author, part))
            }
            try reader.requireEnd()
        } catch { return nil }
    }

    static func zigzag(_ value: Int64) -> UInt64 { UInt64(bitPattern: value << 1 ^ value >> 63) }
    static func signed(_ value: UInt64) -> Int64 {
        Int64(bitPattern: value >> 1) ^ -Int64(bitPattern: value & 1)
    }
}

extension Version {
    /// Whether it says more about a counter than its value does.
    package var isCounter: Bool { self.metadata.hasControls && self.journal == nil }
    /// Whether it stands for the end of a counter.
    fileprivate var isGone: Bool { self.metadata.isEnding }
}
