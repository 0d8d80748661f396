public import GyreBase
public import GyreMessages
public import NIOCore

/// The gossiped records of one kind that a node knows, by name.
///
/// Nodes that have exchanged their tables have equal tables and equal hashes.
public struct RecordTable<Record: GossipedRecord>: Equatable, Sendable {
    /// The first byte of the document, which is part of the disk format.
    private enum DocumentVersion: UInt8 {
        case records = 1
        case recordsWithOrigins = 2
    }

    /// The records with their origins.
    public private(set) var contents = RecordBatch<Record>(permanent: [])
    /// The stable hash of the contents. It is equal on nodes that have the same contents.
    public private(set) var hash: UInt64

    /// Creates an empty table.
    public init() { self.hash = StableHash.xxh3(Self.document(of: RecordBatch(permanent: []))) }

    /// The records, sorted by name, at most `Record.countMax`.
    public var records: [Record] { self.contents.records }

    public subscript(_ name: Record.Name) -> Record? { self.contents.index(of: name).map { self.records[$0] } }

    /// Merges permanent records that are sorted by name, and returns whether the table changed.
    public mutating func merge(sorted news: [Record]) -> Bool { self.merge(RecordBatch(permanent: news)) }

    /// Merges a batch, and returns whether the table changed.
    public mutating func merge(_ news: RecordBatch<Record>) -> Bool {
        let merged = self.contents.merged(with: news)
        guard merged != self.contents else { return false }
        self.contents = merged
        self.hash = StableHash.xxh3(Self.document(of: merged))
        return true
    }

    // MARK: - On disk

    /// The table's encoding on disk: a version byte, followed by the records and by their origins if there are any.
    public var document: ByteBuffer { Self.document(of: self.contents) }

    private static func document(of contents: RecordBatch<Record>) -> ByteBuffer {
        var buffer = ByteWriter()
        do {
            if contents.hasOrigins {
                buffer.writeInteger(DocumentVersion.recordsWithOrigins.rawValue)
                try contents.encode(into: &buffer)
            } else {
                buffer.writeInteger(DocumentVersion.records.rawValue)
                try Record.encode(contents.records, into: &buffer)
            }
        } catch {
            preconditionFailure("a table holds \(contents.records.count) records, more than it may")
        }
        return buffer.finish()
    }

    /// Decodes a stored table. The table is empty if `document` is nil.
    public init(document: ByteBuffer?) throws(DecodeError) {
        self.init()
        guard let document else { return }
        var rest = ByteReader(document)
        guard let version = DocumentVersion(rawValue: try rest.readFixed(as: UInt8.self)) else {
            throw .invalid(field: "document version")
        }
        let contents: RecordBatch<Record>
        switch version {
        case .records: contents = RecordBatch(permanent: try Record.list(decoding: &rest))
        case .recordsWithOrigins: contents = try RecordBatch(decoding: &rest)
        }
        try rest.requireEnd()
        _ = self.merge(contents)
    }
}
