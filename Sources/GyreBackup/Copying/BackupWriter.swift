import GyreBase
import NIOCore
import Synchronization

/// Writes the data files of one backup, which all partitions share. Thread-safe.
///
/// A file is buffered in memory, and is stored by the call that fills it. That call blocks while other callers fill the
/// next file, so at most one file per caller is in flight. The writer periodically stores a checkpoint, from which an
/// interrupted backup resumes.
final class BackupWriter: Sendable {
    /// The size at which a data file is closed.
    static let standardFileBytes = 32 << 20

    /// A data file that is not stored yet.
    private struct OpenFile {
        let kind: DataFileKind
        let number: Int
        var bytes = ByteBuffer()
    }

    private struct State {
        /// The manifest so far. It lists the stored files, and for each partition the newest index that refers only to
        /// stored files.
        var manifest: Manifest
        var filling: [DataFileKind: OpenFile] = [:]
        var inFlight: [Int: ByteBuffer] = [:]
        var summaries: [Int: PartitionSummary] = [:]
        var buckets: Set<ByteBuffer> = []
        var writtenBytes: UInt64 = 0
        var writtenBytesAtCheckpoint: UInt64 = 0

        mutating func append(_ pieces: [ByteBuffer], to kind: DataFileKind) -> [RecordPlace] {
            var file = self.filling.removeValue(forKey: kind) ?? self.newFile(kind)
            var places: [RecordPlace] = []
            for piece in pieces {
                let offset = UInt64(file.bytes.readableBytes)
                places.append(RecordPlace(file: file.number, offset: offset, length: piece.readableBytes))
                file.bytes.writeImmutableBuffer(piece)
            }
            self.filling[kind] = file
            return places
        }

        private mutating func newFile(_ kind: DataFileKind) -> OpenFile {
            defer { self.manifest.nextFile += 1 }
            return OpenFile(kind: kind, number: self.manifest.nextFile)
        }

        mutating func close(_ kind: DataFileKind, ifAtLeast bytes: Int) -> OpenFile? {
            guard let file = self.filling[kind], file.bytes.readableBytes >= bytes else { return nil }
            self.filling[kind] = nil
            self.inFlight[file.number] = file.bytes
            return file
        }

        /// Adds each partition whose files are all stored to the manifest, and returns the manifest.
        mutating func settledManifest() -> Manifest {
            let files = self.manifest.files
            for (partition, summary) in self.summaries where summary.usedBytes.keys.allSatisfy({ files[$0] != nil }) {
                self.manifest.indexes[partition] = summary.index
            }
            return self.manifest
        }
    }

    let destination: BackupDestination
    let fileBytes: Int
    /// When the backup began.
    let began: WallTime
    private let owner: String
    private let backup: String
    private let checkpointName: String
    private let state: Mutex<State>
    /// Held while a checkpoint is stored, so that an older one never replaces a newer one.
    private let checkpointLock = Mutex(())

    /// Creates a writer that starts from the manifest `base`, whose files must all be intact.
    init(
        _ destination: BackupDestination, owner: String, began: WallTime, base: Manifest, checkpointName: String,
        fileBytes: Int = BackupWriter.standardFileBytes
    ) {
        self.destination = destination
        self.fileBytes = fileBytes
        self.owner = owner
        self.began = began
        self.backup = BackupNames.backup(at: began.milliseconds)
        self.checkpointName = checkpointName
        self.state = Mutex(State(manifest: base))
    }

    /// How many bytes of records a partition's copy collects before it calls `add`. Large batches keep a partition's
    /// records together.
    var runBytes: Int { self.fileBytes / 8 }
    /// The summary of each partition whose index was added or reused so far, by partition number.
    var summaries: [Int: PartitionSummary] { self.state.withLock { $0.summaries } }
    /// The total size of the data files that this writer has stored.
    var writtenBytes: UInt64 { self.state.withLock { $0.writtenBytes } }

    // MARK: - Adding

    /// Appends records contiguously, and returns their locations.
    func add(_ records: [ByteBuffer]) throws(BackupError) -> [RecordPlace] {
        guard !records.isEmpty else { return [] }
        let places = self.state.withLock { $0.append(records, to: .records) }
        if try self.store(.records, ifAtLeast: self.fileBytes) { try self.checkpointIfDue() }
        return places
    }

    /// Appends the index of a partition, which replaces any earlier one.
    func add(_ index: PartitionIndex) throws(BackupError) {
        let encoded = index.encoded
        let places = self.state.withLock { $0.append([encoded], to: .keys) }
        self.keep(index, at: Manifest.Index(place: places[0], hash: StableHash.xxh3(encoded)))
        if try self.store(.keys, ifAtLeast: self.fileBytes) { try self.checkpointIfDue() }
    }

