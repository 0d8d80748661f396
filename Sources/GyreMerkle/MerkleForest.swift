public import GyreBase

/// An object found by a scan of the store.
public struct ScannedObject: Hashable, Sendable {
    public let token: Token
    /// The digest of its record.
    public let digest: UInt64

    public init(token: Token, digest: UInt64) {
        self.token = token
        self.digest = digest
    }
}

/// The build state of a partition's tree.
public enum PartitionState: Hashable, Sendable {
    /// The tree does not exist, and changes are ignored.
    case unbuilt
    /// The leaves below `nextLeaf` have been scanned and track changes. The others have not been scanned yet.
    case building(nextLeaf: Int)
    /// All leaves track changes, and the tree may be compared.
    case ready
}

/// The Merkle trees of all partitions of one node. Every change to an object updates them.
///
/// A tree is allocated when its partition gets its first object. An empty partition costs ten bytes. Partitions are
/// identified by index. Queries treat an out-of-range index as an unbuilt partition, because it may come from a peer.
/// Operations are O(1), except those that take a list of objects.
public struct MerkleForest: Sendable {
    private static let unbuilt: Int16 = -1
    private static let ready = Int16(MerkleShape.leavesPerPartition)

    /// How tokens map to partitions and leaves.
    public let shape: MerkleShape
    /// The salt for the hashes of objects.
    public let salt: MerkleSalt
    /// The number of leaves that `rebuildLeaf` has corrected since startup.
    public private(set) var leavesCorrected: UInt64 = 0

    /// The tree of each partition, or nil if all of its leaves are 0.
    private var trees: [MerkleTree?]
    /// For each partition, the first leaf that is not scanned yet, or `unbuilt`. Only changes to lower leaves are
    /// applied.
    private var nextLeaves: [Int16]
    /// Changes that are not applied to `trees` yet. Each causes a CPU cache miss, and batching lets the misses overlap.
    private var pending: [(partition: Int, leaf: Int, delta: UInt64)] = []
    private static let pendingMost = 32

    /// Creates a forest in which all partitions are unbuilt.
    public init(shape: MerkleShape, salt: MerkleSalt) {
        self.shape = shape
        self.salt = salt
        self.trees = [MerkleTree?](repeating: nil, count: shape.partitionCount)
        self.nextLeaves = [Int16](repeating: Self.unbuilt, count: shape.partitionCount)
    }

    // MARK: - Changes

    /// Records that the digest of the object at `token` changed from `old` to `new`. Nil means absent. Every put calls
    /// this.
    ///
    /// Report changes in the order in which the store applied them, and in order with scans (see `onScanned`).
    public mutating func onChange(_ token: Token, old: UInt64?, new: UInt64?) {
        let partition = self.shape.partition(of: token)
        let leaf = self.shape.leaf(of: token)
        guard leaf < self.nextLeaves[partition] else { return }
        let delta = self.salt.element(token, digest: new) &- self.salt.element(token, digest: old)
        guard case .some = self.trees[partition] else { return self.add(delta, to: leaf, of: partition) }
        self.pending.append((partition, leaf, delta))
        if self.pending.count == Self.pendingMost { self.settle() }
    }

    /// Marks all partitions as ready and empty. Call this only for a newly created store.
    public mutating func markEmpty() {
        for partition in self.trees.indices {
            self.replace(partition, by: nil)
            self.nextLeaves[partition] = Self.ready
        }
    }

    /// Frees the tree of `partition`, which becomes unbuilt.
    public mutating func drop(_ partition: Int) {
        guard self.trees.indices.contains(partition) else { return }
        self.replace(partition, by: nil)
        self.nextLeaves[partition] = Self.unbuilt
    }

    // MARK: - Building

    /// Discards any existing tree of `partition`, and starts building it from the first leaf.
    public mutating func beginBuild(_ partition: Int) {
        precondition(self.trees.indices.contains(partition), "partition \(partition) of \(self.trees.count)")
        self.replace(partition, by: nil)
        self.nextLeaves[partition] = 0
    }

    /// Adds the `objects` that a scan of `leaves` found. The partition is ready after its last leaf.
    ///
    /// `leaves` must begin at `nextLeaf`. Changes that the scan saw must be reported before this call, and all others
    /// after it. If this throws, nothing has changed.
    public mutating func onScanned(
        _ partition: Int, leaves: Range<Int>, objects: [ScannedObject]
    ) throws(MerkleError) {
        guard case .building(let next) = self.state(of: partition) else { throw .notBuilt(partition: partition) }
        guard leaves.lowerBound == next, !leaves.isEmpty, leaves.upperBound <= MerkleShape.leavesPerPartition else {
            throw .wrongLeaves(leaves, next: next)
        }
        let sums = try self.sums(of: objects, in: leaves, of: partition)
        // The leaves from `nextLeaf` on are still 0, because changes to them were ignored.
        for (leaf, sum) in zip(leaves, sums) { self.add(sum, to: leaf, of: partition) }
        self.nextLeaves[partition] = Int16(leaves.upperBound)
    }

