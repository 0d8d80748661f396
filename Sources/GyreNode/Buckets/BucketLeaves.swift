public import GyreBase
public import GyreMerkle
public import NIOCore

/// The number of live keys that a set of buckets (see `BucketSets`) has in one Merkle leaf. It is packed into 32 bits
/// that sort by set and leaf.
struct LeafCount: Hashable, Sendable {
    /// A count saturates at this value, which means "many", and stays there until the leaf is scanned.
    static let countMax = 1_023

    let rawValue: UInt32

    init(set: Int, leaf: Int, count: Int) {
        self.rawValue = UInt32(set) << 20 | UInt32(leaf) << 10 | UInt32(min(count, Self.countMax))
    }

    var set: Int { Int(self.rawValue >> 20) }
    var leaf: Int { Int(self.rawValue >> 10) & 1_023 }
    var count: Int { Int(self.rawValue) & 1_023 }
    /// The set and the leaf, without the count.
    var place: UInt32 { self.rawValue >> 10 }
}

/// An index of the Merkle leaves in which each bucket has live keys, so that a listing reads only those leaves
/// (docs/ARCHITECTURE.md).
///
/// The index may include a leaf in which the bucket no longer has a key, but it never omits a leaf that has one. It
/// receives changes and scans in the same order as the trees. An expired key counts as live until it is collected.
public struct BucketLeaves: Sendable {
    /// The maximum number of counts per partition, at 4 bytes each. Above it, the buckets that occupy the most leaves
    /// are merged into one set, `BucketSets.crowd`.
    public static let countsMax = 16_384
    private static let all = MerkleShape.leavesPerPartition

    let shape: MerkleShape
    private let countsMax: Int
    var sets = BucketSets()
    /// For each partition, its sorted counts.
    var counts: [[LeafCount]]
    /// For each partition, the first leaf that has not been indexed yet.
    var nextLeaves: [Int]

    /// Creates an index in which no leaf has been scanned yet.
    public init(shape: MerkleShape, countsMax: Int = Self.countsMax) {
        self.shape = shape
        self.countsMax = countsMax
        self.counts = [[LeafCount]](repeating: [], count: shape.partitionCount)
        self.nextLeaves = [Int](repeating: 0, count: shape.partitionCount)
    }

    // MARK: - Changes

    /// Records that a key became live or ceased to be live.
    public mutating func onChange(_ name: ObjectName, isLive: Bool) {
        let partition = self.shape.partition(of: name.token)
        let leaf = self.shape.leaf(of: name.token)
        guard leaf < self.nextLeaves[partition] else { return }
        if isLive {
            self.add(leaf, of: partition, to: self.sets.setToGrow(name.bucket))
        } else {
            self.remove(leaf, of: partition, from: self.sets.set(of: name.bucket))
        }
    }

    /// Marks all partitions as fully indexed and empty, for a new store.
    public mutating func markEmpty() {
        for partition in self.counts.indices { self.clear(partition, nextLeaf: Self.all) }
    }

    /// Records that all objects of a partition were removed.
    public mutating func markEmpty(_ partition: Int) { self.clear(partition, nextLeaf: self.nextLeaves[partition]) }

    /// Resets a partition before it is scanned from its first leaf.
    public mutating func beginBuild(_ partition: Int) { self.clear(partition, nextLeaf: 0) }

    /// Replaces the counts of `leaves` with the live objects that a scan found. As with `MerkleForest`, scans and
    /// changes must be reported in the order in which they happened.
    public mutating func onScanned(_ partition: Int, leaves: Range<Int>, living: [ObjectName]) {
        guard leaves.lowerBound <= self.nextLeaves[partition], leaves.upperBound <= Self.all else { return }
        var places: [UInt32] = []
        places.reserveCapacity(living.count)
        var latest: (bucket: ByteBuffer, set: Int)?
        for name in living {
            let set: Int
            if let latest, latest.bucket == name.bucket {
                set = latest.set
            } else {
                set = self.sets.setToGrow(name.bucket)
                latest = (name.bucket, set)
            }
            places.append(LeafCount(set: set, leaf: self.shape.leaf(of: name.token), count: 0).place)
        }
        places.sort()
        let before = self.counts[partition]
        var counts = before.filter { !leaves.contains($0.leaf) }
        var start = 0
        while start < places.count {
            let end = places[start...].firstIndex { $0 != places[start] } ?? places.count
            let place = Int(places[start])
            counts.append(LeafCount(set: place >> 10, leaf: place & 1_023, count: end - start))
            self.sets.grow(place >> 10)
            start = end
        }
        counts.sort { $0.rawValue < $1.rawValue }
        self.counts[partition] = counts
        for count in before where leaves.contains(count.leaf) { self.sets.shrink(count.set) }
        self.nextLeaves[partition] = max(self.nextLeaves[partition], leaves.upperBound)
        self.makeRoom(in: partition)
    }

    // MARK: - Queries

    /// The first leaf of `partition` that must still be scanned; nil when all are known.
    public func nextLeaf(of partition: Int) -> Int? {
        let next = self.nextLeaves[partition]
        return next < Self.all ? next : nil
    }

    /// The total number of stored counts, at 4 bytes each.
    public var storedCounts: Int { self.counts.reduce(0) { $0 + $1.count } }

