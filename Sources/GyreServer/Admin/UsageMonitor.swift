import CoreMetrics
import GyreAdmin
import GyreBase
import GyreCausality
import GyreLevelDB
import GyreMessages
import GyreNode
import GyreRedis
import GyreStorage
import NIOCore

/// Monitors the space that keys use, and finds the largest keys. Confined to the shell's loop.
final class UsageMonitor {
    private unowned let shell: NodeShell
    private var gauges = BucketGauges()
    /// Nil if the node has no on-disk store.
    var sizes: CollectionSizes?
    /// The keys of the collections on this node that are near their size limit.
    private var nearLimit: Set<ObjectName> = []

    init(_ shell: NodeShell) { self.shell = shell }

    /// Updates the bucket gauges, and watches the collections that may be near their limit. Call this once a second.
    func sample() {
        if self.shell.now.instant >= self.gauges.dueAt {
            let began = self.shell.now.instant
            self.gauges.set(self.shell.withNode { $0.sumUsage() })
            self.shell.readClock()
            // Summing can take milliseconds, so wait 500 times as long as it took, but at most 15 seconds.
            self.gauges.dueAt = began.advanced(by: min(.seconds(15), self.shell.now.instant.since(began) * 500))
        }
        let least = Collection.bytesMax / 100 * LargestKeysQuestion.nearLimitPercent
        let large = self.shell.withNode { node in
            node.largeCollections(bytesLeast: least / CollectionSizes.factorMost).filter { key in
                // Skip a collection that can still switch to the higher limit of large collections.
                key.footprint.isLargeCollection || key.footprint.kind == .list
                    || !node.collectionLimits(in: key.name.bucket).allowsLarge
            }
        }
        let wanted = Dictionary(large.map { ($0.name, Int($0.footprint.bytes)) }) { first, _ in first }
        self.nearLimit = self.sizes?.watch(wanted, bytesLeast: least) ?? []
        self.gauges.nearLimit.record(self.nearLimit.count)
    }

    var status: NodeStatus.Collections {
        var status = NodeStatus.Collections()
        status.nearLimit = self.nearLimit.count
        status.states = Set(self.shell.withNode { $0.largeCollectionStates() }.filter { $0.value > 0 }.keys)
        return status
    }

    /// Reports usage once all acknowledged writes are counted and expired keys are excluded.
    func count(_ question: UsageQuestion, _ call: QuestionCall<UsageQuestion>) {
        self.shell.calls.ask(.admin(.keyCounts(Database.buckets[0])), timeout: call.timeout) { _ in
            let wanted = question.partitions.map { Set($0) }
            let found = self.shell.withNode { node in node.sumUsage { wanted?.contains($0) ?? true } }
            let buckets = found.largest(UsageQuestion.bucketsMax).map { name, usage in
                UsageQuestion.Bucket(
                    name: Array(name.readableBytesView), keys: usage.keys, expiring: usage.expiring, bytes: usage.bytes)
            }
            call.finish(.success(UsageQuestion.Answer(buckets: buckets, marks: found.marks)))
        }
    }

    func largestKeys(_ question: LargestKeysQuestion) -> LargestKeysQuestion.Answer {
        let count = max(1, min(question.count, LargestKeysQuestion.countMax))
        let found = self.shell.withNode { node -> (keys: [LargeKey], isComplete: Bool) in
            guard question.onlyLargeCollections == true else { return node.largestKeys(count) }
            var buckets: Set<ByteBuffer> = []
            let examples = node.storedLargeCollections().filter { buckets.insert($0.name.bucket).inserted }
            return (Array(examples.prefix(count)), false)
        }
        let keys = found.keys.map { key in
            var shown = LargestKeysQuestion.Key(
                bucket: Array(key.name.bucket.readableBytesView), key: Array(key.name.key.readableBytesView),
                type: "\(key.footprint.kind?.typeName ?? "string")", bytes: UInt64(key.footprint.bytes),
                isNearLimit: self.nearLimit.contains(key.name))
            shown.isLargeCollection = key.footprint.isLargeCollection
            return shown
        }
        return LargestKeysQuestion.Answer(
            keys: keys, isComplete: found.isComplete, hasSegments: self.shell.mayHaveKeys(in: SegmentID.bucket))
    }
}

extension NodeUsage {
    /// The `count` buckets with the most bytes. Any remaining usage is summed under the empty name.
    func largest(_ count: Int) -> [(name: ByteBuffer, usage: Usage)] {
        let named = self.buckets.filter { $0.key.readableBytes > 0 }.sorted {
            $0.value.bytes != $1.value.bytes
                ? $0.value.bytes > $1.value.bytes
                : $0.key.readableBytesView.lexicographicallyPrecedes($1.key.readableBytesView)
        }
        var rest = self.buckets[ByteBuffer()] ?? Usage()
        for (_, usage) in named.dropFirst(count) { rest.add(usage) }
        let shown = named.prefix(count).map { (name: $0.key, usage: $0.value) }
        return rest.bytes > 0 ? shown + [(ByteBuffer(), rest)] : shown
    }
}
