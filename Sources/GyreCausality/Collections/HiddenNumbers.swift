import GyreBase
public import NIOCore

/// The *tallies* (`Counter` states) of incremented members that were removed from a collection.
///
/// A coordinator that increments a member concurrently with its removal continues from its old total. Only these
/// tallies show how much of that total was removed. They can be derived from the entries of a journal, so normally only
/// a whole collection stores them.
struct HiddenNumbers: Sendable {
    struct Number: Keyed {
        let outline: UInt128
        let key: ByteBuffer
        /// When the removed member was last written. The oldest tallies are discarded first.
        var time: HybridTime
        /// A `Counter`. It stays encoded because most tallies are only copied.
        var tally: ByteBuffer

        var counter: Counter { Counter(encoded: self.tally) ?? Counter() }
        var bytes: Int { 12 + self.key.readableBytes + self.tally.readableBytes }

        func precedes(_ other: Number) -> Bool {
            self.outline == other.outline ? Collection.order(self.key, other.key) < 0 : self.outline < other.outline
        }
    }

    private var tree = RankedTree<Number>()
    /// The approximate encoded size.
    private(set) var bytes = 0

    init() {}

    init(sorted numbers: [Number]) {
        (self.tree, self.bytes) = (RankedTree(numbers), numbers.reduce(0) { $0 + $1.bytes })
    }

    var all: [Number] { self.tree[0..<self.tree.count] }

    func find(_ key: ByteBuffer) -> (place: Int, number: Number?) {
        let place = self.tree.rank(near: key.outline) { Collection.order($0, key) < 0 }
        return (place, place < self.tree.count && self.tree[place].key == key ? self.tree[place] : nil)
    }

    /// A copy with only the tallies of `keys`, which must be sorted and unique.
    func restricted(to keys: [ByteBuffer]) -> HiddenNumbers {
        self.bytes == 0 ? HiddenNumbers() : HiddenNumbers(sorted: keys.compactMap { self.find($0).number })
    }

    /// The keys for which only one side has a tally, or for which the tallies differ.
    func keys(differingFrom other: HiddenNumbers) -> [ByteBuffer] {
        self.tree.keys(differingFrom: other.tree, precedes: { $0.precedes($1) }, areSame: { $0.tally == $1.tally })
    }

    mutating func add(_ number: Number) {
        let (place, known) = self.find(number.key)
        guard var known else {
            self.bytes += number.bytes
            return self.tree.insert(number, at: place)
        }
        guard known.tally != number.tally else { return }
        var counter = known.counter
        counter.join(number.counter)
        self.bytes -= known.bytes
        (known.time, known.tally) = (max(known.time, number.time), counter.encoded)
        self.bytes += known.bytes
        self.tree.replace(at: place, with: known)
    }

    /// Merges the tallies of `other` into these. Takes time proportional to the smaller of the two sets.
    mutating func join(_ other: HiddenNumbers) {
        var other = other
        if other.bytes > self.bytes { swap(&self, &other) }
        for number in other.all { self.add(number) }
    }

