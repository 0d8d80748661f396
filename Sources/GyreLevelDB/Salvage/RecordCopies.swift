import GyreStorage
import GyreSystem
import NIOCore

/// Files with copies of those node records that cannot be recomputed (docs/internals/damage.md#the-nodes-own-records).
///
/// A copy can be a second behind its record, so it is used only after an operator has accepted a loss.
struct RecordCopies {
    struct Copy {
        /// The node's dot lease when the copy was written. A store with a lower one has lost later writes.
        let ceiling: UInt64
        let body: ByteBuffer
    }

    static let records: [NodeRecord] = [.members, .buckets, .ring, .access, .regions, .strictness]

    private let database: LevelDB

    init(of database: LevelDB) { self.database = database }

    /// Returns nil if the copy is missing or damaged.
    func copy(of record: NodeRecord) -> Copy? {
        guard let bytes = try? Files.read(self.path(record)), var body = try? record.body(ByteBuffer(bytes: bytes)),
            let ceiling = body.readInteger(as: UInt64.self)
        else { return nil }
        return Copy(ceiling: ceiling, body: body)
    }

    /// Writes the copies that differ from their records. An unreadable record keeps its copy.
    func update() throws(FileError) {
        for record in Self.records {
            guard let body = self.storedBody(of: record), body != self.copy(of: record)?.body else { continue }
            var contents = self.storedBody(of: .lease) ?? ByteBuffer(integer: UInt64(0))
            contents.writeImmutableBuffer(body)
            try AtomicFile.write(Array(record.value(contents).readableBytesView), to: self.path(record), mode: 0o600)
        }
    }

    /// Returns nil if the record is absent or unreadable.
    func storedBody(of record: NodeRecord) -> ByteBuffer? {
        guard let value = try? self.database.value(record.key) else { return nil }
        return try? record.body(value)
    }

    private func path(_ record: NodeRecord) -> String {
        "\(self.database.path)/RECORD-\(String(record.rawValue, radix: 16, uppercase: true))"
    }
}
