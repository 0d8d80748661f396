import GyreBase
import GyreMerkle
import GyreStorage
import NIOCore

/// What the Merkle trees need from their node.
protocol TreeHost: NodeContext, ~Copyable {
    /// Where a scan should continue in order to complete the key counts; nil if they are complete.
    func nextUncountedLeaf(skipping damaged: Set<Int>) -> LeafID?
    /// Reports the objects that a scan has found, and the leaves whose sums were wrong.
    mutating func noteScanned(_ objects: [ListedObject], in partition: Int, leaves: Range<Int>, corrected: LeafSet)
    mutating func beginHeal(_ name: ObjectName)
}

/// The Merkle trees of a node's store (docs/internals/repair.md#merkle-trees).
///
/// The trees follow every change. One scan runs at a time. It builds a missing tree, corrects leaves, or
/// belongs to the scrub, which periodically verifies the whole store.
final class MerkleTrees<Host: TreeHost & ~Copyable> {
    private(set) var forest: MerkleForest
    /// The Merkle leaves in which each bucket has keys. The same changes and scans update this index and the trees.
    private(set) var buckets: BucketLeaves
    private var options: TreeOptions
    private var scan: TreeScan?
    /// The earliest time for the next scan.
    private var nextAt = Instant.start
    /// Until this time, scans that build trees follow each other without waiting for a tick.
    private var burstUntil = Instant.start
    /// The earliest time for the next scan of the scrub.
    private var scrubAt = Instant.start
    /// Where the scrub continues.
    private var scrubbed = LeafID(partition: 0, leaf: 0)
    /// Whether the disk's expiry index is incomplete. The scrub completes it, and runs at full speed until then.
    private var lacksEndings = false
    /// Whether the sorted indexes have the entries of all records. After a salvage, only a whole scrub ensures that.
    private(set) var hasAllIndexEntries = true
    /// Whether this run of the node has finished such a scrub.
    private(set) var hasRestoredIndexEntries = false
    /// When the scrub's position is next stored.
    private var storeScrubAt = Instant.start
    /// The factor by which the next scan exceeds the usual limits.
    private var scanFactor = 1
    /// All partitions before this one are built or damaged.
    private var buildCursor = 0
    /// The leaves whose sums may be wrong, by partition. They are scanned first.
    private var unreliable: [Int: LeafSet] = [:]
    /// The leaves whose sums may differ from the records that the store has, or has had until a loss.
    private var wrong: [Int: LeafSet] = [:]
    private var corruptLeaves = CorruptLeaves()
    /// The partitions in `unreliable` that may have lost records.
    private var surveyed: Set<Int> = []
    /// The partitions in which a scan has met damage. They are not scanned again until the node restarts.
    private var damaged: Set<Int> = []

    init(options: TreeOptions, shape: MerkleShape, salt: MerkleSalt) {
        self.options = options
        self.forest = MerkleForest(shape: shape, salt: salt)
        self.buckets = BucketLeaves(shape: shape)
    }

    // MARK: - Queries

    var shape: MerkleShape { self.forest.shape }

    /// The root hash of a partition; nil while its tree is being built.
    func root(of partition: Int) -> UInt64? { self.forest.root(of: partition) }

    func isDamaged(_ partition: Int) -> Bool { self.damaged.contains(partition) }

    func leaf(of token: Token) -> LeafID {
        LeafID(partition: self.shape.partition(of: token), leaf: self.shape.leaf(of: token))
    }

    /// Whether a leaf waits to be corrected.
    var hasUnreliableLeaves: Bool { !self.unreliable.isEmpty }

    /// Whether leaves that may have lost records wait to be scanned.
    var isSurveying: Bool { !self.surveyed.isEmpty }

    func unreliableLeaves(of partition: Int) -> LeafSet {
        self.isDamaged(partition) ? .all : self.unreliable[partition] ?? LeafSet()
    }

    func checkInvariants() throws(InvariantViolation) {
        try require(self.surveyed.allSatisfy { self.unreliable[$0] != nil }, "a partition is surveyed for no leaf")
        try require(self.damaged.allSatisfy { self.unreliable[$0] == nil }, "a damaged partition waits for a scan")
    }

