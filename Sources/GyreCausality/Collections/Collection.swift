import GyreBase
public import NIOCore

/// A set, hash, sorted set, list or stream, whose members merge individually.
///
/// Each member records the write that added it, and the collection records the writes that it has seen. A join keeps a
/// member if both sides have it, or if one side has it and the other has not seen its write. A side that has seen the
/// write but lacks the member must have removed it. An addition therefore wins over a concurrent removal. The join is
/// commutative, associative and idempotent.
public struct Collection: Equatable, Sendable {
    public enum Kind: UInt8, CaseIterable, Sendable {
        case set = 1
        /// Fields with values.
        case hash = 2
        /// Members with their scores, which are stored as text.
        case sorted = 3
        /// Elements keyed by their position (`placeKey`).
        case list = 4
        /// Entries keyed by their stream ID.
        case stream = 5
    }

    /// The approximate size limit that commands enforce. A join may exceed it.
    public static let bytesMax = 32 << 20

    public let kind: Kind
    /// The members, sorted by key. Changes to the `unsettled` keys are not applied here yet.
    private var tree = RankedTree<Member>()
    /// The writes that this collection has seen. Their members are either present or were removed.
    private(set) var seen = VersionVector()
    /// Seen writes in addition to `seen`, sorted. Adding them to that vector would also cover earlier writes of the
    /// same nodes, which may be in a sibling that this collection has not seen.
    private(set) var dots: [Dot] = []
    /// The number of changes since the collection was read.
    public private(set) var changeCount = 0
    /// The number of members put since the collection was read.
    public private(set) var putCount = 0
    /// The members put or removed (nil) since the collection was read from a journal. The dictionary is nil if the
    /// collection must be written whole.
    private(set) var changes: [ByteBuffer: Member?]?
    /// The keys in `changes` that are not applied to `tree` and its indexes yet. Updates are deferred because the trees
    /// are shared with the collection that was read, so each update would copy the nodes from the root to a leaf.
    private var unsettled: [ByteBuffer] = []
    /// Whether a change in `unsettled` adds or removes a member, which makes the ranks in `tree` stale.
    private var isShifted = false
    /// The number of members, including expired ones.
    public private(set) var size = 0
    /// The approximate encoded size.
    public private(set) var bytes = 0
    /// The number of members that have an expiry.
    private var ending = 0
    /// No member expires later than this. Removing a member or shortening its TTL does not lower it.
    private(set) var latestEnd: UInt64 = 0
    /// The index by score. It is built for a sorted set that is cached, or that is read after a change.
    private var ranks: Ranking?
    /// The index by hash. It is built by the first paged scan.
    private var hashes: Ranking?
    /// The increments of removed members, which are needed to merge concurrent increments.
    var hidden = HiddenNumbers()
    /// Whether any member is a counter, or has been a counter since the collection was read.
    private var hadNumber = false
    /// The totals over the segments of a long list.
    public private(set) var sums = SegmentSums()

    public init(_ kind: Kind) { self.kind = kind }

    init(_ kind: Kind, members: [Member], seen: VersionVector, dots: [Dot]) {
        self.init(kind, tree: RankedTree(members), seen: seen, dots: dots)
    }

    init(
        _ kind: Kind, tree: RankedTree<Member>, seen: VersionVector, dots: [Dot],
        hidden: HiddenNumbers = HiddenNumbers()
    ) {
        self.kind = kind
        self.hidden = hidden
        self.seen = seen
        self.dots = dots
        self.replaceTree(with: tree)
    }

    public static func == (a: Collection, b: Collection) -> Bool {
        a.kind == b.kind && a.seen == b.seen && a.dots == b.dots
            && a.everyMember.elementsEqual(b.everyMember) {
                ($0.key, $0.content, $0.end, $0.origin) == ($1.key, $1.content, $1.end, $1.origin)
            }
    }

    /// Prepares the collection for caching: starts tracking changes, and builds the score index of a sorted set.
    mutating func keepForLong() {
        self.changes = [:]
        if self.kind == .sorted { self.ranks = Ranking(self.members) }
    }

