/// The Merkle tree of one partition: 1,024 leaves, 32 inner nodes and a root. Each node is the sum of its children.
///
/// A leaf is the sum, modulo 2^64, of the elements of its objects. A sum is independent of insertion order, and
/// replacing an object takes three additions. Unlike XOR, a sum reveals an object that was added twice.
///
/// In a classic Merkle tree, a node is a hash of its children. Salted 64-bit sums are weaker. They protect against
/// accidental collisions and outsiders, and are not meant to do more (docs/internals/repair.md#merkle-trees). A tree
/// takes 8,456 bytes in one allocation.
public struct MerkleTree: Equatable, Sendable {
    /// The number of nodes in a tree.
    public static let wordCount = 1 + MerkleShape.fanOut + MerkleShape.leavesPerPartition
    /// The memory budget of one tree: 16 bytes per leaf.
    public static let bytesMax = 16 * MerkleShape.leavesPerPartition

    private static let leavesStart = 1 + MerkleShape.fanOut
    /// The size of a Swift array's header.
    private static let arrayHeadBytes = 32

    /// The root, then the inner nodes, then the leaves.
    private var words: [UInt64]

    /// The tree of an empty partition: all words are 0.
    public init() { self.words = [UInt64](repeating: 0, count: Self.wordCount) }

    /// Builds a tree from the sums of its leaves, of which there must be exactly 1,024.
    public init(leaves: [UInt64]) {
        precondition(leaves.count == MerkleShape.leavesPerPartition, "\(leaves.count) leaves")
        self.init()
        for (leaf, sum) in leaves.enumerated() where sum != 0 { self.add(sum, to: leaf) }
    }

    /// The sum of all leaves, which is 0 for an empty partition.
    public var root: UInt64 { self.words[0] }

    /// The 32 sums below the root.
    public var inners: [UInt64] { Array(self.words[1..<Self.leavesStart]) }

    /// All 1,024 leaves.
    public var leaves: [UInt64] { Array(self.words[Self.leavesStart...]) }

    /// The number of nonzero leaves, which approximates the number of leaves that have objects.
    public var filledLeafCount: Int { self.root == 0 ? 0 : self.words[Self.leavesStart...].count { $0 != 0 } }

    /// The 32 leaves under `inner` (0 to 31).
    public func leaves(under inner: Int) -> [UInt64] {
        precondition((0..<MerkleShape.fanOut).contains(inner), "inner \(inner)")
        let start = Self.leavesStart + inner * MerkleShape.fanOut
        return Array(self.words[start..<start + MerkleShape.fanOut])
    }

    /// The sum of one leaf (0 to 1,023).
    public func leaf(_ leaf: Int) -> UInt64 {
        precondition((0..<MerkleShape.leavesPerPartition).contains(leaf), "leaf \(leaf)")
        return self.words[Self.leavesStart + leaf]
    }

    /// Replaces one object's hash (`MerkleSalt.element`) in `leaf`. The hash of an absent object is 0. O(1).
    public mutating func replace(_ leaf: Int, old: UInt64, new: UInt64) { self.add(new &- old, to: leaf) }

    /// Sets the sum of `leaf` to the result of a scan. O(1).
    public mutating func set(_ leaf: Int, to sum: UInt64) { self.add(sum &- self.leaf(leaf), to: leaf) }

    /// Adds `delta` to `leaf` and its ancestors, modulo 2^64.
    public mutating func add(_ delta: UInt64, to leaf: Int) {
        precondition((0..<MerkleShape.leavesPerPartition).contains(leaf), "leaf \(leaf)")
        self.words[Self.leavesStart + leaf] &+= delta
        self.words[1 + leaf / MerkleShape.fanOut] &+= delta
        self.words[0] &+= delta
    }

    /// The memory that this tree uses, in bytes. It is at most `bytesMax`.
    public var bytes: Int { Self.arrayHeadBytes + self.words.capacity * MemoryLayout<UInt64>.stride }
}
