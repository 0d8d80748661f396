import GyreBase
import GyreMessages
import NIOCore

/// Rewrites the data files of a backup that are mostly outdated, and its small files if there are many.
///
/// The space of outdated records is then freed when the older backups are removed, and the number of files that a
/// restore reads stays limited.
struct Compaction {
    /// The maximum number of small files of each kind. A file is small if it is below a quarter of
    /// `BackupWriter.fileBytes`.
    static let smallFilesMax = 16

    let writer: BackupWriter

    /// Compacts the files. Records are rewritten before indexes, because moving a record also replaces its index.
    func run() throws(BackupError) {
        try self.rewriteRecords()
        try self.rewriteIndexes()
    }

    private func rewriteRecords() throws(BackupError) {
        let manifest = try self.writer.flush()
        let chosen = self.files(of: .records, toRewriteIn: manifest)
        var scan = RecordScan(self.indexes(using: chosen, in: manifest)) { _, object in
            object.place.map { chosen.contains($0.file) } ?? false
        }
        while let partition = try scan.next() {
            var moved: [ObjectName: RecordPlace] = [:]
            for batch in partition.batches() {
                let records = try partition.records(of: batch)
                for run in records.runs(ofBytes: self.writer.runBytes, size: \.record.readableBytes) {
                    for (entry, place) in zip(run, try self.writer.add(run.map(\.record))) { moved[entry.name] = place }
                }
            }
            var index = partition.index
            for position in index.objects.indices {
                if let place = moved[index.objects[position].name] { index.objects[position].object.place = place }
            }
            try self.writer.add(index)
        }
    }

    private func rewriteIndexes() throws(BackupError) {
        let manifest = try self.writer.flush()
        var indexes = self.indexes(using: self.files(of: .keys, toRewriteIn: manifest), in: manifest)
        while let index = try indexes.next() { try self.writer.add(index) }
    }

    private func files(of kind: DataFileKind, toRewriteIn manifest: Manifest) -> Set<Int> {
        var usedBytes: [Int: UInt64] = [:]
        for summary in self.writer.summaries.values { usedBytes.merge(summary.usedBytes, uniquingKeysWith: +) }
        var outdated: Set<Int> = []
        var small: Set<Int> = []
        for (number, file) in manifest.files where file.name.hasSuffix(kind.suffix) {
            guard let used = usedBytes[number] else { continue }
            if used < file.bytes / 2 {
                outdated.insert(number)
            } else if file.bytes < UInt64(self.writer.fileBytes / 4) {
                small.insert(number)
            }
        }
        // Rewriting outdated files adds a file, which may be small.
        let smallCount = small.count + (outdated.isEmpty ? 0 : 1)
        return smallCount > Self.smallFilesMax ? outdated.union(small) : outdated
    }

    private func indexes(using files: Set<Int>, in manifest: Manifest) -> IndexReader {
        let partitions = self.writer.summaries.filter { $0.value.usedBytes.keys.contains(where: files.contains) }
        return IndexReader(self.writer.destination, .shared(manifest), partitions: partitions.keys.sorted())
    }
}