    // MARK: - Reading

    public var isEmpty: Bool { self.size == 0 }

    /// Whether the collection may contain an incremented member, or the `HiddenNumbers` of a removed member.
    public var hasNumbers: Bool { self.hadNumber || self.hasHidden }

    /// Sorted by key.
    var members: RankedTree<Member> { self.unsettled.isEmpty ? self.tree : self.settled.tree }

    private var settled: Collection {
        var copy = self
        copy.settleAll()
        return copy
    }

    /// Applies pending changes to the trees, so that lookups by rank and by score are fast again.
    public mutating func settle() {
        if self.isShifted || self.ranks != nil { self.settleAll() }
        // Without the index, alternating writes and reads would sort all members each time.
        if self.kind == .sorted, self.ranks == nil, self.changeCount > 0 { self.ranks = Ranking(self.members) }
    }

    private mutating func settleAll() {
        for key in self.unsettled { _ = self.store(self.changes?[key] ?? nil, under: key) }
        (self.unsettled, self.isShifted) = ([], false)
    }

    /// Calls `body` for each member that is live at `now` (milliseconds since 1970), in key order, until it returns
    /// false.
    public func forEach(at now: UInt64, _ body: (_ key: ByteBuffer, _ value: ByteBuffer) -> Bool) {
        self.members.forEach(0..<self.size) { !$0.isLive(at: now) || body($0.key, $0.value) }
    }

    /// The number of members that are live at `now`.
    public func count(at now: UInt64) -> Int {
        guard self.ending > 0, now > 0 else { return self.size }
        var count = 0
        self.members.forEach(0..<self.size) { member in
            if member.isLive(at: now) { count += 1 }
            return true
        }
        return count
    }

    /// Whether no member is live at `now`.
    public func isEmpty(at now: UInt64) -> Bool {
        guard self.ending == self.size else { return false }
        var isEmpty = true
        self.forEach(at: now) { _, _ in
            isEmpty = false
            return false
        }
        return isEmpty
    }

    /// The member at a rank in key order. Expired members count toward the rank.
    public subscript(place: Int) -> (key: ByteBuffer, value: ByteBuffer) {
        let member = self.member(at: place)
        return (member.key, member.value)
    }

    func member(at place: Int) -> Member {
        let member = (self.isShifted ? self.members : self.tree)[place]
        if !self.unsettled.isEmpty, case let changed?? = self.changes?[member.key] { return changed }
        return member
    }

    /// The rank of `key`, or the rank at which it would be inserted.
    public func place(of key: ByteBuffer) -> Int {
        (self.isShifted ? self.members : self.tree).rank(near: key.outline) { Self.order($0, key) < 0 }
    }

    /// The members of a sorted set, ordered by score.
    public var ranking: Ranking { self.settled.ranks ?? Ranking(self.members) }

    /// Returns the members in hash order. The index is maintained from now on.
    public mutating func hashOrder() -> Ranking {
        self.settleAll()
        let order = self.hashes ?? Ranking(self.tree, byHash: true)
        self.hashes = order
        return order
    }

    /// The approximate memory that the trees use per member, in bytes.
    public var memberFootprint: Int { 140 + (self.kind == .sorted ? 60 : 0) + (self.hashes == nil ? 0 : 60) }

    /// The value of a member; nil if it is not there.
    public func value(of key: ByteBuffer, at now: UInt64) -> ByteBuffer? {
        self.member(key).flatMap { $0.isLive(at: now) ? $0.value : nil }
    }

    /// Whether the member is stored as a counter, which is the case once it has been incremented.
    public func isNumber(_ key: ByteBuffer) -> Bool {
        if case .count = self.member(key)?.content { true } else { false }
    }

    /// The expiry of a member, or nil if it has none or does not exist.
    public func end(of key: ByteBuffer) -> UInt64? { self.member(key)?.end }

    /// The concurrent values of a member, with the visible one last. The dot is nil for the write in progress.
    public func writes(of key: ByteBuffer) -> [(value: ByteBuffer, dot: Dot?)] {
        self.member(key).map { (($0.rivals ?? []) + [$0]).map { ($0.value, $0.origin?.dot) } } ?? []
    }

