public import GyreBase

/// A named record that every node of the cluster stores, such as the properties of a bucket or a user.
///
/// A removal leaves an empty record, because an older version could otherwise come back. `RecordBatch` decides when
/// that record can be dropped.
public protocol GossipedRecord: Hashable, Sendable {
    /// The key that identifies and orders the records of one table.
    associatedtype Name: Hashable, Comparable, Sendable

    /// The hard limit on records in a table or a message. Requests to add a record are refused at a lower limit, but
    /// merging the tables of two nodes can exceed that lower limit.
    static var countMax: Int { get }
    /// The minimum size of an encoded record.
    static var encodedBytesMin: Int { get }
    /// The error for records that are not sorted by name or have duplicate names.
    static var disorder: DecodeError { get }

    var name: Name { get }
    /// Whether the record only marks a removal.
    var isRemoved: Bool { get }
    /// Whether a record of this name can ever be removed. Only such a record needs an origin.
    var isRemovable: Bool { get }

    /// Merges two records with the same name. The merge must be commutative, associative and idempotent.
    func merged(with other: Self) -> Self
    /// Appends the canonical encoding, which is used on the wire and on disk.
    func encode(into buffer: inout ByteWriter)
    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError)
}

extension GossipedRecord {
    public var isRemovable: Bool { true }

    /// Appends the count and the records, which are sorted by name; refuses more than `countMax`.
    public static func encode(_ records: [Self], into buffer: inout ByteWriter) throws(DecodeError) {
        guard records.count <= Self.countMax else {
            throw .tooMany(count: UInt64(records.count), countMax: UInt64(Self.countMax))
        }
        buffer.writeVarint(UInt64(records.count))
        for record in records { record.encode(into: &buffer) }
    }

    /// Reads what `encode(_:into:)` wrote. Throws if the records are not sorted or have duplicate names.
    public static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [Self] {
        let count = try buffer.readVarint()
        guard count <= UInt64(Self.countMax) else {
            throw .tooMany(count: count, countMax: UInt64(Self.countMax))
        }
        guard Int(count) * Self.encodedBytesMin <= buffer.readableBytes else { throw .truncated }
        var records: [Self] = []
        records.reserveCapacity(Int(count))
        for _ in 0..<count {
            let record = try Self(decoding: &buffer)
            if let last = records.last, last.name >= record.name { throw Self.disorder }
            records.append(record)
        }
        return records
    }
}

/// A message that replicates a table of gossiped records. It is safe to lose, repeat and reorder.
public enum GossipMessage<Record: GossipedRecord>: Hashable, Sendable {
    /// The hash of the sender's table. If the receiver's hash differs, it answers with its whole table.
    case digest(UInt64)
    /// Records to merge. If `wantsRest` is true, they are the sender's whole table, and a receiver with a different
    /// table sends its table back.
    case records([Record], wantsRest: Bool)
    /// Like `records`, for a table that has origins.
    case recordsWithOrigins(RecordBatch<Record>, wantsRest: Bool)

    /// Creates the message in the oldest format that can represent `batch`.
    public init(_ batch: RecordBatch<Record>, wantsRest: Bool) {
        if batch.hasOrigins {
            self = .recordsWithOrigins(batch, wantsRest: wantsRest)
        } else {
            self = .records(batch.records, wantsRest: wantsRest)
        }
    }
}
