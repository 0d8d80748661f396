package import GyreBase

/// What all nodes of all linked regions know of one region. Pure value.
package struct RegionRecord: GossipedRecord, Field {
    /// Removed regions count too.
    package static let countMax = 1_024
    /// So many regions can be linked, and so many addresses are kept of each.
    package static let (linkedMax, seedsMax) = (16, 8)
    package static let encodedBytesMin = 7
    package static let disorder = DecodeError.invalid(field: "region order")

    /// Tells the cluster from others that have or had the same `region`.
    package let name: UInt64
    /// What people call it.
    package let region: String
    /// Nil while the region is linked.
    package var removal: RemovalCause?
    /// Where it is looked for while none of its nodes answers, and how often that was said.
    package var (seeds, seedsVersion): ([String], UInt64)
    /// Its removed members, sorted: nobody may listen to them.
    package var banned: [NodeID] = []

    /// A linked one.
    package init(name: UInt64, region: String, seeds: [String]) {
        (self.name, self.region, self.seeds, self.seedsVersion) = (name, region, seeds, 0)
    }

    /// Whether the region is unlinked for good.
    package var isRemoved: Bool { self.removal != nil }

    /// Why a text cannot name a region; nil where it can.
    package static func objection(toName text: String) -> String? {
        let isName =
            (1...32).contains(text.utf8.count)
            && text.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-_".utf8.contains)
        return isName && !["default", "none"].contains(text)
            ? nil : "a region name must be 1 to 32 characters (a-z, 0-9, _ and -) and cannot be 'default' or 'none'"
    }

    package func merged(with other: Self) -> Self {
        func rank(_ one: Self) -> (UInt64, String, String) {
            (one.seedsVersion, one.region, one.seeds.joined(separator: " "))
        }
        var later = rank(self) < rank(other) ? other : self
        later.removal = [self.removal, other.removal].compactMap(\.self).max()
        later.banned = later.isRemoved ? [] : Set(self.banned + other.banned).sorted()
        return later
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.name, self.region, self.removal?.rawValue ?? 0, self.seeds, self.seedsVersion, self.banned)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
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
