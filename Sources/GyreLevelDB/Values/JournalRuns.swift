import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// The record of a journal has only its last entries; those before lie in runs of their own (`StorageTable.journals`), which are written once.
/// So a put that appends writes a few KiB, however long the journal is.
extension LevelDBEngine {
    /// The answer to a read of what was `held`.
    func outcome(ofReading held: HeldRecord, of name: ObjectName, _ depth: ReadDepth) throws(StorageFailure)
        -> StorageOutcome
    {
        guard case .tail(let mark) = depth, mark.isPage, case .held(let record) = held,
            record.startMissing(for: depth) != nil, let journal = Siblings(journal: record.body),
            let version = journal.versions.first
        else { return RecordRules.read(try self.completed(held, of: name, for: depth), depth: depth) }
        let wanted = version.page(mark)
        let end = min(wanted.upperBound, version.journalStart.length + version.bytesMissing)
        var page = ByteBufferAllocator().buffer(capacity: wanted.count)
        // A page ends early where a run is missing. Its reader verifies the checksum of the whole journal.
        for run in try self.runs(of: name, from: wanted.lowerBound, to: end) {
            var bytes = run.value
            if let place = ValuePlace(bytes) { bytes = try self.values.read(place) ?? ByteBuffer() }
            let offset = wanted.lowerBound + page.readableBytes
            guard bytes.readInteger(as: UInt8.self) == RecordFormat.version, run.end - offset <= bytes.readableBytes,
                let part = bytes.getSlice(
                    at: bytes.writerIndex - (run.end - offset), length: min(run.end, end) - offset)
            else { break }
            page.writeImmutableBuffer(part)
        }
        // Without the record's own entries, the reader of a busy journal might never reach its end.
        if wanted.lowerBound + page.readableBytes == end,
            let rest = version.value.getSlice(at: version.value.readerIndex, length: wanted.upperBound - end)
        {
            page.writeImmutableBuffer(rest)
        }
        return .record(journal.with(entries: page).encoded, record.digest)
    }

    /// What was `held`, with as much of its journal as a read wants.
    func completed(_ held: HeldRecord, of name: ObjectName, for depth: ReadDepth) throws(StorageFailure) -> HeldRecord {
        var held = held
        while case .held(let record) = held, let start = record.startMissing(for: depth) {
            if let longer = try self.completed(record, of: name, from: start) { return .held(longer) }
            // The journal may have been replaced since its record was read.
            var scratch = ByteBuffer()
            held = try self.held(RecordPlace(name), scratch: &scratch)
            if case .held(let latest) = held, latest.body == record.body {
                self.counters.corruptRecords.wrappingAdd(1, ordering: .relaxed)
                return .corrupt
            }
        }
        return held
    }

    /// A tail with the runs from `start` on; nil where they do not fit. Whoever wants less than all checks the entries by its own mark.
    func completed(_ tail: ObjectRecord, of name: ObjectName, from start: Int) throws(StorageFailure) -> ObjectRecord? {
        guard let journal = Siblings(journal: tail.body), let version = journal.versions.first else { return nil }
        let first = version.journalStart.length
        let start = max(start, first)
        let missing = first + version.bytesMissing
        var entries = ByteBufferAllocator().buffer(capacity: missing - start + version.value.readableBytes)
        for run in try self.runs(of: name, from: start, to: missing) {
            var bytes = run.value
            if let place = ValuePlace(bytes) { bytes = try self.values.read(place) ?? ByteBuffer() }
            let wanted = run.end - start - entries.readableBytes
            guard bytes.readInteger(as: UInt8.self) == RecordFormat.version, wanted <= bytes.readableBytes else {
                return nil
            }
            bytes.moveReaderIndex(to: bytes.writerIndex - wanted)
            entries.writeImmutableBuffer(bytes)
        }
        guard entries.readableBytes == missing - start else { return nil }
        entries.writeImmutableBuffer(version.value)
        if start == first, journal.with(entries: entries).versions.first?.entries(after: .start) == nil { return nil }
        return tail.with(journal, entries: entries)
    }

    /// The runs of an object that end behind `start`, up to the one that reaches `end`.
    func runs(of name: ObjectName, from start: Int, to end: Int) throws(StorageFailure) -> [(
        end: Int, value: ByteBuffer
    )] {
        let prefix = Array(StorageKey.run(of: name, end: 0).readableBytesView.dropLast(4))
        var runs: [(end: Int, value: ByteBuffer)] = []
        try self.scan(from: StorageKey.run(of: name, end: start + 1)) { key, value in
            let isLong = key.count == prefix.count + 12
            guard key.count == prefix.count + 4 || isLong, key.starts(with: prefix) else { return .end }
            let own =
                isLong
                ? Int(clamping: UInt64(bigEndian: key.loadUnaligned(fromByteOffset: prefix.count + 4, as: UInt64.self)))
                : Int(UInt32(bigEndian: key.loadUnaligned(fromByteOffset: prefix.count, as: UInt32.self)))
            runs.append((own, ByteBuffer(bytes: value)))
            return own < end ? .next : .end
        }
        return runs
    }
}

