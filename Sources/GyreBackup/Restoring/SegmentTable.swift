import GyreBase
import GyreCausality
import GyreMessages
import NIOCore
import Synchronization

/// Finds the segments of long lists in a backup. Thread-safe.
///
/// The segments of a list are spread over all partitions. The indexes are therefore read once, on first use, and the
/// result serves all lists.
final class SegmentTable: Sendable {
    private struct Contents {
        var entries: [SegmentID: RecordEntry] = [:]
        /// The data files, renumbered for this table, because in formats 1 to 6 each index numbers its files
        /// differently.
        var files: [Int: Manifest.File] = [:]
    }

    /// The locations of some segments. Their records are read on demand, a batch at a time.
    struct Selection {
        let destination: BackupDestination
        let files: [Int: Manifest.File]
        /// Sorted by location.
        let entries: [RecordEntry]

        var batches: [[RecordEntry]] { self.entries.runs(ofBytes: RecordScan.batchBytes) { $0.place.length } }

        func records(of batch: [RecordEntry]) throws(BackupError) -> [NamedRecord] {
            zip(batch, try self.destination.records(of: batch, in: self.files)).map {
                NamedRecord(name: $0.name, record: $1)
            }
        }
    }

    private let destination: BackupDestination
    private let layout: BackupLayout
    private let contents = Mutex<Contents?>(nil)

    init(_ backup: StoredBackup) {
        self.destination = backup.destination
        self.layout = backup.layout
    }

    /// Selects the given segments, omitting those that the backup lacks.
    func select(_ segments: Set<SegmentID>) throws(BackupError) -> Selection {
        let contents = try self.contents.withLock { (cached) throws(BackupError) -> Contents in
            if let cached { return cached }
            let contents = try self.read()
            cached = contents
            return contents
        }
        let entries = segments.compactMap { contents.entries[$0] }.sorted { $0.place < $1.place }
        return Selection(destination: self.destination, files: contents.files, entries: entries)
    }

    private func read() throws(BackupError) -> Contents {
        var contents = Contents()
        var numbers: [Manifest.File: Int] = [:]
        var indexes = IndexReader(self.destination, self.layout)
        while let index = try indexes.next() {
            for (name, object) in index.objects where object.hasValue && name.bucket == SegmentID.bucket {
                guard let id = SegmentID(key: name.key), let file = object.place.flatMap({ index.files[$0.file] })
                else {
                    continue
                }
                let number = numbers[file] ?? numbers.count + 1
                numbers[file] = number
                contents.files[number] = file
                var renumbered = object
                renumbered.place?.file = number
                contents.entries[id] = RecordEntry(id.name, renumbered)
            }
        }
        return contents
    }
}
