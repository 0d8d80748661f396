import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Reads and verifies the selected records of a backup, one partition after another.
///
/// The records of several partitions are read together, so that few requests are needed. Memory is bounded by about two batches.
struct RecordScan {
    static let batchBytes = 32 << 20
    private static let batchObjectsMax = 100_000
    private static let groupPartitionsMax = 16
    private static let groupRecordsMax = 512
    private static let groupBytesMax = 4 << 20

    private var indexes: IndexReader
    private let isChosen: (ObjectName, KeptObject) -> Bool
    /// The partitions that were read ahead, in reverse order.
    private var ready: [SelectedRecords] = []

    init(_ indexes: IndexReader, where isChosen: @escaping (ObjectName, KeptObject) -> Bool) {
        self.indexes = indexes
        self.isChosen = isChosen
    }

    /// Returns the selected records of the next partition, which may be none. Returns nil after the last partition.
    mutating func next() throws(BackupError) -> SelectedRecords? {
        if self.ready.isEmpty { try self.readAhead() }
        return self.ready.popLast()
    }

    /// Returns the next partitions, up to the one with which they reach the limits of a group. Returns nil after the last.
    mutating func nextGroup() throws(BackupError) -> [SelectedRecords]? {
        var group: [SelectedRecords] = []
        var records = 0
        var bytes = 0
        while group.count < Self.groupPartitionsMax, records < Self.groupRecordsMax, bytes < Self.groupBytesMax,
            let partition = try self.next()
        {
            group.append(partition)
            records += partition.entries.count
            bytes += partition.bytes
        }
        return group.isEmpty ? nil : group
    }

    private mutating func readAhead() throws(BackupError) {
        let destination = self.indexes.destination
        var batch: [SelectedRecords] = []
        var bytes = 0
        var objectCount = 0
        while bytes < Self.batchBytes, objectCount < Self.batchObjectsMax, let index = try self.indexes.next() {
            let entries = index.objects.compactMap {
                self.isChosen($0.name, $0.object) ? RecordEntry($0.name, $0.object) : nil
            }
            let partition = SelectedRecords(destination: destination, index: index, entries: entries)
            batch.append(partition)
            bytes += partition.bytes
            objectCount += index.objects.count
            // In formats 1 to 6, each partition has its own files, so reading several together saves no requests.
            if self.indexes.layout.manifest == nil { break }
        }
        // Only the last partition of the batch can exceed `batchBytes`. If it does, it is read later, in pieces.
        let small = batch.indices.filter { batch[$0].bytes <= Self.batchBytes }
        let entries = small.flatMap { batch[$0].entries }
        let files = self.indexes.layout.manifest?.files ?? batch.first?.index.files ?? [:]
        var records = try destination.records(of: entries, in: files)[...]
        for position in small {
            let count = batch[position].entries.count
            batch[position].loaded = Array(records.prefix(count))
            records = records.dropFirst(count)
        }
        self.ready = batch.reversed()
    }
}

/// The selected records of one partition.
struct SelectedRecords: Sendable {
    let destination: BackupDestination
    let index: PartitionIndex
    /// The location and digest of each selected record, in storage order.
    let entries: [RecordEntry]
    /// The records of all `entries`, if they were read ahead.
    var loaded: [ByteBuffer]?

    var bytes: Int { self.entries.reduce(0) { $0 + $1.place.length } }

    /// Divides the chosen entries into batches that fit in memory. A batch consists of positions in `entries`.
    func batches(where isChosen: (ObjectName) -> Bool = { _ in true }) -> [[Int]] {
        let chosen: [Int] = self.entries.indices.filter { isChosen(self.entries[$0].name.current) }
        return chosen.runs(ofBytes: RecordScan.batchBytes) { self.entries[$0].place.length }
    }

    /// The verified records of a batch.
    func records(of batch: [Int]) throws(BackupError) -> [NamedRecord] {
        let entries = batch.map { self.entries[$0] }
        let records: [ByteBuffer]
        if let loaded = self.loaded {
            records = batch.map { loaded[$0] }
        } else {
            records = try self.destination.records(of: entries, in: self.index.files)
        }
        return zip(entries, records).map { NamedRecord(name: $0.name.current, record: $1) }
    }
}

/// Returns the records of a scan one at a time.
struct RecordCursor {
    private var scan: RecordScan
    private var partition: SelectedRecords?
    private var batches: ArraySlice<[Int]> = []
    private var records: ArraySlice<NamedRecord> = []

    init(_ scan: RecordScan) { self.scan = scan }

    mutating func next() throws(BackupError) -> NamedRecord? {
        while self.records.isEmpty {
            if let partition = self.partition, let batch = self.batches.popFirst() {
                self.records = try partition.records(of: batch)[...]
            } else {
                guard let partition = try self.scan.next() else { return nil }
                self.partition = partition
                self.batches = partition.batches()[...]
            }
        }
        return self.records.popFirst()
    }
}

extension NamedRecord {
    /// Decodes a record of a backup without its ballots. They order writes only within the cluster that issued them.
    func restorableSiblings() throws(BackupError) -> Siblings {
        guard let siblings = try? Siblings(encoded: Siblings.withoutBallots(self.record)) else {
            throw BackupError(
                "the record of key \(String(buffer: self.name.key).debugDescription) in the backup was written by a "
                    + "newer version of Gyre")
        }
        return siblings
    }
}
