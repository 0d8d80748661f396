public import GyreBase
public import NIOCore

/// The *tally* of a counter: the value that was last put, and each coordinator's total of increments
/// (docs/internals/causality.md#counters).
///
/// Every version of a counter carries the whole tally, so versions from both sides of a network partition can be
/// joined. Each increment is counted once, unless a later put or delete had seen it. The join is commutative,
/// associative and idempotent. The tally is stored in the version's metadata. The version's value is the sum as text,
/// so readers without counter support see a plain number.
public struct Counter: Hashable, Sendable {
    /// One coordinator's total of increments (`added`), and how much of it later puts had seen (`seen`). Each total is
    /// tagged with the counter of the dot that produced it, and the higher tag wins a join.
    private struct Part: Hashable, Sendable {
        var added: Int64 = 0
        var addedBy: UInt64 = 0
        var seen: Int64 = 0
        var seenBy: UInt64 = 0

        mutating func forget() { (self.seen, self.seenBy) = (self.added, self.addedBy) }
    }

    /// The value that was last put, to which increments are added.
    struct Base: Hashable, Sendable {
        let time: HybridTime
        let dot: Dot
        /// Nil if the value is not an integer.
        let value: Int64?
        /// Whether the base was deleted, in which case its value is 0. A deleted base still takes part in joins: a
        /// later concurrent put replaces it, and an earlier one would have lost to this base anyway.
        var isOver = false

        func isLater(than other: Base?) -> Bool {
            guard let other else { return true }
            return (self.time, self.dot, self.isOver ? 1 : 0) > (other.time, other.dot, other.isOver ? 1 : 0)
        }
    }

    var base: Base?
    /// Sorted by coordinator.
    private var parts: [(author: NodeID, part: Part)] = []

    /// Creates a tally without a base or increments.
    public init() {}

    public static func == (a: Counter, b: Counter) -> Bool {
        a.base == b.base && a.parts.elementsEqual(b.parts) { $0.author == $1.author && $0.part == $1.part }
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(self.base)
        for (author, part) in self.parts {
            hasher.combine(author)
            hasher.combine(part)
        }
    }

    /// The base value plus all increments, clamped to 64 bits. Nil if the base value is not an integer.
    public var value: Int64? {
        guard let start = self.base.map(\.value) ?? .some(0) else { return nil }
        return Int64(clamping: self.parts.reduce(Int128(start)) { $0 + Int128($1.part.added &- $1.part.seen) })
    }

    /// Whether `change` can be added to every coordinator's part. A part can overflow 64 bits even if the sum does not.
    /// In that case the writer puts the sum as a plain value, which resets all parts.
    public func hasRoom(for change: Int64) -> Bool {
        self.parts.allSatisfy { !($0.part.added &- $0.part.seen).addingReportingOverflow(change).overflow }
    }

    /// Merges the tally of another version into this one.
    public mutating func join(_ other: Counter) {
        if self.base == nil, self.parts.isEmpty {
            self = other
            return
        }
        if let base = other.base, base.isLater(than: self.base) { self.base = base }
        for (author, theirs) in other.parts {
            self.change(author) { part in
                if theirs.addedBy > part.addedBy { (part.added, part.addedBy) = (theirs.added, theirs.addedBy) }
                // If `seenBy` is equal on both sides, prefer a `seen` of 0, which comes from a later `addAnew`.
                if theirs.seenBy > part.seenBy || theirs.seenBy == part.seenBy && theirs.seen == 0 {
                    (part.seen, part.seenBy) = (theirs.seen, theirs.seenBy)
                }
            }
        }
    }

    /// Marks the base and all increments as seen by a put or a delete, so that they no longer count.
    public mutating func forget() {
        self.forgetBase()
        for index in self.parts.indices { self.parts[index].part.forget() }
    }

    mutating func forgetBase() {
        if let base = self.base { self.base = Base(time: base.time, dot: base.dot, value: 0, isOver: true) }
    }

