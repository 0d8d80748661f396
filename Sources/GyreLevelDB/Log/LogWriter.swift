import GyreStorage
import NIOCore

/// Writes the batches of the `CommitWriter` to LevelDB, and remembers how much of the log is not synced.
struct LogWriter {
    private let database: LevelDB
    /// The number of changes that were written since the last sync, including markers.
    private var unsyncedChanges: UInt64 = 0

    init(_ engine: LevelDBEngine) {
        self.database = engine.database
    }

    /// Whether a power failure could still undo a write.
    var hasUnsynced: Bool { self.unsyncedChanges > 0 }

    /// Writes the whole batch or nothing. With `isSynced`, it and all earlier writes are durable afterward.
    mutating func write(_ batch: borrowing WriteBatch, isSynced: Bool) throws(StorageFailure) {
        var changes = UInt64(batch.count)
        if self.hasUnsynced {
            var marked = try WriteBatch()
            marked.put(UnsyncedMarker.key, UnsyncedMarker.value(changes: self.unsyncedChanges))
            marked.append(batch)
            try self.database.write(marked, isSynced: isSynced)
            changes += 1
        } else {
            try self.database.write(batch, isSynced: isSynced)
        }
        self.unsyncedChanges = isSynced ? 0 : self.unsyncedChanges + changes
    }
}

/// The first change of a write that began before the previous write was synced. It says how many of the preceding
/// changes were unsynced, so that `LogTail` knows which of them a power failure may have torn.
enum UnsyncedMarker {
    /// The length of the change in LevelDB's log.
    static let bytes = Self.prefix.count + Self.valueBytes

    /// The version, the checksum and the number of changes.
    private static let valueBytes = 17
    /// LevelDB's tag for a put, the length of the key, the key, and the length of the value.
    private static let prefix: [UInt8] = [1, 2] + Array(Self.key.readableBytesView) + [UInt8(Self.valueBytes)]

    static var key: ByteBuffer { NodeRecord.unsyncedMarker.key }

    static func value(changes: UInt64) -> ByteBuffer {
        NodeRecord.unsyncedMarker.value(ByteBuffer(integer: changes))
    }

    /// Decodes the marker at the start of a write's `changes`, and returns its count. Returns nil if there is no
    /// marker.
    static func unsyncedChanges(before changes: ArraySlice<UInt8>) -> UInt64? {
        guard changes.count >= Self.bytes, changes.starts(with: Self.prefix) else { return nil }
        let value = ByteBuffer(bytes: changes.dropFirst(Self.prefix.count).prefix(Self.valueBytes))
        // A wrong checksum means that these bytes are not a marker.
        guard let body = try? NodeRecord.unsyncedMarker.body(value) else { return nil }
        return body.getInteger(at: body.readerIndex, as: UInt64.self)
    }
}
