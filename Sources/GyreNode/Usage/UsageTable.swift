import GyreBase
import GyreMerkle
import GyreStorage

/// The number of keys and bytes of each bucket in each partition (docs/internals/storage.md#counting-keys). The table
/// receives changes and scans in the same order as the Merkle trees.
///
/// An expiring key is counted until a scan of the expiry index has passed it, and `place` is the position of that scan.
/// Invariant: a record with one version counts as a key if and only if it is at or after `place`, or is not in the
/// index. No counted record with one version expires before `soonest`.
struct UsageTable: Sendable {
    /// The partial counts of a partition whose scan has reached `nextLeaf`.
    struct Recount: Sendable {
        var usage = PartitionUsage()
        var nextLeaf = 0
    }

    let shape: MerkleShape
    let limits: PartitionUsage.Limits
    /// The counts of each partition, or nil if they are unknown.
    var partitions: [PartitionUsage?]
    /// For each partition, the counts that will replace those in `partitions` when its scan completes.
    private var recounts: [Recount?]
    /// The partitions that wait for a scan. The last one is scanned next.
    private(set) var wanted: [Int]
    var place = EndingPlace(.firstExpiry)
    var soonest = UInt64.max

    /// Creates a table in which every partition still needs a scan.
    init(shape: MerkleShape) {
        self.shape = shape
        self.limits = PartitionUsage.Limits(partitionCount: shape.partitionCount)
        self.partitions = Array(repeating: nil, count: shape.partitionCount)
        self.recounts = Array(repeating: nil, count: shape.partitionCount)
        self.wanted = (0..<shape.partitionCount).reversed()
    }

    /// The number of pages of `RestoreNote`s in the partitions that have been counted.
    var restoreNotes: UInt64 { UInt64(clamping: self.partitions.reduce(0) { $0 + ($1?.restoreNotes ?? 0) }) }

    /// The largest number of keys in a partition that has been counted.
    var fullestPartitionKeys: Int { self.partitions.map { $0?.rows.reduce(0) { $0 + $1.usage.keys } ?? 0 }.max() ?? 0 }

    // MARK: - Whole partitions

    /// Sets the counts of a partition, and cancels its scan.
    mutating func set(_ partition: Int, to usage: PartitionUsage = PartitionUsage()) {
        (self.partitions[partition], self.recounts[partition]) = (usage, nil)
        if let index = self.wanted.lastIndex(of: partition) { self.wanted.remove(at: index) }
    }

    /// Discards the counts of a partition after an unknown change, and schedules a scan.
    mutating func forget(_ partition: Int) {
        (self.partitions[partition], self.recounts[partition]) = (nil, nil)
        self.want(partition)
    }

    /// Schedules a scan of a partition. Its current counts remain in use until then.
    mutating func want(_ partition: Int) {
        if !self.wanted.contains(partition) { self.wanted.insert(partition, at: 0) }
    }

    /// The leaf at which the scan of a partition continues.
    func nextLeaf(of partition: Int) -> Int { self.recounts[partition]?.nextLeaf ?? 0 }

    // MARK: - Changes and scans

    /// Applies a change of a record to the counts. This runs for every put.
    mutating func onChange(_ change: RecordChange, of name: ObjectName) {
        let (old, new) = change.footprints
        let partition = self.shape.partition(of: name.token)
        var digest: UInt64 = 0
        switch change.before {
        case .unreadable: return self.forget(partition)
        case .record(let before): digest = before.rawValue
        case .absent: break
        }
        guard old != new || new.hasMixedEnds else { return }
        let (wasOver, isOver, limits) = (self.isOver(name, old), self.admit(name, new), self.limits)
        self.change(at: name.token) { usage in
            if old.bytes >= Footprint.largeBytes { usage.unrank(name) }
            // Add before removing, so that a bucket with a single key keeps its row.
            if new.isLive { usage.add(name, new, change.after.rawValue, isOver: isOver, limits) }
            if old.isLive { usage.remove(name, old, digest, isOver: wasOver) }
        }
        guard old.hasMixedEnds, self.partitions[partition]?.hasOverflowed ?? false else { return }
        if self.partitions[partition]?.mixed.count ?? 0 <= limits.mixed / 2 { self.want(partition) }
    }