    /// Marks as removed each coordinator's increments that `other` lacks although its writer has seen them.
    mutating func forgetIncrements(missingIn other: Counter, hasSeen: (Dot) -> Bool) {
        for (index, (author, part)) in self.parts.enumerated() where part.addedBy > other.lastAdded(by: author) {
            if hasSeen(Dot(node: author, counter: part.addedBy)) { self.parts[index].part.forget() }
        }
    }

    /// A counter with only the per-coordinator totals that are newer than those in `other`. If `author` is given, only
    /// that coordinator's total is considered.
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
    /// Whether any increment has not been removed by a later put or delete.
    var hasIncrements: Bool { self.parts.contains { $0.part.addedBy > $0.part.seenBy } }

    /// Whether this tally's base or one of its increments is still live in `joined`, which has merged this tally.
    func counts(in joined: Counter) -> Bool {
        self.livingBase != nil && self.base == joined.base
            || joined.parts.contains { self.lastAdded(by: $0.author) > $0.part.seenBy }
    }

    /// Like `add`, but restarts the coordinator's total at 0 if it is absent or all its increments were removed. The
    /// new `seen` then wins every join, so an old `seen` total is never subtracted from the new sum.
    mutating func addAnew(_ change: Int64, by dot: Dot) {
        self.change(dot.node) { if $0.addedBy <= $0.seenBy { $0 = Part(seenBy: dot.counter - 1) } }
        self.add(change, by: dot)
    }

