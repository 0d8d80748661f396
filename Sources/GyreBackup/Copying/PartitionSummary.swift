import GyreBase
import GyreCausality
import NIOCore

/// The statistics that a backup keeps for a partition after it has written the index.
struct PartitionSummary: Sendable {
    let index: Manifest.Index
    let keys: UInt64
    /// Whether the index needs backup format 8.
    let needsCurrentFormat: Bool
    /// The total size of the records that have a value.
    private(set) var bytes: UInt64 = 0
    /// How many bytes of each data file the partition uses, by file number. They include the index.
    private(set) var usedBytes: [Int: UInt64] = [:]
    private(set) var hasLongLists = false
    private(set) var segments: [SegmentID] = []

    init(of contents: PartitionIndex, at index: Manifest.Index, began: WallTime) {
        self.index = index
        self.keys = contents.keyCount(at: began)
        self.needsCurrentFormat = contents.needsCurrentFormat
        self.usedBytes[index.place.file] = UInt64(index.place.length)
        for (name, object) in contents.objects {
            guard let place = object.place else { continue }
            self.usedBytes[place.file, default: 0] += UInt64(place.length)
            guard object.hasValue else { continue }
            self.bytes += UInt64(place.length)
            if object.kind == .longList { self.hasLongLists = true }
            if name.bucket == SegmentID.bucket, let id = SegmentID(key: name.key) { self.segments.append(id) }
        }
    }
}

extension PartitionIndex {
    /// The number of keys that have a value at `time`.
    func keyCount(at time: WallTime) -> UInt64 {
        UInt64(self.objects.count { $0.object.hasValue(at: time) && $0.name.bucket != SegmentID.bucket })
    }

    /// The buckets that have at least one key with a value in this partition.
    var buckets: Set<ByteBuffer> {
        var buckets: Set<ByteBuffer> = []
        for (name, object) in self.objects where object.hasValue && !buckets.contains(name.bucket) {
            // Copy the name, because a slice would keep the whole index in memory.
            buckets.insert(ByteBuffer(bytes: name.bucket.readableBytesView))
        }
        return buckets
    }
}
