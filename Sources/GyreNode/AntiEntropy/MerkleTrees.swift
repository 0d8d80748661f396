import GyreBase
import GyreMembership
import GyreMerkle
import GyreStorage
import NIOCore

/// The hash trees: following every change, building what a crash took, reading everything through now and then
/// (docs/internals/repair.md#merkle-trees).
extension Node {
    /// A write changed the record of an object here. Told in the order in which the store changed.
    mutating func noteChange(_ change: RecordChange?, of name: ObjectName) {
        guard let change else { return }
        if self.notices.reportsStored, change.effect != .ballotOnly { self.reportStored(change, of: name) }
        guard self.trees.options.isOn else { return }
        // A node on its way out must look once more at a partition that it has seen empty.
        if self.membership.me.state == .leaving { self.ringChange.cleanCount = 0 }
        if !self.ringChange.handovers.isEmpty { self.ringChange.spoilHandover(of: self.leaf(of: name.token).partition) }
        if change.life != .same { self.trees.buckets.onChange(name, lives: change.life == .begun) }
        self.usage.table.onChange(change, of: name)
        switch change.before {
        case .absent: self.trees.forest.onChange(name.token, old: nil, new: change.after.rawValue)
        case .record(let old):
            self.trees.forest.onChange(name.token, old: old.rawValue, new: change.after.rawValue)
        case .unreadable:
            // Nobody knows any more what the tree counts for it.
            self.trees.suspect(self.leaf(of: name.token))
        }
    }

    /// How many partitions have a whole hash tree, of Q; the disk is still being read for the others.
    package var treesBuilt: Int {
        (0..<self.options.partitionCount).count { self.trees.forest.isReady($0) }
    }

    /// The leaf that a token lies in.
    func leaf(of token: Token) -> LeafID {
        let shape = self.trees.forest.shape
        return LeafID(partition: shape.partition(of: token), leaf: shape.leaf(of: token))
    }

    /// What the disk kept over a clean stop, or what a new one holds.
    mutating func recoverTrees(_ recovered: RecoveredState) {
        self.trees.lacksEndings = !recovered.hasEndings
        if !recovered.holdsObjects {
            self.trees.buckets.markEmpty()
            for partition in 0..<self.options.partitionCount { self.usage.table.set(partition) }
            return self.trees.forest.markEmpty()
        }
        for checkpoint in recovered.trees {
            // One that cannot be read is built anew.
            if (try? self.trees.forest.readCheckpoint(checkpoint)) == nil { self.counters.checkpointsRefused += 1 }
        }
        let forest = self.trees.forest
        // What they do not say is found by scans.
        if let document = recovered.bucketLeaves { try? self.trees.buckets.read(document) { forest.root(of: $0) } }
        if let document = recovered.usage { try? self.usage.table.read(document) { forest.root(of: $0) } }
    }

    /// Writes the trees down for the next life; only right when nothing is written afterwards.
    mutating func checkpointTrees() {
        guard self.trees.options.isOn else { return }
        var checkpoints: [ByteBuffer] = []
        for partition in 0..<self.trees.forest.shape.partitionCount {
            if let checkpoint = self.trees.forest.checkpoint(of: partition) { checkpoints.append(checkpoint) }
        }
        let tag = self.diskTag(.note)
        self.store(.checkpoint(tag, trees: checkpoints))
        self.checkpointUsage()
        let forest = self.trees.forest
        if let document = self.trees.buckets.document(root: { forest.root(of: $0) }) {
            let tag = self.diskTag(.note)
            self.store(.keep(tag, document: .bucketLeaves, document))
        }
    }

    /// Begins the next scan, if one is due.
    mutating func continueScan() {
        guard let scan = self.trees.nextScan(at: self.now.instant) ?? self.usageScan() else { return }
        self.trees.scan = scan
        let tokens = self.trees.forest.shape.tokens(of: scan.partition, leaves: scan.leaves)
        var range = ObjectRange(first: tokens.lowerBound, last: tokens.upperBound)
        range.countMax = self.trees.countMax
        range.bytesMax = .max
        range.isOrdered = true
        let tag = self.diskTag(.trees(.scan))
        self.store(.list(tag, range))
    }

    /// The disk has answered.
    mutating func onTreeWork(_ work: TreeWork, _ outcome: StorageOutcome) {
        switch work {
        case .scan: self.onScanned(outcome)
        case .expired: self.onExpiredCounted(outcome)
        }
    }

    private mutating func onScanned(_ outcome: StorageOutcome) {
        guard let scan = self.trees.scan else { return }
        self.trees.scan = nil
        guard case .listed(let page) = outcome else {
            self.disk.isDamaged = true
            return self.trees.markDamaged(scan.partition)
        }
        let shape = self.trees.forest.shape
        var leaves = scan.leaves
        if !page.isComplete, let last = page.entries.last {
            // The last leaf may go on behind the page, so it belongs to the next scan.
            leaves = leaves.lowerBound..<shape.leaf(of: last.name.token)
        }
        guard !leaves.isEmpty else {
            self.trees.countMax *= 2
            return self.continueScan()
        }
        self.trees.countMax = self.trees.options.scanCountMax
        var objects: [ScannedObject] = []
        objects.reserveCapacity(page.entries.count)
        var living: [ObjectName] = []
        for entry in page.entries where leaves.contains(shape.leaf(of: entry.name.token)) {
            if let digest = entry.digest {
                objects.append(ScannedObject(token: entry.name.token, digest: digest.rawValue))
            } else {
                self.beginHeal(entry.name)
            }
            if entry.lives { living.append(entry.name) }
        }
        let corrected = self.trees.take(scan, leaves: leaves, objects, living: living, at: self.now.instant)
        self.counters.leavesCorrected += UInt64(corrected)
        if corrected > 0 { self.usage.table.forget(scan.partition) }
        self.usage.table.onScanned(scan.partition, leaves: leaves, page.entries)
        self.counters.objectsScanned += UInt64(objects.count)
        let isScrubbed = scan.purpose == .scrub && self.trees.scrubbed == LeafID(partition: 0, leaf: 0)
        if isScrubbed, self.trees.lacksEndings { self.noteEndings() }
        let isAwaited = scan.purpose != .scrub && scan.purpose != .leaf || self.trees.lacksEndings
        if isAwaited, self.now.instant < self.trees.burstUntil {
            return self.continueScan()
        }
        // Scans hold the writer up, so they may take half of the time at most.
        self.trees.nextAt = self.now.instant.advanced(by: self.now.instant.since(scan.began))
    }

    /// Every object was listed in this life, so the disk's index is complete.
    private mutating func noteEndings() {
        self.trees.lacksEndings = false
        let tag = self.diskTag(.note)
        self.store(.keep(tag, document: .endings, ByteBuffer()))
    }
}