    /// Calls `body` with the key at each of these ranks, and the dot of the write whose value is visible.
    public func forEachWriter(_ places: Range<Int>, _ body: (_ key: ByteBuffer, Dot?) -> Void) {
        self.members.forEach(places) { member in
            body(member.key, member.origin?.dot)
            return true
        }
    }

    func member(_ key: ByteBuffer) -> Member? {
        if !self.unsettled.isEmpty, let changed = self.changes?[key] { return changed }
        return self.find(key).member
    }

    /// Looks up a key in `tree`, ignoring the pending changes in `unsettled`.
    private func find(_ key: ByteBuffer) -> (place: Int, member: Member?) {
        // A short key fits into its inline prefix (`outline`), so the bytes of other keys need not be fetched.
        let (outline, length) = (key.outline, key.readableBytes)
        let isShort = length <= MemoryLayout<UInt128>.size
        let place = self.tree.rank(near: outline) { isShort ? $0.readableBytes < length : Self.order($0, key) < 0 }
        guard place < self.tree.count else { return (place, nil) }
        let member = self.tree[place]
        let isSame = member.outline == outline && (isShort ? member.key.readableBytes == length : member.key == key)
        return (place, isSame ? member : nil)
    }

    // MARK: - Changing

    /// Sets a member, replacing all of its concurrent values. Returns true if no such member was live at `now`.
    @discardableResult
    public mutating func put(
        _ key: ByteBuffer, _ value: ByteBuffer = ByteBuffer(), until end: UInt64? = nil, at now: UInt64 = 0
    ) -> Bool {
        self.change(key, to: Member(key: key, content: .bytes(value), end: end))?.isLive(at: now) != true
    }

    /// Replaces the value of the member at a rank.
    public mutating func replace(at place: Int, with value: ByteBuffer) {
        let old = self.member(at: place)
        _ = self.change(old.key, from: old, to: Member(key: old.key, content: .bytes(value)))
    }

    /// Increments a member and keeps its expiry. The caller must have checked its current value.
    public mutating func add(_ change: Int64, to key: ByteBuffer, at now: UInt64) {
        var member = Member(key: key, content: .count(Counter(), adding: change))
        if let old = self.member(key), old.isLive(at: now) {
            member.end = old.end
            switch (old.content, old.origin) {
            case (.count, _):
                let (counter, added) = old.sum
                let (total, overflow) = added.addingReportingOverflow(change)
                member.content =
                    !overflow && counter.hasRoom(for: total)
                    ? .count(counter, adding: total)
                    : .bytes(ByteBuffer(string: String((counter.value ?? 0) &+ total)))
            case (.bytes(let value), let origin?):
                member.content = .count(Counter(value, origin.time, origin.dot), adding: change)
            case (.bytes(let value), nil):
                // The same write has just set this member, so the sum is stored as a plain value.
                member.content = .bytes(ByteBuffer(string: String((Counter.number(value) ?? 0) &+ change)))
            }
        }
        _ = self.change(key, to: member)
    }

    /// Sets the expiry of a member. Nil removes the expiry.
    public mutating func expire(_ key: ByteBuffer, at end: UInt64?, now: UInt64) {
        guard let value = self.value(of: key, at: now) else { return }
        guard self.isNumber(key), let (counter, added) = self.member(key)?.sum else {
            self.put(key, value, until: end)
            return
        }
        _ = self.change(key, to: Member(key: key, content: .count(counter, adding: added), end: end))
    }

    /// Removes a member; false if there was none.
    @discardableResult
    public mutating func remove(_ key: ByteBuffer, at now: UInt64) -> Bool {
        self.change(key, to: nil)?.isLive(at: now) ?? false
    }

    /// Removes a member, unless one of its values comes from a write that `context` does not cover.
    public mutating func remove(_ key: ByteBuffer, seenBy context: VersionVector) {
        guard let member = self.member(key),
            ([member] + (member.rivals ?? [])).allSatisfy({ $0.origin.map { context.covers($0.dot) } ?? true })
        else { return }
        _ = self.change(key, to: nil)
    }