    /// Appends the count, then the key, time and tally of each number. The oldest are omitted to meet the limits.
    func encode(into writer: inout ByteWriter, countMax: Int, bytesMax: Int) {
        let all = self.all
        var (kept, left) = (Array(all.indices), bytesMax)
        if all.count > countMax || self.bytes > bytesMax {
            let times = all.map(\.time)
            kept = kept.sorted { times[$0] > times[$1] }.prefix(countMax).prefix { place in
                left -= all[place].bytes
                return left >= 0
            }.sorted()
        }
        writer.writeVarint(UInt64(kept.count))
        for place in kept {
            writer.writeCounted(all[place].key)
            writer.writeInteger(all[place].time.rawValue)
            writer.writeCounted(all[place].tally)
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        var numbers: [Number] = []
        for _ in 0..<(try reader.readVarint()) {
            let key = try reader.readCounted(bytesMax: Version.valueBytesMax)
            let time = HybridTime(rawValue: try reader.readFixed())
            let number = Number(
                outline: key.outline, key: key, time: time,
                tally: try reader.readCounted(bytesMax: Version.valueBytesMax))
            guard numbers.last?.precedes(number) ?? true else { throw .invalid(field: "order of hidden numbers") }
            numbers.append(number)
        }
        self.init(sorted: numbers)
    }
}

extension Collection.Member {
    /// The increments of this member that its replacement `new` does not carry forward, marked as removed.
    func hidden(by new: @autoclosure () -> Self?) -> HiddenNumbers.Number? {
        guard self.hasNumber else { return nil }
        var counter = self.sum.counter.parts(newerThan: new()?.sum.counter ?? Counter())
        guard !counter.isEmpty else { return nil }
        counter.forget()
        return HiddenNumbers.Number(
            outline: self.outline, key: self.key, time: self.origin?.time ?? .zero, tally: counter.encoded)
    }
}

extension Collection {
    /// The first byte of an encoded collection that is preceded by its `HiddenNumbers`.
    static let formWithHidden: UInt8 = 2
    /// A collection stores at most this many `HiddenNumbers` tallies, or one per member if that is more.
    private static let hiddenLeast = 1_024

    public var hasHidden: Bool { self.hidden.bytes > 0 }

    /// Whether the write in progress puts a member.
    var hasNewMembers: Bool { !self.members.forEach(0..<self.count(at: 0)) { $0.origin != nil } }

    /// Like `encoded`, but preceded by the `HiddenNumbers`. Used in buckets with `conflicts=lww`.
    public var encodedWithHidden: ByteBuffer {
        guard self.hasHidden else { return self.encoded }
        var writer = ByteWriter(capacity: 96 + self.bytes + self.hidden.bytes)
        writer.writeInteger(Self.formWithHidden)
        self.hidden.encode(
            into: &writer, countMax: self.isEmpty ? .max : max(Self.hiddenLeast, self.count(at: 0)),
            bytesMax: Self.bytesMax - self.bytes)
        writer.writeImmutableBuffer(self.encoded)
        return writer.finish()
    }

    /// Like `encodedChanges`, but preceded by the `HiddenNumbers` of the changed keys, if there are any.
    var encodedChangesWithHidden: ByteBuffer? {
        guard let changes = self.encodedChanges, let keys = self.changes?.keys else { return nil }
        let numbers = self.hidden.restricted(to: keys.sorted { Self.order($0, $1) < 0 })
        guard numbers.bytes > 0 else { return changes }
        var writer = ByteWriter(capacity: 16 + numbers.bytes + changes.readableBytes)
        writer.writeInteger(Self.formWithHidden)
        numbers.encode(into: &writer, countMax: .max, bytesMax: .max)
        writer.writeImmutableBuffer(changes)
        return writer.finish()
    }

    /// Inherits the `HiddenNumbers` of `old`, which this collection replaces. Also adds to them the increments in `old`
    /// that this collection no longer has.
    public mutating func hideNumbers(of old: Collection) {
        self.hidden.join(old.hidden)
        self.hideMembers(of: old)
    }

    mutating func hideMembers(of old: Collection) {
        guard old.hasNumbers else { return }
        var numbers: [HiddenNumbers.Number] = []
        old.members.visit { member in
            if let number = member.pointee.hidden(by: self.isEmpty ? nil : self.member(member.pointee.key)) {
                numbers.append(number)
            }
        }
        self.hidden.join(HiddenNumbers(sorted: numbers))
    }

    /// For each member that the write in progress increments, merges in its increments from `other`. If `author` is
    /// given, only that coordinator's increments are merged. Returns false if there was no such member.
    mutating func joinNumbers(of other: Collection, addedBy author: NodeID?) -> Bool {
        var isChanged = false
        for var member in self.members[0..<self.count(at: 0)] where member.origin == nil {
            guard case .count(var counter, let added) = member.content,
                let known = author == nil
                    ? other.member(member.key)?.sum.counter
                    : other.increments(of: member.key).parts(newerThan: counter, of: author)
            else { continue }
            counter.join(known)
            member.content = .count(counter, adding: added)
            self.set(member.key, to: member)
            isChanged = true
        }
        return isChanged
    }
}