    // MARK: - Changes

    /// Applies a record's change to the trees. Changes must be applied in the order in which the store made them.
    func apply(_ change: RecordChange, of name: ObjectName) {
        if change.existence != .same { self.buckets.onChange(name, isLive: change.existence == .begun) }
        switch change.before {
        case .absent: self.forest.onChange(name.token, old: nil, new: change.after.rawValue)
        case .record(let old): self.forest.onChange(name.token, old: old.rawValue, new: change.after.rawValue)
        // The record's old digest is unknown and cannot be removed from the tree, so the leaf must be rebuilt.
        case .unreadable: self.noteReplacedCorrupt(name)
        }
    }

    /// Applies a record's removal to the trees. `digest` is nil if the record was unreadable.
    func applyRemoval(of name: ObjectName, digest: RecordDigest?) {
        guard let digest else { return self.noteReplacedCorrupt(name) }
        self.forest.onChange(name.token, old: digest.rawValue, new: nil)
    }

    private func noteReplacedCorrupt(_ name: ObjectName) {
        self.corruptLeaves.noteReplaced(name)
        self.suspect(self.leaf(of: name.token))
    }

    /// Whether a copy with this digest is proven to equal a corrupt record. If not, a later call may succeed.
    ///
    /// If the record's leaf is in a gap, `sumBeforeGap` is the sum that the leaf had before.
    func proves(_ digest: RecordDigest, of name: ObjectName, sumBeforeGap: UInt64?) -> Bool {
        let leaf = self.leaf(of: name.token)
        if self.corruptLeaves.needsScan(name, in: leaf) { self.survey(LeafSet([leaf.leaf]), of: leaf.partition) }
        var deficit: UInt64?
        if let sumBeforeGap, !self.unreliableLeaves(of: leaf.partition).contains(leaf.leaf) {
            deficit = self.forest.tree(of: leaf.partition).map { sumBeforeGap &- $0.leaf(leaf.leaf) }
        }
        return self.corruptLeaves.offer(digest.rawValue, for: name, in: leaf, deficit: deficit, self.forest.salt)
    }

    /// Records that all objects of a partition have been removed.
    func noteEmptied(_ partition: Int) { self.buckets.markEmpty(partition) }

    /// Applies new options. If the scrub period has changed, the current pause of the scrub ends.
    func tune(_ options: TreeOptions, at now: Instant) {
        if options.scrubPeriod != self.options.scrubPeriod { self.scrubAt = min(self.scrubAt, now) }
        self.options = options
    }

    // MARK: - Checkpoints

    /// Loads the last checkpoint. Scans rebuild the trees that are missing or unreadable.
    func recover(_ recovered: RecoveredState, _ host: inout Host) {
        self.lacksEndings = !recovered.hasEndings
        self.hasAllIndexEntries = recovered.hasEndings
        if !self.lacksEndings, let position = recovered.scrub?.peekInteger(as: UInt32.self) {
            let (partition, leaf) = Int(position).quotientAndRemainder(dividingBy: MerkleShape.leavesPerPartition)
            self.scrubbed = LeafID(partition: partition % self.shape.partitionCount, leaf: leaf)
        }
        self.storeScrubAt = host.now.instant.advanced(by: TreeOptions.scrubStoreInterval)
        if !recovered.holdsObjects && !recovered.gaps.hasGaps || recovered.trees.beginsEmpty {
            self.buckets.markEmpty()
            return self.forest.markEmpty()
        }
        for checkpoint in recovered.trees.checkpoints {
            if (try? self.forest.readCheckpoint(checkpoint)) == nil { host.counters.checkpointsRefused += 1 }
        }
        if let document = recovered.bucketLeaves { try? self.buckets.read(document) { self.root(of: $0) } }
    }

    /// Discards all trees, so that scans build them again.
    func discard() {
        self.forest = MerkleForest(shape: self.shape, salt: self.forest.salt)
        self.buckets = BucketLeaves(shape: self.shape)
    }

