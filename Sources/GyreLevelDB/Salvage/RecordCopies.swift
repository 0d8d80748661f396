import GyreBase
import GyreStorage
import GyreSystem
import NIOCore

/// The file with copies of the node's own records (docs/internals/damage.md#the-nodes-own-records).
///
/// A copy can be behind its record. However, a lookup reaches a table only if the record has not been written since that
/// table was made. A copy that is newer than a damaged table therefore has the very value that was lost with it.
struct RecordCopies {
    /// The records that operators change. They are copied soon after each change, for use after an accepted loss.
    static let settings: [NodeRecord] = [.members, .buckets, .ring, .access, .regions, .strictness]
    /// All records except those that the node recomputes or does not need.
    static let records = NodeRecord.allCases.filter {
        ![.unsynced, .liveBytes, .unsyncedMarker, .endings, .bucketLeaves, .usage, .scrub].contains($0)
    }

    /// The highest number of a table that existed before the records were read.
    private var lastTable: UInt64 = 0
    /// LevelDB's sequence number after a clean shutdown, or 0. It covers the tables that a compaction made afterward.
    private var lastSequence: UInt64 = 0
    /// A record that the store did not have is missing here too.
    private(set) var bodies: [NodeRecord: ByteBuffer] = [:]

    /// Reads the file. If it is missing or damaged, there are no copies, and no table is covered.
    static func read(in store: String) -> RecordCopies {
        (try? Self(decoding: ByteBuffer(bytes: Files.read(Self.path(in: store)) ?? []))) ?? Self()
    }

    private init() {}

    /// The node's dot lease when the copies were made. A store with a lower one has lost later writes.
    var ceiling: UInt64 { self.bodies[.lease]?.peekInteger(as: UInt64.self) ?? 0 }

    /// Whether the copies were made after the last write that a table of this manifest can contain.
    func covers(_ table: UInt64, of manifest: Manifest) -> Bool {
        table <= self.lastTable || manifest.lastSequence <= self.lastSequence
    }

    /// Writes the file again if the store has a new table, or a setting has changed. `lastTable` is the highest number
    /// of a table, and `lastSequence` is 0 unless the store has received its last write.
    static func update(from database: LevelDB, lastTable: UInt64, lastSequence: UInt64) throws(FileError) {
        let old = Self.read(in: database.path)
        var new = old
        var isComplete = true
        for record in Self.records {
            // An unreadable record keeps its copy, which is valid only for the earlier tables.
            do { new.bodies[record] = try database.value(record.key).map(record.body) } catch { isComplete = false }
        }
        if isComplete {
            new.lastTable = lastTable
            new.lastSequence = lastSequence
        }
        let hasNewSetting = Self.settings.contains { new.bodies[$0] != old.bodies[$0] }
        guard hasNewSetting || new.lastTable != old.lastTable || new.lastSequence != old.lastSequence else { return }
        try AtomicFile.write(Array(new.encoded.readableBytesView), to: Self.path(in: database.path), mode: 0o600)
    }

    private static func path(in store: String) -> String { store + "/RECORDS" }

    private var encoded: ByteBuffer {
        var writer = ByteWriter()
        writer.writeInteger(self.lastTable)
        writer.writeInteger(self.lastSequence)
        for record in Self.records {
            guard let body = self.bodies[record] else { continue }
            writer.writeInteger(record.rawValue)
            writer.writeCounted(body)
        }
        let contents = writer.finish()
        var file = ByteBuffer(integer: StableHash.xxh3(contents, seed: 0))
        file.writeImmutableBuffer(contents)
        return file
    }

    private init(decoding bytes: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.readFixed(as: UInt64.self) == reader.xxh3OfRest(seed: 0) else { throw .checksumMismatch }
        self.lastTable = try reader.readFixed()
        self.lastSequence = try reader.readFixed()
        while reader.readableBytes > 0 {
            guard let record = NodeRecord(rawValue: try reader.readFixed()) else {
                throw .invalid(field: "node record")
            }
            self.bodies[record] = try reader.readCounted(bytesMax: Int(Int32.max))
        }
    }
}
