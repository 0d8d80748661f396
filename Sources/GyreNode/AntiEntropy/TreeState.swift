package import GyreBase
import GyreMerkle
import GyreStorage
import NIOCore

/// How the hash trees are kept and how the store is read through.
package struct TreeOptions: Sendable {
    /// Whether there are trees at all, and with them anti-entropy.
    package var isOn = true
    /// Objects of one scan; a scan that ends within its first leaf is repeated with twice as many.
    package var scanCountMax = 1_024
    /// How long one pass of the scrub over the whole store takes.
    package var scrubPeriod = TimeSpan.seconds(24 * 3_600)
    /// Leaves that wait to be built anew; more are left to the scrub.
    package var suspectsMax = 4_096

    /// The defaults.
    package init() {}
}

/// One leaf of one partition.
struct LeafID: Hashable {
    let partition: Int
    let leaf: Int
}

/// The hash trees of a node, and the one scan that builds, corrects or scrubs them at a time. A value inside the node.
struct TreeState {
    /// Why a scan is made.
    enum Purpose: Equatable {
        /// The tree of the partition is being built.
        case build
        /// One leaf is built anew.
        case leaf
        /// The tree is true, but not known where buckets have keys.
        case buckets
        /// Everything is read from time to time.
        case scrub
    }

    /// A scan whose answer is awaited.
    struct Scan {
        let purpose: Purpose
        let partition: Int
        let leaves: Range<Int>
        let began: Instant
    }

    var options: TreeOptions
    var forest: MerkleForest
    /// Where buckets have keys; follows the same changes and scans as the trees.
    var buckets: BucketLeaves
    /// The scan under way.
    var scan: Scan?
    /// No scan begins before this.
    var nextAt = Instant.start
    /// Scans that build trees follow each other without a pause until then: a tick is long for one short scan.
    var burstUntil = Instant.start
    /// No scan of the scrub begins before this.
    var scrubAt = Instant.start
    /// Where the scrub goes on.
    var scrubbed = LeafID(partition: 0, leaf: 0)
    /// Whether the scrub hurries: the disk's index of what is dead or will be lacks entries, which listings put in.
    var lacksEndings = false
    /// Objects of the next scan.
    var countMax: Int
    /// Where the next partition to build is looked for.
    private var buildCursor = 0
    private var suspects: [LeafID] = []
    /// The partitions in which a scan has met damage. They are not scanned again until the node restarts.
    private(set) var damaged: Set<Int> = []

    init(options: TreeOptions, shape: MerkleShape, salt: MerkleSalt) {
        self.options = options
        self.forest = MerkleForest(shape: shape, salt: salt)
        self.buckets = BucketLeaves(shape: shape)
        self.countMax = options.scanCountMax
    }

    /// Whether all trees are built, and all buckets found, except in damaged partitions.
    var isReady: Bool { self.buildCursor >= self.forest.shape.partitionCount }

    /// A copy of the trees without those that may be wrong. It shares their storage until they change.
    var reliableForest: MerkleForest {
        guard self.options.isOn, self.suspects.count < self.options.suspectsMax else {
            return MerkleForest(shape: self.forest.shape, salt: self.forest.salt)
        }
        var forest = self.forest
        for suspect in self.suspects { forest.drop(suspect.partition) }
        for partition in self.damaged.sorted() { forest.drop(partition) }
        return forest
    }

    /// Notes that a leaf must be built anew.
    mutating func suspect(_ leaf: LeafID) {
        guard self.suspects.count < self.options.suspectsMax, !self.suspects.contains(leaf),
            !self.damaged.contains(leaf.partition)
        else { return }
        self.suspects.append(leaf)
    }

    /// Stops scanning a partition. Its tree is neither completed nor corrected.
    mutating func markDamaged(_ partition: Int) {
        self.damaged.insert(partition)
        self.suspects.removeAll { $0.partition == partition }
        // The scrub can no longer complete the expiry index, so it must not record that it has.
        self.lacksEndings = false
    }

