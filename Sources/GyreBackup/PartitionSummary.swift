import GyreBase
import GyreCausality
import NIOCore

/// The statistics that a backup keeps for a partition after it has written the index.
struct PartitionSummary: Sendable {
    let index: Manifest.Index
    private(set) var keys: UInt64 = 0
    /// The total size of the records that have a value.
    private(set) var bytes: UInt64 = 0
    /// How many bytes of each data file the partition uses, by file number. They include the index.
    private(set) var usedBytes: [Int: UInt64] = [:]
    private(set) var hasLongLists = false
    private(set) var segments: [SegmentID] = []

    init(of contents: PartitionIndex, at index: Manifest.Index) {
        self.index = index
        self.usedBytes[index.place.file] = UInt64(index.place.length)
        for (name, object) in contents.objects {
            guard let place = object.place else { continue }
            self.usedBytes[place.file, default: 0] += UInt64(place.length)
            guard object.hasValue else { continue }
            self.bytes += UInt64(place.length)
            if object.kind == .longList { self.hasLongLists = true }
            if name.bucket == SegmentID.bucket {
                if let id = SegmentID(key: name.key) { self.segments.append(id) }
            } else {
                self.keys += 1
            }
        }
    }
}

extension PartitionIndex {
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
