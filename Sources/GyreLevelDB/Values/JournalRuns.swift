import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// The record of a journal contains only its latest entries. Earlier entries are stored in immutable runs
/// (`StorageTable.journals`). An append therefore writes only a few KiB, however long the journal is.
extension LevelDBEngine {
    /// Answers a read of `stored`, loading runs as needed.
    func outcome(ofReading stored: StoredRecord, of name: ObjectName, _ depth: ReadDepth) throws(StorageFailure)
        -> StorageOutcome
    {
        guard case .tail(let mark) = depth, mark.isPage, case .present(let record) = stored,
            record.startMissing(for: depth) != nil, let journal = Siblings(journal: record.body),
            let version = journal.versions.first
        else { return RecordRules.read(try self.completed(stored, of: name, for: depth), depth: depth) }
        let wanted = version.page(mark)
        let end = min(wanted.upperBound, version.journalStart.length + version.bytesMissing)
        var page = ByteBufferAllocator().buffer(capacity: wanted.count)
        // A page ends early where a run is missing. That is safe, because the requester verifies the checksum of the
        // whole journal.
        _ = try self.readRuns(of: name, from: wanted.lowerBound, to: end, into: &page)
        // Add the latest entries, which are in the record itself. Otherwise a reader of a busy journal might never
        // reach its end.
        if wanted.lowerBound + page.readableBytes == end,
            let rest = version.value.getSlice(at: version.value.readerIndex, length: wanted.upperBound - end)
        {
            page.writeImmutableBuffer(rest)
        }
        return .record(journal.with(entries: page).encoded, record.digest)
    }

    /// Returns `stored` with as much of its journal as a read of `depth` needs.
    func completed(_ stored: StoredRecord, of name: ObjectName, for depth: ReadDepth) throws(StorageFailure)
        -> StoredRecord
    {
        var stored = stored
        while case .present(let record) = stored, let start = record.startMissing(for: depth) {
            if let longer = try self.completed(record, of: name, from: start) { return .present(longer) }
            // The journal may have been replaced since its record was read.
            var scratch = ByteBuffer()
            stored = try self.storedRecord(RecordPlace(name), scratch: &scratch)
            if case .present(let latest) = stored, latest.body == record.body {
                self.counters.corruptRecords.wrappingAdd(1, ordering: .relaxed)
                return .corrupt
            }
        }
        return stored
    }

    /// Returns `tail` with the journal's earlier entries, from the offset `start` on, read from its runs. Returns nil
    /// if runs are missing or invalid. The checksum is verified only for a whole journal, so a caller that reads a part
    /// must verify that part against a mark.
    func completed(_ tail: ObjectRecord, of name: ObjectName, from start: Int, in view: StoreView? = nil)
        throws(StorageFailure) -> ObjectRecord?
    {
        guard let journal = Siblings(journal: tail.body), let version = journal.versions.first else { return nil }
        let first = version.journalStart.length
        let start = max(start, first)
        let missing = first + version.bytesMissing
        var entries = ByteBufferAllocator().buffer(capacity: missing - start + version.value.readableBytes)
        guard try self.readRuns(of: name, from: start, to: missing, in: view, into: &entries) == missing else {
            return nil
        }
        entries.writeImmutableBuffer(version.value)
        if start == first, journal.with(entries: entries).versions.first?.entries(after: .start) == nil { return nil }
        return tail.with(journal, entries: entries)
    }

    /// Returns `stored` with its whole journal. The current commit must not have changed its runs.
    func whole(_ stored: StoredRecord, of name: ObjectName, in view: StoreView? = nil) throws(StorageFailure)
        -> StoredRecord
    {
        guard case .present(let record) = stored, stored.mayHaveRuns else { return stored }
        return try self.completed(record, of: name, from: 0, in: view).map(StoredRecord.present) ?? .corrupt
    }