    /// Counts the objects that a scan of `leaves` has found. Any scan that starts or continues a partition is used, so
    /// the periodic scan of the whole store (the scrub) also corrects the counts.
    mutating func onScanned(_ partition: Int, leaves: Range<Int>, _ objects: [ListedObject]) {
        guard leaves.lowerBound == 0 || leaves.lowerBound == self.recounts[partition]?.nextLeaf else { return }
        var usage =
            self.recounts[partition].take().flatMap { leaves.lowerBound == 0 ? nil : $0.usage } ?? PartitionUsage()
        for object in objects where leaves.contains(self.shape.leaf(of: object.name.token)) {
            guard let digest = object.digest else {
                usage.hasUnreadable = true
                continue
            }
            guard object.footprint.isLive else { continue }
            let isOver = self.admit(object.name, object.footprint)
            usage.add(object.name, object.footprint, digest.rawValue, isOver: isOver, self.limits)
        }
        guard leaves.upperBound < MerkleShape.leavesPerPartition else { return self.set(partition, to: usage) }
        self.recounts[partition] = Recount(usage: usage, nextLeaf: leaves.upperBound)
    }

    @inline(__always)
    private mutating func change(at token: Token, _ body: (inout PartitionUsage) -> Void) {
        let partition = self.shape.partition(of: token)
        self.partitions[partition]?.apply(body)
        guard self.shape.leaf(of: token) < self.recounts[partition]?.nextLeaf ?? 0 else { return }
        self.recounts[partition]?.usage.apply(body)
    }

    // MARK: - Expiry

    private func isOver(_ name: ObjectName, _ footprint: Footprint) -> Bool {
        footprint.end != .max && !footprint.hasMixedEnds
            && !self.place.isReached(by: name, Ending(rawValue: footprint.end))
    }

    /// Returns whether the scan of the expiry index has already passed a new record. If not, ensures that a scan runs
    /// when the record expires.
    private mutating func admit(_ name: ObjectName, _ footprint: Footprint) -> Bool {
        guard !self.isOver(name, footprint) else { return true }
        if !footprint.hasMixedEnds { self.soonest = min(self.soonest, footprint.end) }
        return false
    }

    /// Returns the range of the expiry index to scan for keys that have expired by `now`, or nil if there are none.
    /// Only one scan may run at a time.
    mutating func nextLook(at now: WallTime, countMax: Int) -> EndingRange? {
        if self.place.ending.rawValue > now.milliseconds + Self.setBackMost {
            // The clock was set back, so expired keys are live again. The index cannot find all of them, so recount.
            self = UsageTable(shape: self.shape)
        }
        guard self.soonest <= now.milliseconds else { return nil }
        // Skip ahead, or the scan would step through every entry that was deleted from the index before `soonest`.
        if self.place.ending.rawValue < self.soonest { self.place = EndingPlace(Ending(rawValue: self.soonest)) }
        return .passed(from: self.place, before: now, countMax: countMax)
    }

    /// How many milliseconds the clock may be set back before the counts are discarded.
    private static let setBackMost: UInt64 = 1_000

    /// Applies the result of a scan for the keys that had expired by `moment`.
    mutating func onLooked(_ page: ObjectPage, at moment: WallTime) {
        for entry in page.entries {
            self.change(at: entry.name.token) { $0.expire(entry.name, entry.digest?.rawValue ?? 0) }
        }
        let end = EndingPlace(Ending(rawValue: moment.milliseconds + 1))
        self.place = page.isComplete ? end : page.nextEnding ?? end
        self.soonest = page.nextEnding?.ending.rawValue ?? .max
    }
}

extension PartitionUsage {
    /// Lets `body` modify the value in place, even inside an optional.
    @inline(__always)
    fileprivate mutating func apply(_ body: (inout PartitionUsage) -> Void) { body(&self) }
}
