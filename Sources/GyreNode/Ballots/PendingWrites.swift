import GyreBase
import GyreCausality

/// The writes to strict keys that the local disk has not answered. A locked read waits for those of its key.
///
/// Every strict write passes through here, so nothing is hashed: a write is found by the slot in its tag, and a table of
/// counts by token rules out most keys.
struct PendingWrites {
    struct Write {
        let tag: UInt64
        let name: ObjectName
        let ballot: WriteBallot
    }

    /// The minimum number of entries in `counts` for each entry in `tags`. The table is kept small so that it stays in
    /// the CPU cache.
    private static let countSlotsPerPlace = 16

    /// The tags of the writes. Puts are at even indexes, and other disk work at odd ones. A free entry has the tag 0.
    private var tags: [UInt64] = []
    private var names: [ObjectName?] = []
    private var ballots: [WriteBallot] = []
    /// The number of pending writes for each value of a token's low bits. The length is a power of two.
    private var counts: [UInt32] = []
    private var total = 0

    var isEmpty: Bool { self.total == 0 }

    /// Adds a write, whose tag is that of a put or of disk work.
    mutating func insert(_ write: Write) {
        let place = Self.place(of: write.tag)
        if self.tags.count <= place { self.grow(toHold: place) }
        precondition(self.tags[place] == 0, "two pending writes have one slot")
        self.counts[self.slot(of: write.name)] += 1
        self.total += 1
        self.tags[place] = write.tag
        self.names[place] = write.name
        self.ballots[place] = write.ballot
    }

    /// Removes the write with this tag, if there is one.
    mutating func remove(_ tag: UInt64) -> Write? {
        let place = Self.place(of: tag)
        guard self.contains(tag: tag), let name = self.names[place].take() else { return nil }
        self.tags[place] = 0
        self.counts[self.slot(of: name)] -= 1
        self.total -= 1
        return Write(tag: tag, name: name, ballot: self.ballots[place])
    }

    func contains(tag: UInt64) -> Bool {
        let place = Self.place(of: tag)
        return tag != 0 && place < self.tags.count && self.tags[place] == tag
    }

    func contains(_ name: ObjectName) -> Bool {
        !self.isEmpty && self.counts[self.slot(of: name)] > 0 && self.names.contains(name)
    }

    /// The tags of the writes to this key.
    func tags(of name: ObjectName) -> [UInt64] {
        guard self.contains(name) else { return [] }
        return zip(self.tags, self.names).compactMap { tag, other in other == name ? tag : nil }
    }

    /// The tags of the writes to keys with these tokens.
    func tags(in tokens: ClosedRange<Token>) -> [UInt64] {
        zip(self.tags, self.names).compactMap { tag, name in name.flatMap { tokens.contains($0.token) ? tag : nil } }
    }

    private static func place(of tag: UInt64) -> Int {
        Int(tag & 0xFFFF_FFFF) * 2 + (OperationKind(tag: tag) == .put ? 0 : 1)
    }

    private func slot(of name: ObjectName) -> Int { Int(name.token.rawValue & UInt64(self.counts.count - 1)) }

    /// Doubles the arrays until index `place` exists, and rebuilds `counts`.
    private mutating func grow(toHold place: Int) {
        var length = max(self.tags.count, 16)
        while length <= place { length *= 2 }
        let added = length - self.tags.count
        self.tags.append(contentsOf: repeatElement(0, count: added))
        self.names.append(contentsOf: repeatElement(nil, count: added))
        self.ballots.append(contentsOf: repeatElement(.zero, count: added))
        self.counts = Array(repeating: 0, count: length * Self.countSlotsPerPlace)
        for case let name? in self.names { self.counts[self.slot(of: name)] += 1 }
    }
}