    /// What to scan next; nil when nothing is due.
    mutating func nextScan(at now: Instant) -> Scan? {
        guard self.options.isOn, self.scan == nil, now >= self.nextAt else { return nil }
        if let suspect = self.suspects.first, self.forest.isReady(suspect.partition) {
            return Scan(
                purpose: .leaf, partition: suspect.partition, leaves: suspect.leaf..<suspect.leaf + 1, began: now)
        }
        let all = MerkleShape.leavesPerPartition
        while !self.isReady {
            if self.damaged.contains(self.buildCursor) {
                self.buildCursor += 1
                continue
            }
            switch self.forest.state(of: self.buildCursor) {
            case .ready:
                guard let leaf = self.buckets.nextLeaf(of: self.buildCursor) else {
                    self.buildCursor += 1
                    continue
                }
                return Scan(purpose: .buckets, partition: self.buildCursor, leaves: leaf..<all, began: now)
            case .unbuilt:
                self.forest.beginBuild(self.buildCursor)
                self.buckets.beginBuild(self.buildCursor)
                return Scan(purpose: .build, partition: self.buildCursor, leaves: 0..<all, began: now)
            case .building(let leaf):
                return Scan(purpose: .build, partition: self.buildCursor, leaves: leaf..<all, began: now)
            }
        }
        guard now >= self.scrubAt else { return nil }
        if self.damaged.contains(self.scrubbed.partition) {
            self.advanceScrub(by: all - self.scrubbed.leaf, at: now)
            return nil
        }
        return Scan(
            purpose: .scrub, partition: self.scrubbed.partition, leaves: self.scrubbed.leaf..<all, began: now)
    }

    /// Takes in what a scan found, which covers `leaves`; returns how many leaves were wrong.
    mutating func take(
        _ scan: Scan, leaves: Range<Int>, _ objects: [ScannedObject], living: [ObjectName], at now: Instant
    ) -> Int {
        self.buckets.onScanned(scan.partition, leaves: leaves, living: living)
        // The scan takes its place among the writes, so the forest cannot refuse it; what it refuses stays as it was.
        var corrected = 0
        switch scan.purpose {
        case .build:
            try? self.forest.onScanned(scan.partition, leaves: leaves, objects: objects)
        case .leaf:
            self.suspects.removeAll { $0 == LeafID(partition: scan.partition, leaf: leaves.lowerBound) }
            corrected = self.compare(scan.partition, leaves, objects)
        case .buckets:
            corrected = self.compare(scan.partition, leaves, objects)
        case .scrub:
            corrected = self.compare(scan.partition, leaves, objects)
            self.advanceScrub(by: leaves.count, at: now)
        }
        return corrected
    }

    private mutating func compare(_ partition: Int, _ leaves: Range<Int>, _ objects: [ScannedObject]) -> Int {
        var corrected = 0
        var rest = objects[...]
        for leaf in leaves {
            let here = rest.prefix { self.forest.shape.leaf(of: $0.token) == leaf }
            rest = rest.dropFirst(here.count)
            if (try? self.forest.rebuildLeaf(partition, leaf: leaf, objects: Array(here))) == true { corrected += 1 }
        }
        return corrected
    }

    private mutating func advanceScrub(by leaves: Int, at now: Instant) {
        let all = Int64(self.forest.shape.partitionCount * MerkleShape.leavesPerPartition)
        let pause = TimeSpan(nanoseconds: self.options.scrubPeriod.nanoseconds / all * Int64(leaves))
        self.scrubAt = self.lacksEndings ? now : now.advanced(by: pause)
        let next = self.scrubbed.leaf + leaves
        if next < MerkleShape.leavesPerPartition {
            self.scrubbed = LeafID(partition: self.scrubbed.partition, leaf: next)
        } else {
            let partition = (self.scrubbed.partition + 1) % self.forest.shape.partitionCount
            self.scrubbed = LeafID(partition: partition, leaf: 0)
        }
    }
}
