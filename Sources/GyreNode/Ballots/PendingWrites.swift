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

    private static let countSlots = 1 << 15

    /// Puts are at even places, and other disk work at odd ones.
    private var writes: [Write?] = []
    private var counts: [UInt32] = []
    private var total = 0

    var isEmpty: Bool { self.total == 0 }

    /// Adds a write, whose tag is that of a put or of disk work.
    mutating func insert(_ write: Write) {
        let place = Self.place(of: write.tag)
        if self.counts.isEmpty { self.counts = Array(repeating: 0, count: Self.countSlots) }
        while self.writes.count <= place { self.writes.append(nil) }
        precondition(self.writes[place] == nil, "two pending writes have one slot")
        self.counts[Self.slot(of: write.name)] += 1
        self.total += 1
        self.writes[place] = write
    }

    /// Removes the write with this tag, if there is one.
    mutating func remove(_ tag: UInt64) -> Write? {
        guard self.contains(tag: tag), let write = self.writes[Self.place(of: tag)].take() else { return nil }
        self.counts[Self.slot(of: write.name)] -= 1
        self.total -= 1
        return write
    }

    func contains(tag: UInt64) -> Bool {
        let place = Self.place(of: tag)
        return place < self.writes.count && self.writes[place]?.tag == tag
    }

    func contains(_ name: ObjectName) -> Bool {
        !self.isEmpty && self.counts[Self.slot(of: name)] > 0 && self.writes.contains { $0?.name == name }
    }

    /// The tags of the writes to keys with these tokens.
    func tags(in tokens: ClosedRange<Token>) -> [UInt64] {
        self.writes.compactMap { write in write.flatMap { tokens.contains($0.name.token) ? $0.tag : nil } }
    }

    private static func place(of tag: UInt64) -> Int {
        Int(tag & 0xFFFF_FFFF) * 2 + (OperationKind(tag: tag) == .put ? 0 : 1)
    }

    private static func slot(of name: ObjectName) -> Int { Int(name.token.rawValue % UInt64(Self.countSlots)) }
}