    /// Reuses an index that is already in a data file.
    func keep(_ index: PartitionIndex, at place: Manifest.Index) {
        let summary = PartitionSummary(of: index, at: place, began: self.began)
        let buckets = index.buckets
        self.state.withLock { state in
            state.summaries[index.partition] = summary
            if state.buckets.count <= Manifest.bucketsMax { state.buckets.formUnion(buckets) }
        }
    }

    /// Reads records of this backup or of its base, whether or not their files are stored yet.
    func records(of entries: [RecordEntry]) throws(BackupError) -> [ObjectName: ByteBuffer] {
        var records: [ObjectName: ByteBuffer] = [:]
        var stored: [RecordEntry] = []
        let files = self.state.withLock { state in
            for entry in entries {
                let place = entry.place
                let filling = state.filling[.records].flatMap { $0.number == place.file ? $0.bytes : nil }
                // Copy the bytes, because a slice would make the next append copy the whole file.
                if let view = (filling ?? state.inFlight[place.file])?.viewBytes(
                    at: Int(place.offset), length: place.length)
                {
                    records[entry.name] = ByteBuffer(bytes: view)
                } else {
                    stored.append(entry)
                }
            }
            return state.manifest.files
        }
        for (entry, record) in zip(stored, try self.destination.records(of: stored, in: files)) {
            records[entry.name] = record
        }
        return records
    }

    // MARK: - Storing

    /// Stores all open files, and returns the manifest of everything added so far. No other call may be in progress.
    func flush() throws(BackupError) -> Manifest {
        for kind in DataFileKind.allCases { try self.store(kind, ifAtLeast: 0) }
        return self.state.withLock { $0.settledManifest() }
    }

    /// Stores all open files, and returns the manifest of the backup, which lists only the files in use.
    func finish() throws(BackupError) -> Manifest {
        var manifest = try self.flush()
        let summaries = self.summaries
        let used = Set(summaries.values.flatMap(\.usedBytes.keys))
        manifest.files = manifest.files.filter { used.contains($0.key) }
        guard summaries.count == manifest.partitionCount, manifest.files.count == used.count else {
            throw BackupError("the backup is incomplete, because some of its files were not written")
        }
        manifest.buckets = self.state.withLock { $0.buckets.count <= Manifest.bucketsMax ? $0.buckets : nil }
        return manifest
    }

    /// Stores a checkpoint if anything was written since the last one. No other call may be in progress.
    func checkpoint() throws(BackupError) {
        _ = try self.flush()
        guard self.state.withLock({ $0.writtenBytes > $0.writtenBytesAtCheckpoint }) else { return }
        try self.storeCheckpoint()
    }

    /// Stores a checkpoint that does not use the data file at `path`.
    func checkpoint(without path: String) throws(BackupError) {
        self.state.withLock { $0.manifest.drop(path) }
        try self.storeCheckpoint()
    }

    /// Stores a checkpoint if the bytes written have grown by a quarter since the last one. Each checkpoint costs a
    /// small index file, so the interval grows with the backup. An interruption loses at most a fifth of the work.
    private func checkpointIfDue() throws(BackupError) {
        let isDue = self.state.withLock { state in
            state.writtenBytes - state.writtenBytesAtCheckpoint >= state.writtenBytesAtCheckpoint / 4
        }
        if isDue { try self.storeCheckpoint() }
    }

    private func storeCheckpoint() throws(BackupError) {
        try self.checkpointLock.withLock { (_) throws(BackupError) in
            try self.store(.keys, ifAtLeast: 0)
            let manifest = self.state.withLock { state in
                state.writtenBytesAtCheckpoint = state.writtenBytes
                return state.settledManifest()
            }
            let path = BackupNames.path(ofDataFile: self.checkpointName)
            try self.destination.store.write(manifest.encoded, to: path)
        }
    }

    /// Stores the open file of `kind` if it has at least `bytes` bytes. Returns whether it was stored.
    @discardableResult
    private func store(_ kind: DataFileKind, ifAtLeast bytes: Int) throws(BackupError) -> Bool {
        guard let file = self.state.withLock({ $0.close(kind, ifAtLeast: bytes) }) else { return false }
        let hash = FileHash.text(of: file.bytes)
        let name = BackupNames.dataFile(file.kind, owner: self.owner, backup: self.backup, hash: hash)
        let tag = try self.destination.store.write(file.bytes, to: BackupNames.path(ofDataFile: name))
        let stored = Manifest.File(name: name, bytes: UInt64(file.bytes.readableBytes))
        self.state.withLock { state in
            state.inFlight[file.number] = nil
            state.manifest.files[file.number] = stored
            state.manifest.tags[name] = tag
            state.writtenBytes += stored.bytes
        }
        return true
    }
}
