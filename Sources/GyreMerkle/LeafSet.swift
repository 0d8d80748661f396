/// A set of the leaves of one partition.
public struct LeafSet: Hashable, Sendable {
    /// The number of 64-bit words in `words`.
    public static let wordCount = MerkleShape.leavesPerPartition / 64
    public static let all = LeafSet(0..<MerkleShape.leavesPerPartition)

    /// One bit for each leaf. Leaf 0 is the lowest bit of the first word.
    public private(set) var words = [UInt64](repeating: 0, count: Self.wordCount)

    public init() {}

    public init(_ leaves: some Sequence<Int>) {
        for leaf in leaves { self.insert(leaf) }
    }

    /// Returns nil unless there are `wordCount` words.
    public init?(words: [UInt64]) {
        guard words.count == Self.wordCount else { return nil }
        self.words = words
    }

    public var isEmpty: Bool { self.words.allSatisfy { $0 == 0 } }
    public var count: Int { self.words.reduce(0) { $0 + $1.nonzeroBitCount } }

    /// The leaves in ascending order.
    public var leaves: [Int] {
        var leaves: [Int] = []
        for (index, var word) in self.words.enumerated() {
            while word != 0 {
                leaves.append(index * 64 + word.trailingZeroBitCount)
                word &= word - 1
            }
        }
        return leaves
    }

    /// The ranges of consecutive leaves, in ascending order.
    public var runs: [Range<Int>] {
        var runs: [Range<Int>] = []
        for leaf in self.leaves {
            if let last = runs.last, last.upperBound == leaf {
                runs[runs.count - 1] = last.lowerBound..<leaf + 1
            } else {
                runs.append(leaf..<leaf + 1)
            }
        }
        return runs
    }

    /// A bit mask of the inner nodes above the leaves.
    var innerMask: UInt32 { self.leaves.reduce(0) { $0 | 1 << UInt32($1 / MerkleShape.fanOut) } }

    public func contains(_ leaf: Int) -> Bool { self.words[leaf / 64] & 1 << UInt64(leaf % 64) != 0 }
    public mutating func insert(_ leaf: Int) { self.words[leaf / 64] |= 1 << UInt64(leaf % 64) }
    public mutating func remove(_ leaf: Int) { self.words[leaf / 64] &= ~(1 << UInt64(leaf % 64)) }

    public mutating func formUnion(_ other: LeafSet) { self.words = zip(self.words, other.words).map { $0 | $1 } }

    public mutating func formIntersection(_ other: LeafSet) {
        self.words = zip(self.words, other.words).map { $0 & $1 }
    }
}