    /// Recomputes a built leaf from the `objects` that a scan found. Returns true if the leaf was wrong.
    ///
    /// Scans and changes must be ordered as for `onScanned`. Corrections are counted in `leavesCorrected`.
    @discardableResult
    public mutating func rebuildLeaf(
        _ partition: Int, leaf: Int, objects: [ScannedObject]
    ) throws(MerkleError) -> Bool {
        guard self.trees.indices.contains(partition), leaf >= 0, leaf < self.nextLeaves[partition] else {
            throw .notBuilt(partition: partition)
        }
        let sum = try self.sums(of: objects, in: leaf..<leaf + 1, of: partition)[0]
        self.settle()
        let stored = self.trees[partition]?.leaf(leaf) ?? 0
        guard sum != stored else { return false }
        self.add(sum &- stored, to: leaf, of: partition)
        self.leavesCorrected += 1
        return true
    }

    /// Makes `partition` ready with `tree`, read from a checkpoint.
    mutating func install(_ tree: MerkleTree, partition: Int) {
        self.replace(partition, by: tree.leaves.contains { $0 != 0 } ? tree : nil)
        self.nextLeaves[partition] = Self.ready
    }

    // MARK: - Queries

    /// The build state of `partition`. An out-of-range index is reported as unbuilt.
    public func state(of partition: Int) -> PartitionState {
        guard self.trees.indices.contains(partition) else { return .unbuilt }
        switch self.nextLeaves[partition] {
        case Self.unbuilt: return .unbuilt
        case Self.ready: return .ready
        case let next: return .building(nextLeaf: Int(next))
        }
    }

    /// True if the tree of `partition` may be compared.
    public func isReady(_ partition: Int) -> Bool { self.state(of: partition) == .ready }

    /// The tree of `partition`, or nil unless it is ready. The result shares storage with the forest. Do not keep it,
    /// because the next change would then copy the tree.
    public func tree(of partition: Int) -> MerkleTree? {
        guard self.isReady(partition) else { return nil }
        var tree = self.trees[partition] ?? MerkleTree()
        for change in self.pending where change.partition == partition { tree.add(change.delta, to: change.leaf) }
        return tree
    }

    /// The root of `partition`; nil unless it is ready.
    public func root(of partition: Int) -> UInt64? {
        guard self.isReady(partition) else { return nil }
        return self.pending.reduce(self.trees[partition]?.root ?? 0) { $1.partition == partition ? $0 &+ $1.delta : $0 }
    }

    /// The 32 inner hashes of `partition`, or nil unless it is ready.
    public func inners(of partition: Int) -> [UInt64]? { self.tree(of: partition)?.inners }

    /// The 32 leaves under the inner node `inner` (0 to 31). Nil if the partition is not ready or `inner` is out of
    /// range.
    public func leaves(of partition: Int, under inner: Int) -> [UInt64]? {
        guard (0..<MerkleShape.fanOut).contains(inner) else { return nil }
        return self.tree(of: partition)?.leaves(under: inner)
    }

    /// The memory used by all trees, in bytes, excluding the fixed ten bytes per partition. O(Q).
    public var treeBytes: Int { self.trees.reduce(0) { $0 + ($1?.bytes ?? 0) } }

    // MARK: - Helpers

    private mutating func settle() {
        while let change = self.pending.popLast() { self.trees[change.partition]?.add(change.delta, to: change.leaf) }
    }

    private mutating func replace(_ partition: Int, by tree: MerkleTree?) {
        self.settle()
        self.trees[partition] = tree
    }

    private mutating func add(_ delta: UInt64, to leaf: Int, of partition: Int) {
        guard delta != 0 else { return }
        if self.trees[partition] == nil { self.trees[partition] = MerkleTree() }
        self.trees[partition]?.add(delta, to: leaf)
    }

    /// The sum for each of `leaves`. Throws if an object is outside them.
    private func sums(
        of objects: [ScannedObject], in leaves: Range<Int>, of partition: Int
    ) throws(MerkleError) -> [UInt64] {
        var sums = [UInt64](repeating: 0, count: leaves.count)
        for object in objects {
            let leaf = self.shape.leaf(of: object.token)
            guard self.shape.partition(of: object.token) == partition, leaves.contains(leaf) else {
                throw .outsideLeaves(object.token)
            }
            sums[leaf - leaves.lowerBound] &+= self.salt.element(object.token, digest: object.digest)
        }
        return sums
    }
}
