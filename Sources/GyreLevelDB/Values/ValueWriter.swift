import GyreBase
import GyreStorage
import NIOCore

/// Writes the large records of one commit to a value file, and tracks the records that the commit makes obsolete.
/// Confined to the thread of its `ValueFiles.Author`.
struct ValueWriter: ~Copyable {
    private let files: ValueFiles
    private let author: ValueFiles.Author
    /// If nil, writeback is left to the kernel and the fsync.
    var pace: ValueFiles.Pace?
    private var file: ValueFile?
    /// The locations of the records of the current commit, which LevelDB does not have yet.
    private var places: [RecordPlace: ValuePlace] = [:]
    private var garbage: [ValuePlace] = []
    private var needsSync = false
    /// The bytes that the current commit adds to value files.
    private(set) var bytes = 0

    init(_ files: ValueFiles, as author: ValueFiles.Author) {
        self.files = files
        self.author = author
    }

    /// Adds a record to the current commit. Another thread has already written and synced it.
    mutating func adopt(_ found: ValuePlace, at place: RecordPlace) {
        self.places[place] = found
        self.bytes += Int(found.length)
    }

    /// Adds a run of journal entries to the current commit. Another thread has already written and synced it.
    mutating func adopt(run found: ValuePlace) { self.bytes += Int(found.length) }

    /// Writes a record and returns its location.
    mutating func append(_ record: ObjectRecord, at place: RecordPlace) throws(StorageFailure) -> ValuePlace {
        var head = ByteWriter()
        RecordFormat.writeHead(of: record, into: &head)
        let found = try self.append(head.finish(), record.body)
        self.places[place] = found
        return found
    }

    /// Writes `head` followed by `body`, and returns their location.
    mutating func append(_ head: ByteBuffer, _ body: ByteBuffer) throws(StorageFailure) -> ValuePlace {
        var file: ValueFile
        if let lent = self.file { file = lent } else { file = try self.files.lend(to: self.author) }
        let found = ValuePlace(
            file: file.number, offset: file.end, length: UInt32(clamping: head.readableBytes + body.readableBytes))
        try self.files.write(head, body, to: &file, pace: self.pace)
        file.end = found.end
        self.file = file
        self.bytes += body.readableBytes
        return found
    }

    /// The location at which the current commit has written the record of `place`, if it has written one.
    func place(of place: RecordPlace) -> ValuePlace? { self.places.isEmpty ? nil : self.places[place] }

    /// Marks `place` as garbage once the current commit ends.
    mutating func release(_ place: ValuePlace) { self.garbage.append(place) }

    /// Finishes the commit's writes to the value file. Call this before their locations are written to LevelDB.
    mutating func flush(isSynced: Bool) throws(StorageFailure) {
        guard let file = self.file else {
            // Syncing LevelDB's log makes earlier commits durable too, so their values must be synced first.
            if isSynced { try self.sync() }
            return
        }
        if isSynced { try self.files.sync(file) } else { self.needsSync = true }
    }

    /// Whether the current commit adds or replaces a record in a value file.
    var hasChanges: Bool { self.file != nil || self.bytes > 0 || !self.garbage.isEmpty }

    /// Gives the borrowed file back to `ValueFiles` and reports the garbage. Call this once the commit is in LevelDB.
    mutating func end() {
        guard self.hasChanges else { return }
        self.files.takeBack(self.file, from: self.author, garbage: self.garbage)
        self.file = nil
        self.garbage.removeAll()
        self.places.removeAll()
        self.bytes = 0
    }

    /// Syncs the records that earlier commits wrote without an fsync.
    mutating func sync() throws(StorageFailure) {
        guard self.needsSync else { return }
        let file = try self.files.lend(to: self.author)
        try self.files.sync(file)
        self.files.takeBack(file, from: self.author, garbage: [])
        self.needsSync = false
    }
}
