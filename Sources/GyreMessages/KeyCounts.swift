public import GyreBase
public import NIOCore

/// The number of keys of one bucket in each partition that a node owns. This is the answer to the `keyCounts` inquiry,
/// whose body is the name of the bucket.
public struct KeyCounts: Hashable, Sendable {
    /// The keys in one partition.
    public struct Count: Hashable, Sendable {
        /// The number of keys that a read would find.
        public let keys: Int
        /// The sum of the keys' tokens, which reveals whether two owners have different keys.
        public let mark: UInt64

        public init(keys: Int, mark: UInt64) { (self.keys, self.mark) = (keys, mark) }
    }

    private static let partitionsMax = 65_536
    private static let ownersMax = 1_024

    /// The hash of the ring that the node uses for reads.
    public let ring: UInt64
    /// R of the bucket.
    public let needed: Int
    /// The other owners that the node can reach.
    public let owners: [NodeID]
    /// One entry for each partition; nil if the node does not own the partition or cannot count it.
    public let counts: [Count?]

    public init(ring: UInt64, needed: Int, owners: [NodeID], counts: [Count?]) {
        (self.ring, self.needed, self.owners, self.counts) = (ring, needed, owners, counts)
    }

    /// The encoding: ring (8 bytes), R (1), a varint count of owners, the owners (8 each), and varint Q. Each partition
    /// then has a varint that is 0 for nil, or else its key count plus one. If the partition has keys, its mark (8)
    /// follows.
    public var encoded: ByteBuffer {
        var writer = ByteWriter(capacity: 32 + 8 * self.owners.count + 11 * self.counts.count)
        writer.writeInteger(self.ring)
        writer.writeInteger(UInt8(clamping: self.needed))
        writer.writeVarint(UInt64(self.owners.count))
        for owner in self.owners { writer.writeInteger(owner.rawValue) }
        writer.writeVarint(UInt64(self.counts.count))
        for count in self.counts {
            writer.writeVarint(count.map { UInt64(clamping: $0.keys) + 1 } ?? 0)
            if let count, count.keys > 0 { writer.writeInteger(count.mark) }
        }
        return writer.finish()
    }

    /// Decodes `encoded`.
    public init(encoded: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(encoded)
        let (ring, needed) = (try reader.readFixed(as: UInt64.self), try reader.readFixed(as: UInt8.self))
        var owners: [NodeID] = []
        for _ in 0..<(try reader.readNumber(below: Self.ownersMax + 1)) {
            owners.append(NodeID(rawValue: try reader.readFixed(as: UInt64.self)))
        }
        var counts: [Count?] = []
        for _ in 0..<(try reader.readNumber(below: Self.partitionsMax + 1)) {
            // The limit prevents the sum over all partitions from overflowing.
            let keys = try reader.readNumber(below: 1 << 46) - 1
            let mark = keys > 0 ? try reader.readFixed(as: UInt64.self) : 0
            counts.append(keys < 0 ? nil : Count(keys: keys, mark: mark))
        }
        try reader.requireEnd()
        guard needed > 0, counts.count > 1, counts.count.nonzeroBitCount == 1 else {
            throw .invalid(field: "key counts")
        }
        self.init(ring: ring, needed: Int(needed), owners: owners, counts: counts)
    }
}

extension ByteReader {
    /// Reads a varint. Throws unless it is less than `end`.
    public mutating func readNumber(below end: Int) throws(DecodeError) -> Int {
        let number = try self.readVarint()
        guard number < UInt64(end) else { throw .tooMany(count: number, countMax: UInt64(end - 1)) }
        return Int(number)
    }
}
