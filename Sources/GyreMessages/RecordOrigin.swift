public import GyreBase

/// Identifies one creation of a gossiped record (docs/internals/access.md#forgetting-removed-records).
public struct RecordOrigin: Hashable, Comparable, Sendable {
    /// The `RecordBatch.latestStamp` after the creation, which orders the origins of one record by age.
    public let stamp: UInt64
    /// A random number that identifies the process that created the record.
    public let series: UInt64
    /// Counts the creations of that process without gaps, so that a set of origins compresses to few ranges.
    public let number: UInt64

    public init(stamp: UInt64, series: UInt64, number: UInt64) {
        self.stamp = stamp
        self.series = series
        self.number = number
    }

    /// Older origins come first.
    public static func < (a: Self, b: Self) -> Bool {
        (a.stamp, a.series, a.number) < (b.stamp, b.series, b.number)
    }
}

extension RecordOrigin: Field {
    public func encode(into writer: inout ByteWriter) {
        writer.writeVarint(self.stamp)
        writer.writeInteger(self.series)
        writer.writeVarint(self.number)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.stamp = try reader.readVarint()
        self.series = try reader.readFixed()
        self.number = try reader.readVarint()
    }
}

/// Issues the origins of one table in one process.
public struct OriginSeries: Sendable {
    private let id: UInt64
    private var count: UInt64 = 0

    /// `id` must not come from the disk, because a disk that is restored from a copy would then repeat origins.
    public init(id: UInt64) { self.id = id }

    mutating func next(stamp: UInt64) -> RecordOrigin {
        self.count += 1
        return RecordOrigin(stamp: stamp, series: self.id, number: self.count)
    }
}

/// The creations that a gossiped record descends from. The record exists until all of them are forgotten.
public struct RecordLineage: Hashable, Sendable {
    /// The origins, oldest first. There are several if the record was created concurrently, or again after a removal.
    public let origins: [RecordOrigin]
    /// The `RecordBatch.latestStamp` after the last change, which orders removed records by age.
    public let stamp: UInt64

    /// The lineage of a record that is never forgotten, because some copy of it may have no origin.
    public static let permanent = RecordLineage(origins: [], stamp: 0)

    public init(origins: [RecordOrigin], stamp: UInt64) {
        self.origins = origins
        self.stamp = stamp
    }

    public var isPermanent: Bool { self.origins.isEmpty }

    /// Merges the lineages of two records that have the same name.
    func merged(with other: RecordLineage) -> RecordLineage {
        if self == other { return self }
        if self.isPermanent || other.isPermanent { return .permanent }
        let origins = Set(self.origins).union(other.origins).sorted()
        return RecordLineage(origins: origins, stamp: max(self.stamp, other.stamp))
    }

    /// Returns the lineage without the `forgotten` origins, or nil if that leaves none.
    func without(_ forgotten: OriginSet) -> RecordLineage? {
        guard self.origins.contains(where: forgotten.contains) else { return self }
        let origins = self.origins.filter { !forgotten.contains($0) }
        return origins.isEmpty ? nil : RecordLineage(origins: origins, stamp: self.stamp)
    }
}

extension RecordLineage: Field {
    /// Appends the origins, and then the stamp unless the lineage is permanent.
    public func encode(into writer: inout ByteWriter) {
        self.origins.encode(into: &writer)
        if !self.isPermanent { writer.writeVarint(self.stamp) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let origins: [RecordOrigin] = try reader.read()
        guard zip(origins, origins.dropFirst()).allSatisfy({ $0 < $1 }) else { throw .invalid(field: "origin order") }
        self.origins = origins
        self.stamp = origins.isEmpty ? 0 : try reader.readVarint()
    }
}