    // MARK: - Scans

    /// Begins the next scan, if one is due. Called on every tick.
    func onTick(_ host: inout Host) {
        self.burstUntil = host.now.instant.advanced(by: host.options.tickInterval / 2)
        self.continueScan(&host)
    }

    /// A scan for a partition whose key counts are unknown; nil if none is due.
    private func countingScan(_ host: borrowing Host) -> TreeScan? {
        guard self.options.isOn, self.scan == nil, host.now.instant >= self.nextAt,
            let next = host.nextUncountedLeaf(skipping: self.damaged)
        else { return nil }
        let leaves = next.leaf..<MerkleShape.leavesPerPartition
        return TreeScan(purpose: .buckets, partition: next.partition, leaves: leaves, began: host.now.instant)
    }

    /// Begins the next scan, if one is due.
    private func continueScan(_ host: inout Host) {
        // A shutdown waits for an idle disk.
        guard !host.draining, let scan = self.nextScan(at: host.now.instant) ?? self.countingScan(host) else { return }
        self.scan = scan
        let tokens = self.forest.shape.tokens(of: scan.partition, leaves: scan.leaves)
        var range = ObjectRange(first: tokens.lowerBound, last: tokens.upperBound)
        range.countMax = self.options.scanCountMax * self.scanFactor
        range.bytesMax = .max
        range.readBytesMax = self.options.scanBytesMax * self.scanFactor
        range.isOrdered = true
        let tag = host.diskTag(.treeScan)
        host.store(.list(tag, range))
    }

    func onScanned(_ outcome: StorageOutcome, _ host: inout Host) {
        guard let scan = self.scan else { return }
        self.scan = nil
        guard case .listed(let page) = outcome else { return self.markDamaged(scan.partition) }
        let shape = self.forest.shape
        // The leaf of the next object may have begun in this page, so it is left to the next scan.
        let leaves = page.next.map { scan.leaves.lowerBound..<shape.leaf(of: $0.token) } ?? scan.leaves
        guard !leaves.isEmpty else {
            self.scanFactor *= 2
            return self.continueScan(&host)
        }
        self.scanFactor = 1
        var objects: [ScannedObject] = []
        objects.reserveCapacity(page.entries.count)
        var living: [ObjectName] = []
        var corrupt: [Int: [ObjectName]] = [:]
        for entry in page.entries where leaves.contains(shape.leaf(of: entry.name.token)) {
            if let digest = entry.digest {
                objects.append(ScannedObject(token: entry.name.token, digest: digest.rawValue))
            } else {
                objects.append(ScannedObject(token: entry.name.token, digest: CorruptLeaves.placeholder))
                corrupt[shape.leaf(of: entry.name.token), default: []].append(entry.name)
                host.beginHeal(entry.name)
            }
            if entry.isLive { living.append(entry.name) }
        }
        let isSurvey = self.surveyed.contains(scan.partition)
        let kept = self.noteCorrupt(corrupt, in: scan, leaves: leaves, objects)
        let corrected = self.take(scan, leaves: leaves, objects, living: living, keeping: kept, at: host.now.instant)
        if !isSurvey { host.counters.leavesCorrected += UInt64(corrected.count) }
        host.noteScanned(page.entries, in: scan.partition, leaves: leaves, corrected: corrected)
        host.counters.objectsScanned += UInt64(objects.count)
        if scan.purpose == .scrub { self.noteScrubbed(&host) }
        let isAwaited = scan.purpose != .scrub && scan.purpose != .leaf || self.lacksEndings || isSurvey
        if isAwaited, host.now.instant < self.burstUntil {
            return self.continueScan(&host)
        }
        // Scans block the disk's writer thread, so they may use at most half of the time.
        self.nextAt = host.now.instant.advanced(by: host.now.instant.since(scan.began))
    }

