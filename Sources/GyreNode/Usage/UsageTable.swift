import GyreBase
import GyreMerkle
import GyreStorage

/// Keys and bytes of each bucket in each partition (docs/internals/storage.md#counting-keys). It follows changes and
/// scans in the same order as the hash trees do. Pure value with one owner.
///
/// A key that expires is counted until a look at the index of endings has passed it. Invariant: a record of one version counts as a key
/// exactly if it lies at `place` or behind it in that index, or not in it at all; none of those ends before `soonest`.
struct UsageTable: Sendable {
    /// A partition that a scan has come through as far as `nextLeaf`.
    struct Recount: Sendable {
        var usage = PartitionUsage()
        var nextLeaf = 0
    }

    let shape: MerkleShape
    let limits: PartitionUsage.Limits
    /// By partition; nil where it is not known.
    var partitions: [PartitionUsage?]
    /// By partition: what takes the place of that, once the scan is through.
    private var recounts: [Recount?]
    /// The partitions that wait for a scan, the next one last.
    private(set) var wanted: [Int]
    var place = EndingPlace(.firstExpiry)
    var soonest = UInt64.max

    /// Nothing is known.
    init(shape: MerkleShape) {
        self.shape = shape
        self.limits = PartitionUsage.Limits(partitionCount: shape.partitionCount)
        self.partitions = Array(repeating: nil, count: shape.partitionCount)
        self.recounts = Array(repeating: nil, count: shape.partitionCount)
        self.wanted = (0..<shape.partitionCount).reversed()
    }

    // MARK: - Whole partitions

    /// The partition has just what `usage` says.
    mutating func set(_ partition: Int, to usage: PartitionUsage = PartitionUsage()) {
        (self.partitions[partition], self.recounts[partition]) = (usage, nil)
        if let index = self.wanted.lastIndex(of: partition) { self.wanted.remove(at: index) }
    }

    /// Something has changed in the partition, and nobody knows what.
    mutating func forget(_ partition: Int) {
        (self.partitions[partition], self.recounts[partition]) = (nil, nil)
        self.want(partition)
    }

    /// The partition is to be scanned, and what is known holds until then.
    mutating func want(_ partition: Int) {
        if !self.wanted.contains(partition) { self.wanted.insert(partition, at: 0) }
    }

    /// Where the scan of a partition goes on.
    func nextLeaf(of partition: Int) -> Int { self.recounts[partition]?.nextLeaf ?? 0 }

    // MARK: - Changes and scans

    /// A write has changed a record. On the path of every put.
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
            // In this order the only key of a bucket keeps its row.
            if new.isLive { usage.add(name, new, change.after.rawValue, isOver: isOver, limits) }
            if old.isLive { usage.remove(name, old, digest, isOver: wasOver) }
        }
        guard old.hasMixedEnds, self.partitions[partition]?.hasOverflowed ?? false else { return }
        if self.partitions[partition]?.mixed.count ?? 0 <= limits.mixed / 2 { self.want(partition) }
    }

    /// A scan of `leaves` has found these objects. Any scan counts that begins a partition or goes on with it, so the scrub counts anew.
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

    /// Whether a record that comes is over already; if not, a look has to come by at its end.
    private mutating func admit(_ name: ObjectName, _ footprint: Footprint) -> Bool {
        guard !self.isOver(name, footprint) else { return true }
        if !footprint.hasMixedEnds { self.soonest = min(self.soonest, footprint.end) }
        return false
    }

    /// What to ask the index so that no key counts that has expired by `now`; nil if none does. One look at a time.
    mutating func nextLook(at now: WallTime, countMax: Int) -> EndingRange? {
        if self.place.ending.rawValue > now.milliseconds + Self.setBackMost {
            // Keys that had expired are back, and the index does not lead back to them all.
            self = UsageTable(shape: self.shape)
        }
        guard self.soonest <= now.milliseconds else { return nil }
        // What was removed from the index before that would be passed entry by entry.
        if self.place.ending.rawValue < self.soonest { self.place = EndingPlace(Ending(rawValue: self.soonest)) }
        return .passed(from: self.place, before: now, countMax: countMax)
    }

    /// By so many milliseconds the counts may be ahead of a clock that was set back.
    private static let setBackMost: UInt64 = 1_000

    /// The index has answered the look at what expired by `moment`.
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
    /// Lets `body` change it where it lies, also within an optional.
    @inline(__always)
    fileprivate mutating func apply(_ body: (inout PartitionUsage) -> Void) { body(&self) }
}
