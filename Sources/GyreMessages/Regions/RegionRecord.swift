public import GyreBase

/// The record of one region, which is replicated to all nodes of all linked regions.
public struct RegionRecord: GossipedRecord, Field {
    /// The maximum number of records, including those of removed regions.
    public static let countMax = 1_024
    /// The maximum number of linked regions, and of seed addresses for each region.
    public static let (linkedMax, seedsMax) = (16, 8)
    public static let encodedBytesMin = 7
    public static let disorder = DecodeError.invalid(field: "region order")

    /// A number that distinguishes this cluster from others that have or had the same `region` name.
    public let name: UInt64
    /// The human-readable name of the region.
    public let region: String
    /// Why the region was unlinked; nil while it is linked.
    public var removal: RemovalCause?
    /// The addresses to try while none of the region's nodes answers, and the version of that list.
    public var (seeds, seedsVersion): ([String], UInt64)
    /// The removed members of the region, sorted. Their messages must be ignored.
    public var banned: [NodeID] = []

    /// Creates the record of a linked region.
    public init(name: UInt64, region: String, seeds: [String]) {
        (self.name, self.region, self.seeds, self.seedsVersion) = (name, region, seeds, 0)
    }

    /// Whether the region is permanently unlinked.
    public var isRemoved: Bool { self.removal != nil }

    /// Returns why `text` is not a valid region name, or nil if it is valid.
    public static func objection(toName text: String) -> String? {
        let isName =
            (1...32).contains(text.utf8.count)
            && text.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-_".utf8.contains)
        return isName && !["default", "none"].contains(text)
            ? nil : "a region name must be 1 to 32 characters (a-z, 0-9, _ and -) and cannot be 'default' or 'none'"
    }

    public func merged(with other: Self) -> Self {
        func rank(_ one: Self) -> (UInt64, String, String) {
            (one.seedsVersion, one.region, one.seeds.joined(separator: " "))
        }
        var later = rank(self) < rank(other) ? other : self
        later.removal = [self.removal, other.removal].compactMap(\.self).max()
        later.banned = later.isRemoved ? [] : Set(self.banned + other.banned).sorted()
        return later
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.name, self.region, self.removal?.rawValue ?? 0, self.seeds, self.seedsVersion, self.banned)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.name = try reader.read()
        self.region = try reader.read()
        let removal: UInt64 = try reader.read()
        self.removal = RemovalCause(rawValue: removal)
        guard removal == 0 || self.removal != nil else { throw .invalid(field: "removal cause") }
        (self.seeds, self.seedsVersion, self.banned) = try (reader.read(), reader.read(), reader.read())
        guard Self.objection(toName: self.region) == nil, self.seeds.count <= Self.seedsMax else {
            throw .invalid(field: "region")
        }
    }
}
