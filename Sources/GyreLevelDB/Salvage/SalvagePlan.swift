import GyreBase
import GyreStorage
import NIOCore

/// Everything that a salvage changes. It is on disk before the first change, and executing it twice is harmless. The
/// encoding is frozen (docs/internals/storage-format.md).
struct SalvagePlan: Equatable {
    struct Entry: Equatable {
        let key: ByteBuffer
        let value: ByteBuffer
    }

    private static let version: UInt8 = 1

    /// The number of the directory that keeps what the salvage replaces.
    var number: UInt32 = 0
    /// The tables that are replaced by their patched copies.
    var tables: [UInt64] = []
    /// The entries to delete, with the values that they had.
    var removals: [Entry] = []
    /// The entries to write afterward.
    var additions: [Entry] = []
    /// The whole records of the objects among `removals`.
    var suspects: [SuspectRecord] = []

    init() {}

    mutating func remove(_ record: NodeRecord) {
        self.additions.removeAll { $0.key == record.key }
        self.removals.append(Entry(key: record.key, value: ByteBuffer()))
    }

    mutating func set(_ record: NodeRecord, to body: ByteBuffer) {
        self.additions.append(Entry(key: record.key, value: record.value(body)))
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter()
        writer.writeInteger(Self.version)
        writer.writeInteger(self.number)
        writer.writeVarint(UInt64(self.tables.count))
        for table in self.tables { writer.writeVarint(table) }
        for entries in [self.removals, self.additions] {
            writer.writeVarint(UInt64(entries.count))
            for entry in entries {
                writer.writeCounted(entry.key)
                writer.writeCounted(entry.value)
            }
        }
        writer.writeVarint(UInt64(self.suspects.count))
        for suspect in self.suspects {
            suspect.name.encode(into: &writer)
            writer.writeCounted(suspect.record)
        }
        writer.writeInteger(writer.xxh3(from: 0))
        return writer.finish()
    }

    init(decoding bytes: ByteBuffer) throws(DecodeError) {
        var rest = bytes
        guard let body = rest.readSlice(length: max(0, bytes.readableBytes - 8)),
            rest.readInteger(as: UInt64.self) == body.withUnsafeReadableBytes({ StableHash.xxh3($0) })
        else { throw .checksumMismatch }
        var reader = ByteReader(body)
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "plan version") }
        self.number = try reader.readFixed()
        for _ in 0..<(try reader.readVarint()) { self.tables.append(try reader.readVarint()) }
        self.removals = try Self.entries(&reader)
        self.additions = try Self.entries(&reader)
        for _ in 0..<(try reader.readVarint()) {
            let name = try ObjectName(decoding: &reader)
            self.suspects.append(SuspectRecord(name: name, record: try reader.readCounted(bytesMax: Int(Int32.max))))
        }
        try reader.requireEnd()
    }

    private static func entries(_ reader: inout ByteReader) throws(DecodeError) -> [Entry] {
        var entries: [Entry] = []
        for _ in 0..<(try reader.readVarint()) {
            let key = try reader.readCounted(bytesMax: Int(Int32.max))
            entries.append(Entry(key: key, value: try reader.readCounted(bytesMax: Int(Int32.max))))
        }
        return entries
    }
}
