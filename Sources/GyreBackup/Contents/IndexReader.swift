import GyreBase
import NIOCore

/// Where the indexes of a backup are.
enum BackupLayout: Sendable {
    /// Format 7: partitions share their files.
    case shared(Manifest)
    /// Formats 1 to 6: the name of each partition's index.
    case separate([String])

    var partitionCount: Int {
        switch self {
        case .shared(let manifest): manifest.partitionCount
        case .separate(let names): names.count
        }
    }

    var manifest: Manifest? { if case .shared(let manifest) = self { manifest } else { nil } }
}

/// Reads and verifies the indexes of the given partitions in order. It reads ahead, so that one request fetches many
/// indexes.
struct IndexReader {
    private static let readAheadBytes = 8 << 20

    let destination: BackupDestination
    let layout: BackupLayout
    private var partitions: ArraySlice<Int>
    /// The encoded indexes that were read ahead, by partition.
    private var fetched: [Int: ByteBuffer] = [:]

    /// If `partitions` is nil, all partitions are read.
    init(_ destination: BackupDestination, _ layout: BackupLayout, partitions: [Int]? = nil) {
        self.destination = destination
        self.layout = layout
        self.partitions = (partitions ?? Array(0..<layout.partitionCount))[...]
    }

    /// Returns the next partition's index, or nil after the last. A partition that is missing from a checkpoint gets an
    /// empty index.
    mutating func next() throws(BackupError) -> PartitionIndex? {
        guard let partition = self.partitions.first else { return nil }
        defer { self.partitions.removeFirst() }
        switch self.layout {
        case .separate(let names):
            return try self.destination.separateIndex(names[partition])
        case .shared(let manifest):
            guard let entry = manifest.indexes[partition] else {
                return PartitionIndex(partitionCount: manifest.partitionCount, partition: partition)
            }
            if self.fetched[partition] == nil { try self.readAhead(in: manifest) }
            guard let bytes = self.fetched.removeValue(forKey: partition), StableHash.xxh3(bytes) == entry.hash,
                var index = try? PartitionIndex(decoding: bytes), index.partition == partition,
                index.partitionCount == manifest.partitionCount
            else {
                let name = manifest.files[entry.place.file]?.name ?? ""
                throw self.destination.store.damage(of: BackupNames.path(ofDataFile: name))
            }
            index.files = manifest.files
            return index
        }
    }

    private mutating func readAhead(in manifest: Manifest) throws(BackupError) {
        var wanted: [Int] = []
        var places: [RecordPlace] = []
        var bytes = 0
        for partition in self.partitions {
            guard bytes < Self.readAheadBytes else { break }
            guard let place = manifest.indexes[partition]?.place else { continue }
            wanted.append(partition)
            places.append(place)
            bytes += place.length
        }
        for (partition, encoded) in zip(wanted, try self.destination.read(places, in: manifest.files)) {
            self.fetched[partition] = encoded
        }
    }
}
