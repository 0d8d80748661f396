import GyreBase
package import NIOCore

/// A member of a sorted set with its score; in the order of scores, and of bytes where those are equal.
package struct Scored: Comparable, Keyed {
    let outline: UInt128
    package let member: ByteBuffer
    package let score: Double

    /// Joins the two.
    package init(member: ByteBuffer, score: Double) {
        // The bits of a positive number have its order, those of a negative one the opposite; the two zeros are equal.
        let bits = score < 0 ? ~score.bitPattern : score.bitPattern | 1 << 63
        (self.outline, self.member, self.score) = (UInt128(bits) << 64 | member.outline >> 64, member, score)
    }

    init(_ member: Collection.Member) { self.init(member: member.key, score: Double(text: member.value) ?? 0) }

    /// With 53 bits of its hash for a score, which a double holds exactly, as the numbers of Lua and JavaScript do.
    init(hashing member: Collection.Member) {
        self.init(member: member.key, score: Double(StableHash.xxh3(member.key) >> 11))
    }

    var key: Scored { self }

    package static func < (a: Scored, b: Scored) -> Bool {
        a.score == b.score ? Collection.order(a.member, b.member) < 0 : a.score < b.score
    }
}

/// The members of a sorted set in the order of their scores. Pure value.
package struct Ranking: Sendable {
    private var tree: RankedTree<Scored>

    init(_ members: RankedTree<Collection.Member>, byHash: Bool = false) {
        var all: [Scored] = []
        all.reserveCapacity(members.count)
        members.visit { all.append(byHash ? Scored(hashing: $0.pointee) : Scored($0.pointee)) }
        // Members are in the order of their bytes already, so numbers alone are compared and moved.
        let order = all.indices.map { (score: all[$0].score, place: $0) }.sorted { $0 < $1 }
        self.tree = RankedTree(leaves: RankedTree<Scored>.runs(order).map { run in run.map { all[$0.place] } })
    }

    /// How many there are.
    package var count: Int { self.tree.count }

    /// Those of some ranks.
    package subscript(ranks: Range<Int>) -> [Scored] { self.tree[ranks] }

    /// How many at the front `isBefore` holds for.
    package func rank(_ isBefore: (Scored) -> Bool) -> Int { self.tree.rank(isBefore) }

    mutating func replace(_ old: Scored?, with new: Scored?) {
        if let old { self.tree.remove(at: self.tree.rank(near: old.outline) { $0 < old }) }
        if let new { self.tree.insert(new, at: self.tree.rank(near: new.outline) { $0 < new }) }
    }
}

extension Double {
    /// The number that a text is; nil for what is none.
    package init?(text: ByteBuffer) {
        if let whole = Counter.number(text) {
            self.init(whole)
            return
        }
        guard (1...512).contains(text.readableBytes), let value = Double(String(buffer: text)), !value.isNaN else {
            return nil
        }
        self = value
    }

    /// The fewest digits that mean the same, as a score is stored and shown.
    package var text: String {
        if let whole = Int64(exactly: self), whole.magnitude < 100_000_000_000_000_000 { return String(whole) }
        return self.isInfinite ? (self < 0 ? "-inf" : "inf") : "\(self)"
    }
}