    /// Returns the token ranges between `first` and `last` that may contain live keys of `bucket`, and the token at
    /// which to continue. The ranges cover at most `leavesMax` leaves. The unscanned part of a partition counts as one
    /// leaf.
    public func runs(
        of bucket: ByteBuffer, from first: Token, through last: Token, leavesMax: Int
    ) -> (runs: [ClosedRange<Token>], next: Token?) {
        let set = self.sets.set(of: bucket)
        var runs: [ClosedRange<Token>] = []
        var looked = 0
        for partition in self.shape.partition(of: first)...self.shape.partition(of: last) {
            for leaves in self.leaves(of: set, in: partition) {
                let tokens = self.shape.tokens(of: partition, leaves: leaves)
                guard tokens.upperBound >= first else { continue }
                guard tokens.lowerBound <= last else { return (runs, nil) }
                let start = max(first, tokens.lowerBound)
                guard looked < leavesMax else { return (runs, start) }
                looked += 1
                let end = min(last, tokens.upperBound)
                if let run = runs.last, run.upperBound.rawValue + 1 == start.rawValue {
                    runs[runs.count - 1] = run.lowerBound...end
                } else {
                    runs.append(start...end)
                }
            }
        }
        return (runs, nil)
    }

    /// Returns one range for each leaf in which `set` may have keys, followed by one range for all unscanned leaves.
    private func leaves(of set: Int, in partition: Int) -> [Range<Int>] {
        var leaves: [Int] = self.run(of: set, in: partition).map { self.counts[partition][$0].leaf }
        if self.sets.isCrowded[set] {
            let crowd = self.run(of: BucketSets.crowd, in: partition)
            leaves = Set(leaves).union(crowd.lazy.map { self.counts[partition][$0].leaf }).sorted()
        }
        var ranges = leaves.map { $0..<$0 + 1 }
        if let next = self.nextLeaf(of: partition) { ranges.append(next..<Self.all) }
        return ranges
    }

    // MARK: - Counts

    /// The indices of the counts of `set`.
    private func run(of set: Int, in partition: Int) -> Range<Int> {
        let first = self.index(of: LeafCount(set: set, leaf: 0, count: 0).place, in: partition)
        guard first < self.counts[partition].count, self.counts[partition][first].set == set else {
            return first..<first
        }
        return first..<self.index(of: LeafCount(set: set, leaf: 0, count: 0).place + 1_024, in: partition)
    }

    /// The index of the first count at or after `place`.
    private func index(of place: UInt32, in partition: Int) -> Int {
        var low = 0
        var high = self.counts[partition].count
        while low < high {
            let middle = (low + high) / 2
            if self.counts[partition][middle].place < place { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private mutating func add(_ leaf: Int, of partition: Int, to set: Int) {
        let one = LeafCount(set: set, leaf: leaf, count: 1)
        let index = self.index(of: one.place, in: partition)
        if index < self.counts[partition].count, self.counts[partition][index].place == one.place {
            let count = self.counts[partition][index].count
            self.counts[partition][index] = LeafCount(set: set, leaf: leaf, count: count + 1)
            return
        }
        self.counts[partition].insert(one, at: index)
        self.sets.grow(set)
        self.makeRoom(in: partition)
    }

    private mutating func remove(_ leaf: Int, of partition: Int, from set: Int) {
        let place = LeafCount(set: set, leaf: leaf, count: 0).place
        let index = self.index(of: place, in: partition)
        guard index < self.counts[partition].count, self.counts[partition][index].place == place else {
            // The key was counted in `BucketSets.crowd`, or may have been: only the sum of both sets' counts matters.
            if set != BucketSets.crowd, self.sets.isCrowded[set] {
                self.remove(leaf, of: partition, from: BucketSets.crowd)
            }
            return
        }
        let count = self.counts[partition][index].count
        guard count < LeafCount.countMax else { return }
        if count > 1 {
            self.counts[partition][index] = LeafCount(set: set, leaf: leaf, count: count - 1)
        } else {
            self.counts[partition].remove(at: index)
            self.sets.shrink(set)
        }
    }

    private mutating func clear(_ partition: Int, nextLeaf: Int) {
        let before = self.counts[partition]
        self.counts[partition] = []
        self.nextLeaves[partition] = nextLeaf
        for count in before { self.sets.shrink(count.set) }
    }

    /// If the partition has too many counts, merges the sets with the most leaves into `BucketSets.crowd` until a
    /// quarter of `countsMax` is free. The index saves the fewest reads for those sets.
    private mutating func makeRoom(in partition: Int) {
        guard self.counts[partition].count > self.countsMax else { return }
        var sizes: [(set: Int, count: Int)] = []
        for count in self.counts[partition] where count.set != BucketSets.crowd {
            if sizes.last?.set == count.set { sizes[sizes.count - 1].count += 1 } else { sizes.append((count.set, 1)) }
        }
        sizes.sort { ($0.count, $1.set) > ($1.count, $0.set) }
        var left = self.counts[partition].count
        var moving: Set<Int> = [BucketSets.crowd]
        for size in sizes where left > self.countsMax / 4 * 3 {
            moving.insert(size.set)
            self.sets.noteCrowded(size.set)
            left -= size.count
        }
        var crowd = [Int](repeating: 0, count: Self.all)
        var counts: [LeafCount] = []
        for count in self.counts[partition] {
            if moving.contains(count.set) {
                // If one count is saturated, the sum saturates too.
                crowd[count.leaf] += count.count
                self.sets.shrink(count.set)
            } else {
                counts.append(count)
            }
        }
        let shared = crowd.enumerated().filter { $0.element > 0 }.map {
            LeafCount(set: BucketSets.crowd, leaf: $0.offset, count: $0.element)
        }
        for _ in shared { self.sets.grow(BucketSets.crowd) }
        self.counts[partition] = shared + counts
    }
}
