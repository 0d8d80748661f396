import GyreBase
import GyreStorage
import NIOCore

/// The large records of one commit on their way into a file, and what goes with it of earlier ones. Confined to its author.
struct ValueWriter: ~Copyable {
    private let files: ValueFiles
    private let author: ValueFiles.Author
    /// Nil leaves it to the system and the sync.
    var pace: ValueFiles.Pace?
    private var file: ValueFile?
    /// Where the commit under way has put what: LevelDB does not know yet.
    private var places: [RecordPlace: ValuePlace] = [:]
    private var garbage: [ValuePlace] = []
    private var needsSync = false
    /// Bytes that the commit under way puts into files.
    private(set) var bytes = 0

    init(_ files: ValueFiles, as author: ValueFiles.Author) {
        self.files = files
        self.author = author
    }

    /// Takes a record into the commit that another author has written and synced.
    mutating func adopt(_ found: ValuePlace, at place: RecordPlace) {
        self.places[place] = found
        self.bytes += Int(found.length)
    }

    /// Takes a run into the commit that another author has written and synced.
    mutating func adopt(run found: ValuePlace) { self.bytes += Int(found.length) }

    /// Writes a record and says where it lies.
    mutating func append(_ record: ObjectRecord, at place: RecordPlace) throws(StorageFailure) -> ValuePlace {
        var head = ByteWriter()
        RecordFormat.writeHead(of: record, into: &head)
        let found = try self.append(head.finish(), record.body)
        self.places[place] = found
        return found
    }

    /// Writes the two, one behind the other, and says where they lie.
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

    /// Where the commit under way has put the record of a place; nil when it has not.
    func place(of place: RecordPlace) -> ValuePlace? { self.places.isEmpty ? nil : self.places[place] }

    /// After the commit under way nothing names `place` any more.
    mutating func release(_ place: ValuePlace) { self.garbage.append(place) }

    /// Ends what was written, before LevelDB says where it lies.
    mutating func flush(isSynced: Bool) throws(StorageFailure) {
        guard let file = self.file else {
            // A sync of LevelDB's log covers earlier commits too.
            if isSynced { try self.sync() }
            return
        }
        if isSynced { try self.files.sync(file) } else { self.needsSync = true }
    }

    /// Whether the commit under way adds a record to a file, or replaces one that lies there.
    var hasChanges: Bool { self.file != nil || self.bytes > 0 || !self.garbage.isEmpty }

    /// The commit is in LevelDB.
    mutating func end() {
        guard self.hasChanges else { return }
        self.files.takeBack(self.file, from: self.author, garbage: self.garbage)
        self.file = nil
        self.garbage.removeAll()
        self.places.removeAll()
        self.bytes = 0
    }

    /// Makes durable what was written without.
    mutating func sync() throws(StorageFailure) {
        guard self.needsSync else { return }
        let file = try self.files.lend(to: self.author)
        try self.files.sync(file)
        self.files.takeBack(file, from: self.author, garbage: [])
        self.needsSync = false
    }
}
