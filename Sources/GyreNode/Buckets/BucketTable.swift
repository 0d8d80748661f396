package import GyreBase
package import GyreMessages
package import NIOCore

/// The kept bucket properties cannot be read although their checksum is right.
package struct BucketDocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong with the bytes.
    package let reason: DecodeError

    /// Wraps what a decoder threw.
    package init(reason: DecodeError) { self.reason = reason }

    /// For a person.
    package var description: String {
        "cannot read the stored bucket properties (\(self.reason)); "
            + "either a newer version of Gyre wrote them or this is a bug"
    }
}

/// The properties of all buckets that one node knows: a map from names to their latest records.
///
/// Pure value with one owner, the node.
package struct BucketTable: Equatable, Sendable, GossipedRecords {
    /// With this many records, a set of one more bucket is refused.
    package static let recordsMax = 1_024

    private var known = RecordTable<BucketRecord>()
    /// Only looked into: its order reaches nothing.
    private var properties: [ByteBuffer: BucketProperties] = [:]

    /// The records, sorted by name, at most `BucketRecord.countMax`.
    package var records: [BucketRecord] { self.known.records }
    /// The stable hash of all records; equal on nodes that agree.
    package var hash: UInt64 { self.known.hash }

    /// No bucket has properties.
    package init() {}

    /// What `records`, sorted by name, say.
    package init(sorted records: [BucketRecord]) { self.merge(sorted: records) }

    /// What requests for `bucket` do differently; nil as a rule. Costs nothing while no bucket has properties.
    package func properties(of bucket: ByteBuffer) -> BucketProperties? {
        self.properties.isEmpty ? nil : self.properties[bucket]
    }

    /// The record of a bucket, set or not.
    package subscript(_ name: BucketName) -> BucketRecord? { self.known[name] }

    /// Takes records in, sorted by name; true when something is news.
    @discardableResult
    package mutating func merge(sorted news: [BucketRecord]) -> Bool {
        guard self.known.merge(sorted: news) else { return false }
        self.noteProperties()
        return true
    }

    private mutating func noteProperties() {
        self.properties = [:]
        for record in self.records where !record.properties.isEmpty {
            self.properties[record.name.bytes] = record.properties
        }
    }

    /// The bytes that keep the table.
    package var document: ByteBuffer { self.known.document }

    /// Reads what `document` wrote; an empty table when nothing was kept.
    package init(document: ByteBuffer?) throws(BucketDocumentError) {
        do { self.known = try RecordTable(document: document) } catch { throw BucketDocumentError(reason: error) }
        self.noteProperties()
    }
}
