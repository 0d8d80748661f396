package import GyreBase

/// A record that every node of the cluster keeps, known by its name: the properties of a bucket, a user.
///
/// A record is never removed, as an older one could then come back.
package protocol GossipedRecord: Hashable, Sendable {
    /// What tells the records of one table apart, and orders them.
    associatedtype Name: Hashable, Comparable, Sendable

    /// The most records in a table and in a message; merges may pass the limit of what can be added, never this.
    static var countMax: Int { get }
    /// The fewest bytes of an encoded record.
    static var encodedBytesMin: Int { get }
    /// What is wrong with records that are not sorted by name, each name once.
    static var disorder: DecodeError { get }

    /// What the record is about.
    var name: Name { get }

    /// What two records of one name say together. Commutative, associative and idempotent.
    func merged(with other: Self) -> Self
    /// Appends the one form that the record has, on the wire and on disk.
    func encode(into buffer: inout ByteWriter)
    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError)
}

extension GossipedRecord {
    /// Appends the count and the records, which are sorted by name; refuses more than `countMax`.
    package static func encode(_ records: [Self], into buffer: inout ByteWriter) throws(DecodeError) {
        guard records.count <= Self.countMax else {
            throw .tooMany(count: UInt64(records.count), countMax: UInt64(Self.countMax))
        }
        buffer.writeVarint(UInt64(records.count))
        for record in records { record.encode(into: &buffer) }
    }

    /// Reads what `encode(_:into:)` wrote; refuses records out of order and two of one name.
    package static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [Self] {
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

/// What nodes tell each other about records that all of them keep; safe to lose, repeat and reorder.
package enum GossipMessage<Record: GossipedRecord>: Hashable, Sendable {
    /// The hash of all I know; answer with all you know if yours differs.
    case digest(UInt64)
    /// Take these in; with `wantsRest`, they are all I know: answer with all you know if that is something else.
    case records([Record], wantsRest: Bool)
}
