public import GyreBase
public import GyreMessages
public import NIOCore

/// The stored bucket properties cannot be decoded, although their checksum is correct.
public struct BucketDocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong with the bytes.
    public let reason: DecodeError

    public init(reason: DecodeError) { self.reason = reason }

    public var description: String {
        "cannot read the stored bucket properties (\(self.reason)); "
            + "either a newer version of Gyre wrote them or this is a bug"
    }
}

/// The bucket properties that one node knows, as a map from bucket names to their latest records.
public struct BucketTable: Equatable, Sendable, GossipedRecords {
    /// Once this many buckets have properties, setting properties on another bucket is refused.
    public static let recordsMax = 1_024

    private var known = RecordTable<BucketRecord>()
    /// The properties by bucket name. The dictionary is never iterated, so its order cannot affect behavior.
    private var properties: [ByteBuffer: BucketProperties] = [:]

    /// The records, sorted by name, at most `BucketRecord.countMax`.
    public var records: [BucketRecord] { self.known.records }
    /// The records with their origins.
    public var contents: RecordBatch<BucketRecord> { self.known.contents }
    /// The number of buckets that have properties.
    var customCount: Int { self.properties.count }
    /// The stable hash of all records. It is equal on nodes that have the same records.
    public var hash: UInt64 { self.known.hash }

    /// Creates an empty table.
    public init() {}

    /// Creates a table from `records`, which must be sorted by name.
    public init(sorted records: [BucketRecord]) { self.merge(sorted: records) }

    /// The custom properties of `bucket`, or nil if it has none. No lookup is needed while no bucket has properties.
    public func properties(of bucket: ByteBuffer) -> BucketProperties? {
        self.properties.isEmpty ? nil : self.properties[bucket]
    }

    /// The record of a bucket, even if it sets no properties.
    public subscript(_ name: BucketName) -> BucketRecord? { self.known[name] }

    /// Merges permanent records that are sorted by name, and returns whether the table changed.
    @discardableResult
    public mutating func merge(sorted news: [BucketRecord]) -> Bool { self.merge(RecordBatch(permanent: news)) }

    /// Merges a batch, and returns whether the table changed.
    @discardableResult
    public mutating func merge(_ news: RecordBatch<BucketRecord>) -> Bool {
        guard self.known.merge(news) else { return false }
        self.noteProperties()
        return true
    }

    private mutating func noteProperties() {
        self.properties = [:]
        for record in self.records where !record.properties.isEmpty {
            self.properties[record.name.bytes] = record.properties
        }
    }

    /// The table's encoding on disk.
    public var document: ByteBuffer { self.known.document }

    /// Decodes a stored table. The table is empty if `document` is nil.
    public init(document: ByteBuffer?) throws(BucketDocumentError) {
        do { self.known = try RecordTable(document: document) } catch { throw BucketDocumentError(reason: error) }
        self.noteProperties()
    }
}
