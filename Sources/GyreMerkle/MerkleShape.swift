public import GyreBase

/// The errors of this module.
public enum MerkleError: Error, Equatable, Sendable {
    /// The partition count is out of range or not a power of two.
    case invalidPartitionCount(Int, allowed: ClosedRange<Int>)
    /// A scan arrived for a partition that is not being built, or a leaf is rebuilt that was never built.
    case notBuilt(partition: Int)
    /// The scanned range of leaves is empty, does not begin at the first unscanned leaf, or runs past the last leaf.
    case wrongLeaves(Range<Int>, next: Int)
    /// A scan reported an object outside the scanned leaves.
    case outsideLeaves(Token)
}

/// The division of the token space. The top bits of a token select one of Q partitions, and the next ten bits select
/// one of its 1,024 leaves.
///
/// A leaf is a range of tokens, and thus a contiguous range on disk. A tree has three levels: a root, 32 inner nodes,
/// and 32 leaves under each inner node.
public struct MerkleShape: Hashable, Sendable {
    /// Leaves of one partition.
    public static let leavesPerPartition = 1_024
    /// The number of children of the root and of each inner node.
    public static let fanOut = 32
    /// The valid partition counts, which are the same as for the ring.
    public static let partitionCountRange = 8...65_536

    private static let leafBits = 10

    /// Q, the number of partitions. It is a power of two.
    public let partitionCount: Int
    private let partitionBits: Int

    /// Throws unless `partitionCount` is a power of two in `partitionCountRange`.
    public init(partitionCount: Int) throws(MerkleError) {
        guard Self.partitionCountRange.contains(partitionCount), partitionCount.nonzeroBitCount == 1 else {
            throw .invalidPartitionCount(partitionCount, allowed: Self.partitionCountRange)
        }
        self.partitionCount = partitionCount
        self.partitionBits = partitionCount.trailingZeroBitCount
    }

    /// The partition of `token`, 0 to Q − 1; the same as the ring's.
    public func partition(of token: Token) -> Int {
        Int(truncatingIfNeeded: token.rawValue >> UInt64(64 - self.partitionBits))
    }

    /// The leaf of `token` within its partition, 0 to 1,023.
    public func leaf(of token: Token) -> Int {
        Int(truncatingIfNeeded: (token.rawValue << UInt64(self.partitionBits)) >> UInt64(64 - Self.leafBits))
    }

    /// The leaves that contain `tokens`, for each partition in ascending order.
    public func leaves(covering tokens: ClosedRange<Token>) -> [(partition: Int, leaves: Range<Int>)] {
        let first = self.partition(of: tokens.lowerBound)
        let last = self.partition(of: tokens.upperBound)
        return (first...last).map { partition in
            let start = partition == first ? self.leaf(of: tokens.lowerBound) : 0
            let end = partition == last ? self.leaf(of: tokens.upperBound) + 1 : Self.leavesPerPartition
            return (partition, start..<end)
        }
    }

    /// The closed range of tokens that `leaves` of `partition` cover. `leaves` must not be empty.
    public func tokens(
        of partition: Int, leaves: Range<Int> = 0..<MerkleShape.leavesPerPartition
    ) -> ClosedRange<Token> {
        precondition((0..<self.partitionCount).contains(partition), "partition \(partition) of \(self.partitionCount)")
        precondition(
            leaves.lowerBound >= 0 && leaves.upperBound <= Self.leavesPerPartition && !leaves.isEmpty,
            "leaves \(leaves)")
        let width = UInt64(64 - self.partitionBits - Self.leafBits)
        let head = UInt64(partition) << UInt64(Self.leafBits)
        let first = (head + UInt64(leaves.lowerBound)) << width
        // The last leaf of the ring ends at 2^64. The shift wraps that to zero, and subtracting one gives the last
        // token.
        let last = ((head + UInt64(leaves.upperBound)) << width) &- 1
        return Token(rawValue: first)...Token(rawValue: last)
    }
}

/// The salt that makes each cluster's hashes different. It computes the *element* that an object adds to its leaf.
///
/// The salt is derived from the cluster's name, so members need not exchange it. It prevents precomputed collisions
/// that work against every cluster. It is not secret from anyone who knows the name.
public struct MerkleSalt: Hashable, Sendable {
    // Both seeds are part of the frozen checkpoint format: "GYRESALT" and "GYREMARK" in ASCII.
    private static let nameSeed: UInt64 = 0x4759_5245_5341_4C54
    private static let fingerprintSeed: UInt64 = 0x4759_5245_4D41_524B

    private let rawValue: UInt64

    /// The salt of the cluster called `cluster`.
    public init(cluster: String) { self.rawValue = StableHash.xxh3(cluster, seed: Self.nameSeed) }

    /// A hash of the salt. It is stored in checkpoints, so that a checkpoint from another cluster is rejected.
    public var fingerprint: UInt64 { StableHash.xxh3(self.rawValue, seed: Self.fingerprintSeed) }

    /// The value that an object with this token and digest adds to its leaf.
    public func element(_ token: Token, digest: UInt64) -> UInt64 {
        StableHash.xxh3(token.rawValue, digest, seed: self.rawValue)
    }

    /// Like `element(_:digest:)`, but returns 0 for an absent object, whose digest is nil.
    public func element(_ token: Token, digest: UInt64?) -> UInt64 {
        guard let digest else { return 0 }
        return self.element(token, digest: digest)
    }
}
