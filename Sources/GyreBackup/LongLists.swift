import GyreBase
import GyreCausality
import GyreClient
import GyreData
import GyreMerkle
import GyreMessages
import GyreReports
import NIOCore

/// The long lists and the segments in a backup that is being written.
struct LongLists {
    /// The maximum number of segments that a list may drop during the copy before the backup fails.
    private static let consumedSegmentsMax = 100

    private let writer: BackupWriter
    private let now: WallTime
    private var heads: [ObjectName: [SegmentID]] = [:]
    private var segments: Set<SegmentID>
    /// The objects that were fetched again, by partition. Nil means that the object no longer exists.
    private var amendments: [Int: [ObjectName: KeptObject?]] = [:]

    /// Reads the head of each long list in `writer`. A head is the record that refers to the list's segments.
    init(in writer: BackupWriter, at now: WallTime) throws(BackupError) {
        let summaries = writer.summaries
        self.writer = writer
        self.now = now
        self.segments = Set(summaries.values.flatMap(\.segments))
        let partitions = summaries.filter(\.value.hasLongLists).keys.sorted()
        let indexes = IndexReader(writer.destination, .shared(try writer.flush()), partitions: partitions)
        var records = RecordCursor(RecordScan(indexes) { _, object in object.kind == .longList })
        while let entry = try records.next() {
            self.heads[entry.name.detached] = try entry.restorableSiblings().merged(at: now).versions.segments
        }
    }

    /// Warns of each list that refers to segments that the backup lacks, and returns how many such lists there are.
    func warnOfIncompleteLists(_ meter: any BackupMeter) -> Int {
        var incomplete = 0
        for (name, segments) in self.heads.sorted(by: { $0.key < $1.key }) {
            let missing = Set(segments).subtracting(self.segments).count
            guard missing > 0 else { continue }
            incomplete += 1
            meter.warn(
                "the cluster is missing \(countText(missing, "segment")) of \(name.asList), so the list is "
                    + "incomplete in this backup")
        }
        return incomplete
    }

    // MARK: - Without a cut

    /// Fetches the segments that the backup lacks from the live stores. If a segment no longer exists, the head of its
    /// list is fetched again instead. Returns the number of records fetched.
    ///
    /// Without a cut, partitions are copied one after another, so a list may refer to segments that did not exist yet
    /// when their partition was copied.
    mutating func complete(from client: GyreClient) async throws -> UInt64 {
        let shape = try MerkleShape(partitionCount: self.writer.summaries.count)
        for name in self.heads.keys.sorted() {
            var gone: Set<SegmentID> = []
            var lost: Set<SegmentID> = []
            while let id = self.missingSegment(of: name, besides: lost) {
                if try await self.fetch(id.name, from: client, shape) { continue }
                guard gone.count - lost.count < Self.consumedSegmentsMax else {
                    throw BackupError("a long list is being consumed faster than it can be copied; try again later")
                }
                if gone.insert(id).inserted {
                    _ = try await self.fetch(name, from: client, shape)
                } else {
                    lost.insert(id)
                }
            }
        }
        try self.amendIndexes()
        return UInt64(self.amendments.values.reduce(0) { $0 + $1.count })
    }

    private func missingSegment(of name: ObjectName, besides lost: Set<SegmentID>) -> SegmentID? {
        self.heads[name]?.fromBothEnds.first { !self.segments.contains($0) && !lost.contains($0) }
    }

    /// Fetches a head or a segment, and returns whether it exists.
    private mutating func fetch(_ name: ObjectName, from client: GyreClient, _ shape: MerkleShape) async throws -> Bool
    {
        let response = try await RestoreRequests(client).withRetries { try await client.stored(name) }
        var object: KeptObject?
        self.heads[name] = nil
        if case .found(let record) = response {
            let entry = NamedRecord(name: name, record: record)
            let siblings = try entry.restorableSiblings()
            object = KeptObject(entry, siblings)
            object?.place = try self.writer.add([record]).first
            if name.bucket == SegmentID.bucket, let id = SegmentID(key: name.key) {
                self.segments.insert(id)
            } else {
                self.heads[name] = siblings.merged(at: self.now).versions.segments
            }
        }
        self.amendments[shape.partition(of: name.token), default: [:]].updateValue(object, forKey: name)
        return object != nil
    }

    private func amendIndexes() throws(BackupError) {
        let layout = BackupLayout.shared(try self.writer.flush())
        var indexes = IndexReader(self.writer.destination, layout, partitions: self.amendments.keys.sorted())
        while var index = try indexes.next() {
            let changes = self.amendments[index.partition, default: [:]]
            index.objects.removeAll { changes.keys.contains($0.name) }
            for case (let name, let object?) in changes { index.objects.append((name, object)) }
            index.objects.sort { $0.name < $1.name }
            try self.writer.add(index)
        }
    }
}