    /// Removes all members.
    public mutating func removeAll() {
        if !self.isEmpty { self.changeCount += 1 }
        let old = self
        self.replaceAll(with: [])
        self.hideMembers(of: old)
    }

    /// Whether any member has an expiry, past or future.
    public var hasExpiringMembers: Bool { self.ending > 0 }

    /// Whether this is a hash that has fields, none of which expires.
    public var hasPermanentFields: Bool { self.kind == .hash && self.ending == 0 && self.size > 0 }

    /// Whether there are members, and each of them has an expiry.
    var hasOnlyExpiringMembers: Bool { self.ending > 0 && self.ending == self.size }

    /// Removes the members that have expired by `moment`.
    public mutating func removeEnded(by moment: UInt64) {
        guard self.ending > 0 else { return }
        let old = self
        self.replaceAll(with: self.members[0..<self.size].filter { $0.isLive(at: moment) })
        self.hideMembers(of: old)
    }

    mutating func change(_ key: ByteBuffer, from known: Member? = nil, to member: Member?) -> Member? {
        let old = self.changes == nil ? self.store(member, under: key) : known ?? self.member(key)
        guard old != nil || member != nil else { return nil }
        self.count(member, inPlaceOf: old)
        self.changeCount += 1
        if member != nil, member?.origin == nil { self.putCount += 1 }
        if self.changes != nil {
            self.changes?.updateValue(member, forKey: key)
            self.unsettled.append(key)
            if old == nil || member == nil { self.isShifted = true }
        }
        return old
    }

    /// Includes `key` in the next journal entry, although its member has not changed.
    mutating func mention(_ key: ByteBuffer) {
        let member = self.member(key)
        self.changes?.updateValue(member, forKey: key)
    }

    /// Sets or removes a member without recording the change. Use this only while `changes` is nil.
    mutating func set(_ key: ByteBuffer, to member: Member?) {
        self.count(member, inPlaceOf: self.store(member, under: key))
    }

    /// Updates the trees and returns the previous member.
    private mutating func store(_ member: Member?, under key: ByteBuffer) -> Member? {
        let (place, old) = self.find(key)
        if let member {
            if old == nil { self.tree.insert(member, at: place) } else { self.tree.replace(at: place, with: member) }
        } else if old != nil {
            self.tree.remove(at: place)
        }
        self.ranks?.replace(old.map(Scored.init(_:)), with: member.map(Scored.init(_:)))
        self.hashes?.replace(old.map(Scored.init(hashing:)), with: member.map(Scored.init(hashing:)))
        return old
    }

    private mutating func count(_ member: Member?, inPlaceOf old: Member?) {
        if self.hadNumber, let number = old?.hidden(by: member) { self.hidden.add(number) }
        if member?.hasNumber ?? false { self.hadNumber = true }
        if self.kind == .list {
            self.sums.add(member)
            self.sums.add(old, times: -1)
        }
        self.size += (member == nil ? 0 : 1) - (old == nil ? 0 : 1)
        self.bytes += (member?.bytes ?? 0) - (old?.bytes ?? 0)
        self.ending += (member?.end == nil ? 0 : 1) - (old?.end == nil ? 0 : 1)
        if let end = member?.end { self.latestEnd = max(self.latestEnd, end) }
    }

    private mutating func replaceAll(with members: [Member]) { self.replaceTree(with: RankedTree(members)) }

    private mutating func replaceTree(with tree: RankedTree<Member>) {
        self.tree = tree
        self.size = tree.count
        (self.changes, self.unsettled, self.isShifted, self.ranks, self.hashes) = (nil, [], false, nil, nil)
        var (bytes, ending, hasNumber, sums) = (0, 0, false, SegmentSums())
        var latestEnd: UInt64 = 0
        self.tree.visit { member in
            bytes += member.pointee.bytes
            if let end = member.pointee.end {
                ending += 1
                latestEnd = max(latestEnd, end)
            }
            if member.pointee.hasNumber { hasNumber = true }
            if self.kind == .list, member.pointee.key.readableBytes == Segment.keyBytes { sums.add(member.pointee) }
        }
        (self.bytes, self.ending, self.hadNumber, self.sums) = (bytes, ending, hasNumber, sums)
        self.latestEnd = latestEnd
    }