    /// Adds `change` to the part of the coordinator that issued `dot`.
    public mutating func add(_ change: Int64, by dot: Dot) {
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

    /// The tally of a version. For a plain put, this is the version's value as the base.
    public init(_ version: Version) {
        if let field = version.metadata.control(.tally), let counter = Counter(encoded: field) { self = counter }
        // A version that a plain put wrote uses its value as the base.
        if self.base == nil, !version.metadata.has(.summed), !version.isGone {
            self.base = Base(time: Lifetime(version).date, dot: version.dot, value: Self.number(version.value))
        }
    }

    /// Creates a tally whose base is `value`.
    init(_ value: ByteBuffer, _ time: HybridTime, _ dot: Dot) {
        self.base = Base(time: time, dot: dot, value: Self.number(value))
    }

    /// Parses a decimal integer. Only the canonical form is accepted.
    public static func number(_ text: ByteBuffer) -> Int64? {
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

    /// A delete marker expires this many milliseconds before its timestamp, so that a node with a slow clock hides it
    /// too.
    private static let endMargin: UInt64 = 5_000

    static func endDate(_ time: HybridTime) -> WallTime {
        let now = time.wall.milliseconds
        return WallTime(milliseconds: now - min(now, self.endMargin))
    }

    /// The metadata of a put that adds `change` to the stored value. The put's own value is the sum that its writer
    /// expects.
    public static func adding(_ change: Int64) -> VersionMetadata {
        change == 1 ? self.addingOne : VersionMetadata.none.with([(.addition, ByteBuffer(integer: change))])
    }

    private static let addingOne = VersionMetadata.none.with([(.addition, ByteBuffer(integer: 1 as Int64))])

    /// The metadata of a put that deletes its key, and leaves a delete marker.
    public static let ending = VersionMetadata.none.with([(.end, ByteBuffer())])
    /// The metadata of a put that deletes a collection of this kind. The put's value must have seen all deleted
    /// members.
    public static func ending(_ kind: Collection.Kind) -> VersionMetadata {
        kind.metadata.with([(.end, ByteBuffer())])
    }

    /// Adds the tally that the writer read from `record` at `now` to the metadata of its put. This and `version` serve
    /// buckets with `conflicts=siblings` until the cluster has adopted the current format.
    ///
    /// The put supersedes every version that was read. Its coordinator may lack some of those versions, so it cannot
    /// compute the tally from its local record.
    public static func carrying(
        _ record: ByteBuffer, in metadata: VersionMetadata, seen: Seen, at now: WallTime
    ) -> VersionMetadata {
        guard case .given = seen, Collection.Kind(metadata) == nil else { return metadata }
        let read = ((try? Siblings(encoded: record))?.versions ?? []).filter { seen.covers($0.dot) }
        let controls = [ControlField.addition, .end].compactMap { field in metadata.control(field).map { (field, $0) } }
        guard !controls.isEmpty || read.contains(where: { $0.isCounter }) else { return metadata }
        let origin = metadata.control(.origin).map { [(ControlField.origin, $0)] } ?? []
        return metadata.with(controls + origin + [(.read, Counter(read, at: now).encoded)])
    }

    /// The versions that a put supersedes. An increment without a `read` control field is added to the coordinator's
    /// local record, so it must supersede only the versions in that record.
    public static func superseded(by metadata: VersionMetadata, seen: Seen) -> Seen {
        guard case .given = seen, metadata.has(.addition), !metadata.has(.read),
            metadata.intent.map({ $0.has(.prepared) || $0.has(.hyperLogLog) }) != true
        else {
            return seen
        }
        return .overwrite
    }

    /// The joined tally of sibling versions. Its sum is zero if all of them have expired.
    private init(_ versions: [Version], at now: WallTime) {
        for version in versions { self.join(Counter(version)) }
        if versions.allSatisfy({ $0.isExpired(at: now) }) { self.forget() }
    }

    /// Returns the version to store for the put `version`, with its tally updated from `siblings`. `covered` tells
    /// which siblings the writer had seen. If no counter is involved, only the control fields are removed.
    public static func version(
        _ version: Version, beside siblings: Siblings, covered: (Version) -> Bool, at now: WallTime
    ) -> Version {
        let change = version.metadata.increment
        let isEnd = version.isGone
        if version.collectionKind != nil {
            // A collection needs no tally field, because its members carry their own counters. Only this coordinator's
            // increments in concurrent siblings must be added.
            guard isEnd else {
                let plain = version.with(metadata: version.metadata.keepingFieldsEnd, value: version.value)
                return Collection.stored(plain, beside: siblings.versions.filter { !covered($0) })
            }
            return Version(
                dot: version.dot, time: version.time, expiry: Self.endDate(version.time),
                metadata: version.metadata.with([]), value: version.value)
        }
        let read = version.metadata.control(.read).flatMap(Counter.init(encoded:))
        guard change != nil || isEnd || read != nil || siblings.versions.contains(where: { $0.isCounter }) else {
            return version.withoutControls
        }
        // Leave room for two control fields, because a version has at most `fieldsMax` fields.
        let fields = Array(version.metadata.shownFields.prefix(VersionMetadata.fieldsMax - 2))
        let version = version.with(
            metadata: (try? VersionMetadata(contentType: version.metadata.contentType, fields: fields)) ?? .none,
            value: version.value)
        var counter = read ?? Counter()
        guard let change else {
            for sibling in siblings.versions where covered(sibling) { counter.join(Counter(sibling)) }
            counter.forget()
            // A plain put stores no base, because readers use its value as the base.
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
            // Skip covered versions. The writer either read them, or they were already superseded.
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

    // MARK: - Bytes

    /// The encoding: a format byte, a byte for the kind of base (0 none, 1 non-integer, 2 integer, 3 deleted), the
    /// base, and the parts. Only a base of kind 2 includes its value.
    var encoded: ByteBuffer {
        var writer = ByteWriter(capacity: self.encodedBytesMax)
        self.encode(into: &writer)
        return writer.finish()
    }

    var encodedBytesMax: Int { 48 + self.parts.count * 48 }

    func encode(into writer: inout ByteWriter) {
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
            let count = try reader.readVarint()
            // A part takes at least 12 bytes, so a forged count cannot reserve much.
            self.parts.reserveCapacity(min(Int(clamping: count), reader.readableBytes / 12))
            for _ in 0..<count {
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
    /// Whether the version may carry a tally: it has control fields and is not a journal.
    public var isCounter: Bool { self.metadata.hasControlsBesidesOrigin && self.journal == nil }
    /// Whether the version's value is the sum of a counter, as opposed to a value that was put.
    public var isSum: Bool { self.metadata.has(.summed) }
    /// Whether the version is a delete marker.
    fileprivate var isGone: Bool { self.metadata.isEnding }
}