extension CommitWriter {
    /// From so many bytes on the entries of a record become a run.
    private static let tailBytesMost = 2 << 10

    /// What was appended last stays with the record up to so many bytes, since the next read asks for just that.
    private static let keptBytesMost = 12 << 10

    /// A run is freed only when its journal has dropped all of it, so those of a large journal are kept short.
    private static let largeRunBytesMax = 1 << 20

    /// What the object keeps of `record`, which follows what was `held`: of a journal with many entries the earlier ones go into a run.
    mutating func sealed(_ record: ObjectRecord, after held: HeldRecord, of name: ObjectName) throws(StorageFailure)
        -> ObjectRecord
    {
        guard record.body.readableBytes > Self.tailBytesMost, let journal = Siblings(journal: record.body),
            let version = journal.versions.first, let mark = version.journal
        else { return record }
        var new = 0
        if case .held(let old) = held, let before = Siblings(journal: old.body)?.versions.first?.journal {
            new = version.bytes(after: before)
        }
        var kept = version.value
        let keptBytes = new > Self.keptBytesMost ? 0 : min(new, kept.readableBytes)
        guard kept.readableBytes > keptBytes else { return record }
        let runBytesMax = version.isLargeJournal ? Self.largeRunBytesMax : .max
        while kept.readableBytes > keptBytes,
            let run = kept.readSlice(length: min(kept.readableBytes - keptBytes, runBytesMax))
        {
            try self.put(run: run, of: name, end: mark.length - kept.readableBytes)
        }
        return record.with(journal, entries: kept)
    }

    private mutating func put(run: ByteBuffer, of name: ObjectName, end: Int) throws(StorageFailure) {
        var key = StorageKey.run(of: name, end: end)
        let keyBytes = key.readableBytes
        var writer = ByteWriter(taking: &key)
        if run.readableBytes > self.engine.options.storeBytesMax {
            let place = try self.values.append(ByteBuffer(integer: RecordFormat.version), run)
            place.write(into: &writer)
            self.batch.put(place.entry(of: name), keyBytes: ValuePlace.keyBytes)
        } else {
            writer.writeInteger(RecordFormat.version)
            writer.writeImmutableBuffer(run)
        }
        self.batch.put(writer.finish(), keyBytes: keyBytes)
        self.batchBytes += run.readableBytes
        self.runsChanged.insert(name)
    }

    /// The entries that a large journal drops when `next` follows what is `held`; nil if it drops none.
    static func droppedEntries(from held: HeldRecord, to next: ObjectRecord) -> Range<Int>? {
        guard let new = Siblings.largeJournal(in: next.body)?.journalStart.length, case .held(let record) = held,
            let old = Siblings(journal: record.body)?.versions.first?.journalStart.length, old < new
        else { return nil }
        return old..<new
    }

    /// Removes the runs of an object that end within `range` or at its end. The commit under way has not changed them.
    mutating func removeRuns(of name: ObjectName, in range: Range<Int> = 0..<Int.max) throws(StorageFailure) {
        for run in try self.engine.runs(of: name, from: range.lowerBound, to: range.upperBound)
        where run.end <= range.upperBound {
            let key = StorageKey.run(of: name, end: run.end)
            self.batch.delete(key)
            self.batch.garbageBytes += key.readableBytes + run.value.readableBytes
            self.runsChanged.insert(name)
            guard let place = try self.engine.valuePlace(run.value, of: name) else { continue }
            self.batch.garbageBytes += ValuePlace.entryBytes
            self.batch.delete(place.key)
            self.values.release(place)
        }
    }

    /// What is `held` with all of its journal, whose runs the commit under way has not changed.
    func whole(_ held: HeldRecord, of name: ObjectName) throws(StorageFailure) -> HeldRecord {
        guard case .held(let record) = held, held.mayHaveRuns else { return held }
        return try self.engine.completed(record, of: name, from: 0).map(HeldRecord.held) ?? .corrupt
    }
}

extension HeldRecord {
    var mayHaveRuns: Bool {
        switch self {
        case .absent: false
        case .held(let record): Siblings.isTail(record.body)
        case .corrupt: true
        }
    }
}