    /// Applies the changes of a write that had seen this whole collection. `dot` is nil for the write in progress.
    mutating func apply(_ members: [Member], removed: [ByteBuffer], seen: VersionVector, by dot: Dot?) {
        for member in members { self.set(member.key, to: member) }
        for key in removed { self.set(key, to: nil) }
        // A long write to a large collection has several entries, so `dots` may already contain `dot`.
        for earlier in self.dots where earlier != dot { self.seen.record(earlier) }
        self.seen.merge(seen)
        self.dots = dot.map { [$0] } ?? []
    }

    /// Compares two keys bytewise. The result is negative if `a` comes first.
    public static func order(_ a: ByteBuffer, _ b: ByteBuffer) -> Int {
        a.withUnsafeReadableBytes { a in b.withUnsafeReadableBytes { self.order(a, $0) } }
    }

    private static func order(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
        for index in 0..<min(a.count, b.count) where a[index] != b[index] { return a[index] < b[index] ? -1 : 1 }
        return a.count - b.count
    }

    // MARK: - Joining

    /// All members and their concurrent values as a flat list, sorted by key and then by origin.
    private var everyMember: [Member] {
        var all: [Member] = []
        all.reserveCapacity(self.size)
        self.members.forEach(0..<self.size) { member in
            var member = member
            if let rivals = member.rivals.take() { all += rivals }
            all.append(member)
            return true
        }
        return all
    }

    /// Merges another collection of the same kind into this one.
    public mutating func join(_ other: Collection) {
        var (mine, theirs) = (self.everyMember[...], other.everyMember[...])
        var joined: [Member] = []
        joined.reserveCapacity(max(mine.count, theirs.count))
        func add(_ member: Member, unlessSeenBy other: Collection) {
            if member.origin.map({ !other.hasSeen($0.dot) }) ?? true { joined.gather(member) }
        }
        while let a = mine.first, let b = theirs.first {
            if a.precedes(b) {
                add(mine.removeFirst(), unlessSeenBy: other)
            } else if b.precedes(a) {
                add(theirs.removeFirst(), unlessSeenBy: self)
            } else {
                let left = self.kind == .list ? b.segment?.left : nil
                if let common = left.map(a.keeping) ?? .some(a) { joined.gather(common) }
                mine.removeFirst()
                theirs.removeFirst()
            }
        }
        for member in mine { add(member, unlessSeenBy: other) }
        for member in theirs { add(member, unlessSeenBy: self) }
        self.replaceAll(with: joined)
        self.dots = Set(self.dots).union(other.dots).sorted()
        self.see(other.seen)
    }

    func hasSeen(_ dot: Dot) -> Bool { self.seen.covers(dot) || self.dots.contains(dot) }

    /// Records that the writer of this collection has seen the writes in `context`.
    public mutating func see(_ context: VersionVector) {
        self.seen.merge(context)
        self.dots.removeAll { self.seen.covers($0) }
    }

    /// A placeholder dot for the base value of a counter that is copied from another key, whose dots do not apply here.
    /// The decoder replaces it with the dot of the write that stored the copy.
    static let copied = Dot(node: NodeID(rawValue: 0), counter: 1)

    /// A copy to store under another key. All of its members count as new.
    public var anew: Collection {
        var copy = Collection(self.kind)
        copy.replaceAll(
            with: self.members[0..<self.size].map { member in
                guard case .count = member.content else {
                    return Member(key: member.key, content: member.content, end: member.end)
                }
                return Member(
                    key: member.key, content: .count(Counter(member.value, .zero, Self.copied), adding: 0),
                    end: member.end)
            })
        copy.changeCount += 1
        return copy
    }
}
