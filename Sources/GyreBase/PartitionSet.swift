/// A subset of a range of partitions, with one bit for each. A partition is identified by its place in the range.
public struct PartitionSet: Hashable, Sendable {
    /// The bits, beginning with the lowest of the first word. Missing words count as zero.
    public private(set) var words: [UInt64]

    public init(words: [UInt64] = []) { self.words = words }

    /// The places below `count` for which `isMember` is true.
    public init(count: Int, where isMember: (Int) -> Bool) {
        self.init()
        for place in 0..<count where isMember(place) { self.insert(place) }
    }

    public var count: Int { self.words.reduce(0) { $0 + $1.nonzeroBitCount } }
    public var isEmpty: Bool { self.words.allSatisfy { $0 == 0 } }

    public func contains(_ place: Int) -> Bool {
        place / 64 < self.words.count && self.words[place / 64] >> UInt64(place % 64) & 1 == 1
    }

    public func isSubset(of other: PartitionSet) -> Bool { self.intersection(other).count == self.count }

    public func intersection(_ other: PartitionSet) -> PartitionSet {
        var common = self.words.count <= other.words.count ? self : other
        for index in common.words.indices { common.words[index] = self.words[index] & other.words[index] }
        return common
    }

    public mutating func insert(_ place: Int) {
        while self.words.count <= place / 64 { self.words.append(0) }
        self.words[place / 64] |= 1 << UInt64(place % 64)
    }

    public mutating func formUnion(_ other: PartitionSet) {
        self.words += repeatElement(0, count: max(0, other.words.count - self.words.count))
        for index in other.words.indices { self.words[index] |= other.words[index] }
    }
}
