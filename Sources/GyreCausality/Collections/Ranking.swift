import GyreBase
public import NIOCore

/// A member of a sorted set with its score. Members are ordered by score, and then bytewise.
public struct Scored: Comparable, Keyed {
    let outline: UInt128
    public let member: ByteBuffer
    public let score: Double

    public init(member: ByteBuffer, score: Double) {
        // Map the score to bits that sort numerically. Negative numbers are inverted, and both zeros become equal.
        let bits = score < 0 ? ~score.bitPattern : score.bitPattern | 1 << 63
        (self.outline, self.member, self.score) = (UInt128(bits) << 64 | member.outline >> 64, member, score)
    }

    init(_ member: Collection.Member) { self.init(member: member.key, score: Double(text: member.value) ?? 0) }

    /// Uses 53 bits of the member's hash as its score. A double, and thus Lua and JavaScript, represents these exactly.
    init(hashing member: Collection.Member) {
        self.init(member: member.key, score: Double(StableHash.xxh3(member.key) >> 11))
    }

    var key: Scored { self }

    public static func < (a: Scored, b: Scored) -> Bool {
        a.score == b.score ? Collection.order(a.member, b.member) < 0 : a.score < b.score
    }
}

/// The members of a sorted set in the order of their scores.
public struct Ranking: Sendable {
    private var tree: RankedTree<Scored>

    init(_ members: RankedTree<Collection.Member>, byHash: Bool = false) {
        var all: [Scored] = []
        all.reserveCapacity(members.count)
        members.visit { all.append(byHash ? Scored(hashing: $0.pointee) : Scored($0.pointee)) }
        // The members are already in bytewise order, so only scores and indexes need to be sorted.
        let order = all.indices.map { (score: all[$0].score, place: $0) }.sorted { $0 < $1 }
        self.tree = RankedTree(leaves: RankedTree<Scored>.runs(order).map { run in run.map { all[$0.place] } })
    }

    public var count: Int { self.tree.count }

    /// The members at these ranks.
    public subscript(ranks: Range<Int>) -> [Scored] { self.tree[ranks] }

    /// The number of leading members that satisfy `isBefore`.
    public func rank(_ isBefore: (Scored) -> Bool) -> Int { self.tree.rank(isBefore) }

    mutating func replace(_ old: Scored?, with new: Scored?) {
        if let old { self.tree.remove(at: self.tree.rank(near: old.outline) { $0 < old }) }
        if let new { self.tree.insert(new, at: self.tree.rank(near: new.outline) { $0 < new }) }
    }
}

extension Double {
    /// Parses a number. Returns nil for invalid text and for NaN.
    public init?(text: ByteBuffer) {
        if let whole = Counter.number(text) {
            self.init(whole)
            return
        }
        guard (1...512).contains(text.readableBytes), let value = Double(String(buffer: text)), !value.isNaN else {
            return nil
        }
        self = value
    }

    /// The shortest text that parses to the same value. Scores are stored and returned in this form.
    public var text: String {
        if let whole = Int64(exactly: self), whole.magnitude < 100_000_000_000_000_000 { return String(whole) }
        return self.isInfinite ? (self < 0 ? "-inf" : "inf") : "\(self)"
    }
}