    /// Records the corrupt records of the scanned leaves. Returns the leaves whose sums still include them.
    private func noteCorrupt(
        _ corrupt: [Int: [ObjectName]], in scan: TreeScan, leaves: Range<Int>, _ objects: [ScannedObject]
    ) -> LeafSet {
        var kept = LeafSet()
        guard !corrupt.isEmpty || !self.corruptLeaves.isEmpty else { return kept }
        let tree = scan.purpose == .build ? nil : self.forest.tree(of: scan.partition)
        for leaf in leaves {
            let names = corrupt[leaf] ?? []
            var lostSum: UInt64?
            if let tree, !names.isEmpty, self.wrong[scan.partition]?.contains(leaf) != true {
                lostSum = objects.filter {
                    $0.digest != CorruptLeaves.placeholder && self.shape.leaf(of: $0.token) == leaf
                }
                .reduce(tree.leaf(leaf)) { $0 &- self.forest.salt.element($1.token, digest: $1.digest) }
            }
            if lostSum == CorruptLeaves.placeholderSum(of: names, self.forest.salt) { lostSum = nil }
            if lostSum ?? 0 != 0 { kept.insert(leaf) }
            self.corruptLeaves.note(names, in: LeafID(partition: scan.partition, leaf: leaf), sum: lostSum)
        }
        return kept
    }

    /// Stores the progress of the scrub. The expiry index is complete once one incarnation has scanned every object.
    private func noteScrubbed(_ host: inout Host) {
        if self.lacksEndings, self.scrubbed == LeafID(partition: 0, leaf: 0) {
            self.lacksEndings = false
            self.hasAllIndexEntries = true
            self.hasRestoredIndexEntries = true
            host.store(ByteBuffer(), as: .endings)
        }
        guard !self.lacksEndings, host.now.instant >= self.storeScrubAt else { return }
        self.storeScrubAt = host.now.instant.advanced(by: TreeOptions.scrubStoreInterval)
        let position = self.scrubbed.partition * MerkleShape.leavesPerPartition + self.scrubbed.leaf
        host.store(ByteBuffer(integer: UInt32(position)), as: .scrub)
    }

    /// Whether all trees and the index of buckets are built, except in damaged partitions.
    var isReady: Bool { self.buildCursor >= self.forest.shape.partitionCount }

    /// A copy of the trees without those that may be wrong. It shares their storage until they change.
    var reliableForest: MerkleForest { self.forest(without: self.damaged.union(self.unreliable.keys)) }

    /// The trees for a checkpoint. Those of damaged partitions are included, because after the salvage their sums prove
    /// which copies are complete.
    var storedForest: MerkleForest { self.forest(without: Set(self.wrong.keys)) }

    private func forest(without partitions: Set<Int>) -> MerkleForest {
        guard self.options.isOn else { return MerkleForest(shape: self.forest.shape, salt: self.forest.salt) }
        var forest = self.forest
        for partition in partitions { forest.drop(partition) }
        return forest
    }

    /// Queues a leaf to be rebuilt.
    func suspect(_ leaf: LeafID) {
        guard self.options.isOn else { return }
        self.wrong[leaf.partition, default: LeafSet()].insert(leaf.leaf)
        guard !self.damaged.contains(leaf.partition) else { return }
        self.unreliable[leaf.partition, default: LeafSet()].insert(leaf.leaf)
    }

    /// Queues leaves that may have lost records. They are scanned at full speed.
    func survey(_ leaves: LeafSet, of partition: Int) {
        guard self.options.isOn, !self.damaged.contains(partition) else { return }
        self.unreliable[partition, default: LeafSet()].formUnion(leaves)
        self.surveyed.insert(partition)
    }

    /// Queues leaves whose sums still include the records that a salvage has removed.
    func survey(salvaged leaves: LeafSet, of partition: Int) {
        if self.options.isOn { self.wrong[partition, default: LeafSet()].formUnion(leaves) }
        self.survey(leaves, of: partition)
    }

    /// Stops scanning a partition. Its tree is neither completed nor corrected.
    private func markDamaged(_ partition: Int) {
        self.damaged.insert(partition)
        self.unreliable[partition] = nil
        self.surveyed.remove(partition)
        // The scrub skips this partition, so it must not mark the expiry index as complete at the end of its pass.
        self.lacksEndings = false
    }

