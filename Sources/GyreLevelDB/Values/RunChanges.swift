import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// The entries of a journal that a write makes obsolete. All but the latest entries of a journal are stored apart from
/// its record, in immutable parts called runs.
struct ObsoleteEntries {
    /// The offsets of the obsolete entries. The runs that end within this range or at its end are removed.
    let range: Range<Int>
    /// Whether the journal is removed or replaced, or gets a sibling. Otherwise it is only trimmed.
    private let endsJournal: Bool

    /// Returns nil if all runs remain when `next` replaces `stored`. A nil `next` means that the object is removed.
    init?(of stored: StoredRecord, before next: ObjectRecord?) {
        guard stored.mayHaveRuns else { return nil }
        guard case .present(let record) = stored, let old = Siblings(journal: record.body)?.versions.first else {
            self.range = 0..<Int.max
            self.endsJournal = true
            return
        }
        let start = old.journalStart.length
        guard let next, Siblings.isTail(next.body) else {
            // End the range at the last run. Scanning further could step over many deleted runs of an earlier journal.
            self.range = start..<start + max(0, old.bytesMissing)
            self.endsJournal = true
            return
        }
        guard let newStart = Siblings.largeJournal(in: next.body)?.journalStart.length, start < newStart else {
            return nil
        }
        self.range = start..<newStart
        self.endsJournal = false
    }

    /// Whether `next` may still need the journal's entries. If so, the write must be computed again from the whole
    /// journal.
    func mayBePart(of next: ObjectRecord, mayKeepValue: Bool) -> Bool {
        self.endsJournal && (next.versionCount > 1 || mayKeepValue)
    }
}

/// A run that is in the store and is about to be removed.
struct ObsoleteRun: Sendable {
    let key: ByteBuffer
    /// The length of the run's value in LevelDB.
    let valueBytes: Int
    /// The location of the run's entries in a value file, or nil if they are in LevelDB.
    var place: ValuePlace?
}

/// A run that is about to be written to LevelDB.
struct NewRun: Sendable {
    /// The key, followed by the value.
    let keyAndValue: ByteBuffer
    let keyBytes: Int
    /// The length of the run's entries.
    let entryBytes: Int
    /// The location of the run's entries in a value file, or nil if they are in `keyAndValue`.
    let place: ValuePlace?
}

extension LevelDBEngine {
    /// The runs that contain only obsolete entries. The current commit must not have changed the object's runs.
    func runs(of name: ObjectName, with entries: ObsoleteEntries) throws(StorageFailure) -> [ObsoleteRun] {
        let range = entries.range
        var runs: [ObsoleteRun] = try self.mapRuns(of: name, from: range.lowerBound, to: range.upperBound) {
            end, value in
            guard end <= range.upperBound else { return nil }
            let place = value.count == ValuePlace.bytes ? ValuePlace(ByteBuffer(bytes: value)) : nil
            return ObsoleteRun(key: StorageKey.run(of: name, end: end), valueBytes: value.count, place: place)
        }
        for index in runs.indices {
            guard let place = runs[index].place, try !self.isIndexed(place, for: name) else { continue }
            runs[index].place = nil
        }
        return runs
    }
}

extension ValueWriter {
    /// Above this record size, the record's entries are moved into a run.
    private static let tailBytesMost = 2 << 10

    /// The latest append stays in the record if it has at most this many bytes, because the next read asks for exactly
    /// those entries.
    private static let keptBytesMost = 12 << 10

    /// The maximum size of a run of a large journal. Runs are kept short, because a run is freed only when all its
    /// entries are obsolete.
    private static let largeRunBytesMax = 1 << 20

    /// Moves the earlier entries of a journal from `record`, which replaces `stored`, into runs. A run of more than
    /// `storeBytesMax` bytes is written to the value file.
    mutating func seal(
        _ record: inout ObjectRecord, after stored: StoredRecord, of name: ObjectName, storeBytesMax: Int
    )
        throws(StorageFailure) -> [NewRun]
    {
        guard record.body.readableBytes > Self.tailBytesMost, let journal = Siblings(journal: record.body),
            let version = journal.versions.first, let mark = version.journal
        else { return [] }
        var new = 0
        if case .present(let old) = stored, let before = Siblings(journal: old.body)?.versions.first?.journal {
            new = version.bytes(after: before)
        }
        var kept = version.value
        let keptBytes = new > Self.keptBytesMost ? 0 : min(new, kept.readableBytes)
        guard kept.readableBytes > keptBytes else { return [] }
        let runBytesMax = version.isLargeJournal ? Self.largeRunBytesMax : .max
        var runs: [NewRun] = []
        while kept.readableBytes > keptBytes,
            let entries = kept.readSlice(length: min(kept.readableBytes - keptBytes, runBytesMax))
        {
            let key = StorageKey.run(of: name, end: mark.length - kept.readableBytes)
            runs.append(try self.run(of: entries, key: key, isApart: entries.readableBytes > storeBytesMax))
        }
        record = record.with(journal, entries: kept)
        return runs
    }

    private mutating func run(of entries: ByteBuffer, key: ByteBuffer, isApart: Bool) throws(StorageFailure)
        -> NewRun
    {
        var key = key
        let keyBytes = key.readableBytes
        var writer = ByteWriter(taking: &key)
        var place: ValuePlace?
        if isApart {
            place = try self.append(ByteBuffer(integer: RecordFormat.version), entries)
            place?.write(into: &writer)
        } else {
            writer.writeInteger(RecordFormat.version)
            writer.writeImmutableBuffer(entries)
        }
        return NewRun(keyAndValue: writer.finish(), keyBytes: keyBytes, entryBytes: entries.readableBytes, place: place)
    }
}

extension CommitWriter {
    /// Puts runs into the batch.
    mutating func add(_ runs: [NewRun], of name: ObjectName) {
        guard !runs.isEmpty else { return }
        self.runsChanged.insert(name)
        for run in runs {
            if let place = run.place { self.batch.put(place.entry(of: name), keyBytes: ValuePlace.keyBytes) }
            self.batch.put(run.keyAndValue, keyBytes: run.keyBytes)
            self.batchBytes += run.entryBytes
        }
    }

    /// Puts the removal of runs into the batch.
    mutating func remove(_ runs: [ObsoleteRun], of name: ObjectName) {
        guard !runs.isEmpty else { return }
        self.runsChanged.insert(name)
        for run in runs {
            self.batch.delete(run.key)
            self.batch.garbageBytes += run.key.readableBytes + run.valueBytes
            guard let place = run.place else { continue }
            self.batch.garbageBytes += ValuePlace.entryBytes
            self.batch.delete(place.key)
            self.values.release(place)
        }
    }
}
