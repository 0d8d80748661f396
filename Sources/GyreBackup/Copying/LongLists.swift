import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMerkle
import GyreMessages
import GyreReports
import NIOCore

/// The long lists and the segments in a backup that is being written.
struct LongLists {
    private var heads: [ObjectName: [SegmentID]] = [:]
    private let segments: Set<SegmentID>

    /// Reads the head of each long list in `writer`. A head is the record that refers to the list's segments.
    init(in writer: BackupWriter, at now: WallTime) throws(BackupError) {
        let summaries = writer.summaries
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
}