    /// Returns the next scan, or nil if none is due.
    private func nextScan(at now: Instant) -> TreeScan? {
        guard self.options.isOn, self.scan == nil, now >= self.nextAt else { return nil }
        if let partition = self.surveyed.min() ?? self.unreliable.keys.min(),
            let leaves = self.unreliable[partition]?.runs.first
        {
            return self.buildingScan(of: partition, at: now)
                ?? TreeScan(purpose: .leaf, partition: partition, leaves: leaves, began: now)
        }
        let all = MerkleShape.leavesPerPartition
        while !self.isReady {
            if self.damaged.contains(self.buildCursor) {
                self.buildCursor += 1
                continue
            }
            if let scan = self.buildingScan(of: self.buildCursor, at: now) { return scan }
            if let leaf = self.buckets.nextLeaf(of: self.buildCursor) {
                return TreeScan(purpose: .buckets, partition: self.buildCursor, leaves: leaf..<all, began: now)
            }
            self.buildCursor += 1
        }
        guard now >= self.scrubAt else { return nil }
        if self.damaged.contains(self.scrubbed.partition) {
            self.advanceScrub(by: all - self.scrubbed.leaf, at: now)
            return nil
        }
        return TreeScan(
            purpose: .scrub, partition: self.scrubbed.partition, leaves: self.scrubbed.leaf..<all, began: now)
    }

    /// The next scan that builds the tree of a partition; nil if the tree is complete.
    private func buildingScan(of partition: Int, at now: Instant) -> TreeScan? {
        let all = MerkleShape.leavesPerPartition
        switch self.forest.state(of: partition) {
        case .ready: return nil
        case .unbuilt:
            self.forest.beginBuild(partition)
            self.buckets.beginBuild(partition)
            return TreeScan(purpose: .build, partition: partition, leaves: 0..<all, began: now)
        case .building(let leaf): return TreeScan(purpose: .build, partition: partition, leaves: leaf..<all, began: now)
        }
    }

    /// Applies the result of a scan that covers `leaves`. Returns the leaves that were wrong.
    private func take(
        _ scan: TreeScan, leaves: Range<Int>, _ objects: [ScannedObject], living: [ObjectName], keeping kept: LeafSet,
        at now: Instant
    ) -> LeafSet {
        self.buckets.onScanned(scan.partition, leaves: leaves, living: living)
        if var rest = self.unreliable.removeValue(forKey: scan.partition) {
            for leaf in leaves { rest.remove(leaf) }
            if rest.isEmpty { self.surveyed.remove(scan.partition) } else { self.unreliable[scan.partition] = rest }
        }
        if var rest = self.wrong.removeValue(forKey: scan.partition) {
            for leaf in leaves { rest.remove(leaf) }
            if !rest.isEmpty { self.wrong[scan.partition] = rest }
        }
        // The scan ran in order with the writes, so the forest should not reject it. If it does, the tree is unchanged.
        guard scan.purpose != .build else {
            try? self.forest.onScanned(scan.partition, leaves: leaves, objects: objects)
            return LeafSet()
        }
        if scan.purpose == .scrub { self.advanceScrub(by: leaves.count, at: now) }
        return self.compare(scan.partition, leaves, objects, keeping: kept)
    }

    private func compare(_ partition: Int, _ leaves: Range<Int>, _ objects: [ScannedObject], keeping kept: LeafSet)
        -> LeafSet
    {
        var corrected = LeafSet()
        var rest = objects[...]
        for leaf in leaves {
            let here = rest.prefix { self.forest.shape.leaf(of: $0.token) == leaf }
            rest = rest.dropFirst(here.count)
            if !kept.contains(leaf), (try? self.forest.rebuildLeaf(partition, leaf: leaf, objects: Array(here))) == true
            {
                corrected.insert(leaf)
            }
        }
        return corrected
    }

    private func advanceScrub(by leaves: Int, at now: Instant) {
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
