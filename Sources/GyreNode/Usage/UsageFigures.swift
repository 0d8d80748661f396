import GyreBase
import GyreCausality
import GyreMerkle
import GyreRing
import GyreStorage
public import NIOCore

/// The totals of the partitions that a node owns.
public struct NodeUsage: Sendable {
    /// The totals by bucket. The empty name covers all buckets that have no row of their own.
    public var buckets: [ByteBuffer: Usage] = [:]
    /// For each included partition, the sum of the tokens of its keys.
    public var marks: [Int: UInt64] = [:]
    /// The number of owned partitions that are omitted because they have not been counted yet.
    public var uncounted = 0
    /// The number of keys in `buckets` that are pages of restore notes.
    public var restoreNotes = 0
}

/// The key statistics that the shell reports to operators.
extension Node {
    /// The counts are not reported if they still include keys that expired more than this many milliseconds ago.
    private static let lagMost: UInt64 = 2_000

    /// Sums the usage of the owned partitions that `isWanted` selects.
    public mutating func sumUsage(where isWanted: (Int) -> Bool = { _ in true }) -> NodeUsage {
        var found = NodeUsage()
        let isBehind =
            self.usage.table.soonest < self.now.wall.milliseconds - min(self.now.wall.milliseconds, Self.lagMost)
        for partition in 0..<self.options.partitionCount where self.owns(partition) && isWanted(partition) {
            var mark: UInt64 = 0
            let isKnown =
                !isBehind
                && self.visitUsage(of: partition, only: nil) { bucket, usage in
                    found.buckets[bucket, default: Usage()].add(usage)
                    mark &+= usage.mark
                }
            if isKnown { found.restoreNotes += self.usage.table.partitions[partition]?.restoreNotes ?? 0 }
            if isKnown { found.marks[partition] = mark } else { found.uncounted += 1 }
        }
        return found
    }

    /// The largest keys in the owned partitions, in descending order. If a partition's list of largest keys may be
    /// incomplete, `isComplete` is false, and a rescan of that partition may be scheduled.
    public mutating func largestKeys(_ count: Int) -> (keys: [LargeKey], isComplete: Bool) {
        let owned = (0..<self.options.partitionCount).filter { self.owns($0) }
        var keys = self.largeKeys(in: owned, bytesLeast: 0)
        keys.sort { ($1.footprint.bytes, $0.name) < ($0.footprint.bytes, $1.name) }
        keys = Array(keys.prefix(count))
        let least = keys.count < count ? 0 : keys.last?.footprint.bytes ?? .max
        let mayRefill = self.usage.refillBegan == nil && self.now.instant >= self.usage.refillAt
        var isComplete = true
        for partition in owned {
            let usage = self.usage.table.partitions[partition]
            guard usage?.floor ?? .max > least || !self.speaks(for: partition) else { continue }
            isComplete = false
            guard mayRefill, let usage, usage.largest.count < self.usage.table.limits.largest else { continue }
            self.usage.table.want(partition)
            self.usage.refillBegan = self.now.instant
        }
        return (keys, isComplete)
    }

    /// The collections of at least `bytesLeast` bytes of which this node is the first reachable owner.
    public mutating func largeCollections(bytesLeast: Int) -> [LargeKey] {
        let own = (0..<self.options.partitionCount).filter { partition in
            self.usage.table.partitions[partition]?.largest.first.map { $0.footprint.bytes >= bytesLeast } ?? false
                && self.ring.owners(of: PartitionID(index: partition)).first { self.isReachable($0) } == self.me
        }
        return self.largeKeys(in: own, bytesLeast: bytesLeast).filter { $0.footprint.kind != nil }
    }

    /// The large collections in the owned partitions that have been counted.
    public mutating func storedLargeCollections() -> [LargeKey] {
        let partitions = (0..<self.options.partitionCount).filter { partition in
            self.usage.table.partitions[partition]?.hasLargeCollection ?? false && self.owns(partition)
        }
        return self.largeKeys(in: partitions, bytesLeast: 0).filter(\.footprint.isLargeCollection)
    }

    /// Whether the local counts show `name` as a large collection. They can lag behind the other owners.
    mutating func storesLargeCollection(_ name: ObjectName) -> Bool {
        let partition = self.usage.table.shape.partition(of: name.token)
        return self.usage.table.partitions[partition]?.isLargeCollection(name) ?? false
    }

    private mutating func largeKeys(in partitions: [Int], bytesLeast: Int) -> [LargeKey] {
        var keys: [LargeKey] = []
        for key in partitions.flatMap({ self.usage.table.partitions[$0]?.largest ?? [] })
        where key.footprint.bytes >= bytesLeast {
            let end = self.end(key.footprint.end, byRules: key.footprint.endByRules, in: key.name.bucket)
            if end > self.now.wall.milliseconds { keys.append(key) }
        }
        return keys
    }

    /// Calls `body` with the totals of a partition, or only those of the row that contains `bucket`. One bucket may
    /// take several calls. Returns false if this node has no exact counts.
    mutating func visitUsage(of partition: Int, only bucket: ByteBuffer?, _ body: (ByteBuffer, Usage) -> Void) -> Bool {
        guard self.speaks(for: partition), let usage = self.usage.table.partitions[partition], usage.isExact else {
            return false
        }
        var rows = usage.rows[...]
        if let bucket { rows = usage.row(of: bucket).map { usage.rows[$0...$0] } ?? [] }
        for row in rows { body(row.bucket, row.usage) }
        for mixed in usage.mixed.values where bucket == nil || mixed.bucket == bucket {
            let end = self.end(mixed.end, byRules: mixed.endByRules, in: mixed.bucket)
            guard end > self.now.wall.milliseconds else { continue }
            var one = Usage()
            one.count(mixed.token, expires: end != .max, sign: 1)
            body(mixed.bucket, one)
        }
        return true
    }

    /// When a key expires, given the way in which its bucket currently merges siblings.
    private mutating func end(_ end: UInt64, byRules: UInt64, in bucket: ByteBuffer) -> UInt64 {
        end != byRules && self.showsOne(in: bucket) ? byRules : end
    }

    private func owns(_ partition: Int) -> Bool {
        self.ring.owners(of: PartitionID(index: partition)).contains(self.me)
    }

    /// Whether this node's disk would serve a read of the partition.
    private func speaks(for partition: Int) -> Bool {
        self.options.trees.isOn && self.owns(partition)
            && !self.isIncomplete(partition)
    }
}