    /// Appends the bytes of a journal from `start` to `end`, and stops early at a run that is missing or unreadable.
    /// Returns the offset at which the last run that was read ends.
    private func readRuns(
        of name: ObjectName, from start: Int, to end: Int, in view: StoreView? = nil, into entries: inout ByteBuffer
    )
        throws(StorageFailure) -> Int
    {
        guard start < end else { return start }
        var offset = start
        for run in try self.runs(of: name, from: start, to: end, in: view) {
            let first = ValuePlace.recordBytes(of: run.value) - (run.end - offset)
            let count = min(run.end, end) - offset
            // The first byte of a run is its version.
            guard first > 0, count > 0 else { break }
            if let place = ValuePlace(run.value) {
                guard try self.values.readRun(place, part: first..<first + count, into: &entries) else { break }
            } else {
                guard run.value.readableBytesView.first == RecordFormat.version,
                    let part = run.value.getSlice(at: run.value.readerIndex + first, length: count)
                else { break }
                entries.writeImmutableBuffer(part)
            }
            offset = run.end
        }
        return offset
    }

    /// The runs of an object that end after `start`, up to and including the run that reaches `end`.
    func runs(of name: ObjectName, from start: Int, to end: Int, in view: StoreView? = nil) throws(StorageFailure) -> [(
        end: Int, value: ByteBuffer
    )] {
        try self.mapRuns(of: name, from: start, to: end, in: view) { (end: $0, value: ByteBuffer(bytes: $1)) }
    }

    /// Applies `transform` to the end offset and the stored value of each run that `runs(of:from:to:in:)` selects.
    ///
    /// Near a damaged block, only the runs that a lookup confirms are returned, and a reader notices the missing ones
    /// by their offsets. If all runs were refused, the journal would remain corrupt even after it was repaired.
    func mapRuns<Run>(
        of name: ObjectName, from start: Int, to end: Int, in view: StoreView? = nil,
        _ transform: (Int, UnsafeRawBufferPointer) -> Run?
    ) throws(StorageFailure) -> [Run] {
        let prefix = Array(StorageKey.run(of: name, end: 0).readableBytesView.dropLast(4))
        let first = StorageKey.run(of: name, end: start + 1)
        var runs: [Run] = []
        func visit(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> ScanStep {
            let isLong = key.count == prefix.count + 12
            guard key.count == prefix.count + 4 || isLong, key.starts(with: prefix) else { return .end }
            let runEnd =
                isLong
                ? Int(clamping: UInt64(bigEndian: key.loadUnaligned(fromByteOffset: prefix.count + 4, as: UInt64.self)))
                : Int(UInt32(bigEndian: key.loadUnaligned(fromByteOffset: prefix.count, as: UInt32.self)))
            if let run = transform(runEnd, value) { runs.append(run) }
            return runEnd < end ? .next : .end
        }
        if let view {
            // No check for damage is needed here. A view records any damage, and is then rejected as a whole.
            view.scan(from: first, visit)
            return runs
        }
        if try self.scan(from: first, visit) { return runs }
        runs = []
        _ = try self.scan(from: first) { key, value in
            guard key.starts(with: prefix) else { return .end }
            // A lookup fails if the damage may hide a newer entry. The run then counts as missing.
            let current = try? self.database.value(ByteBuffer(bytes: key))
            return current == ByteBuffer(bytes: value) ? visit(key, value) : .next
        }
        return runs
    }
}

extension StoredRecord {
    var mayHaveRuns: Bool {
        switch self {
        case .absent: false
        case .present(let record): Siblings.isTail(record.body)
        case .corrupt: true
        }
    }

    /// The length of the record without its runs.
    var bodyBytes: Int {
        guard case .present(let record) = self else { return 0 }
        return record.body.readableBytes
    }

    /// How many bytes a read of this depth takes from runs.
    func runBytes(for depth: ReadDepth) -> Int {
        guard case .present(let record) = self, let start = record.startMissing(for: depth),
            let version = Siblings(journal: record.body)?.versions.first
        else { return 0 }
        let bytes = version.journalStart.length + version.bytesMissing - start
        guard case .tail(let mark) = depth, mark.isPage else { return bytes }
        return min(bytes, version.page(mark).count)
    }
}
