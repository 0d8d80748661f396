import GyreCausality
import NIOCore

/// The order in which Redis lists the members of small collections. It is a side effect of Redis's compact encodings,
/// but libraries depend on it. Here it depends only on the current members, so every node gives the same order.
enum MemberOrder {
    /// The default of `set-max-intset-entries` in Redis.
    static let integerSetMax = 512
    /// The default of `zset-max-listpack-entries` in Redis.
    static let smallSortedSetMax = 128

    /// The members in numeric order; nil unless Redis would store them as an integer set. A spelling such as `007` or
    /// `+1` is not an integer.
    static func integerSet(_ members: [ByteBuffer]) -> [ByteBuffer]? {
        guard members.count <= Self.integerSetMax else { return nil }
        var numbers: [Int64] = []
        for member in members {
            guard let number = Counter.number(member) else { return nil }
            numbers.append(number)
        }
        return members.indices.sorted { numbers[$0] < numbers[$1] }.map { members[$0] }
    }

    /// All members of a set: in numeric order if it is an integer set, and otherwise in the given order.
    static func ofSet(_ members: [ByteBuffer]) -> [ByteBuffer] { Self.integerSet(members) ?? members }

    /// Sorts the members of a sorted set by score, and by their bytes if scores are equal.
    static func byScore(_ members: [Members.Member]) -> [Members.Member] {
        let scores = members.map { Double(text: $0.value) ?? 0 }
        let order = members.indices.sorted { first, second in
            guard scores[first] == scores[second] else { return scores[first] < scores[second] }
            return Collection.order(members[first].key, members[second].key) < 0
        }
        return order.map { members[$0] }
    }

    /// Orders the members for a command that has asked for at least as many random members as the collection has.
    static func ofWholeDraw(_ members: [Members.Member], _ kind: Collection.Kind) -> [Members.Member] {
        switch kind {
        case .set: Self.ofSet(members.map(\.key)).map { (key: $0, value: ByteBuffer()) }
        case .sorted where members.count <= Self.smallSortedSetMax: Array(Self.byScore(members).reversed())
        default: members
        }
    }
}
