public import GyreBase
import GyreMerkle
import GyreMessages
public import NIOCore

/// The document that preserves `BucketLeaves` across a restart. Its format is frozen
/// (docs/internals/storage-format.md).
///
/// It records the root of each partition's Merkle tree, and is valid only for partitions whose root is unchanged at the
/// next start. It therefore never needs to be deleted, even if another program version has changed the store since.
extension BucketLeaves {
    private static let version: UInt8 = 1
    /// A larger document is not written, and the next incarnation scans the store instead.
    public static let documentBytesMax = 64 << 20

    /// Encodes the index, or returns nil if the document would be too large. `root` returns the root of a partition's
    /// tree, or nil if it has none.
    public func document(root: (Int) -> UInt64?) -> ByteBuffer? {
        var writer = ByteWriter()
        writer.writeInteger(Self.version)
        writer.writeInteger(UInt32(self.shape.partitionCount))
        let names = BucketSets.own.compactMap { set in self.sets.names[set].map { (set, $0) } }
        writer.writeVarint(UInt64(names.count))
        for (set, name) in names {
            writer.writeVarint(UInt64(set))
            writer.writeCounted(name)
        }
        let crowded = self.sets.isCrowded.indices.filter { self.sets.isCrowded[$0] }
        writer.writeVarint(UInt64(crowded.count))
        for set in crowded { writer.writeVarint(UInt64(set)) }
        for partition in self.counts.indices where self.nextLeaf(of: partition) == nil {
            guard let root = root(partition) else { continue }
            guard writer.writerIndex <= Self.documentBytesMax else { return nil }
            writer.writeVarint(UInt64(partition))
            writer.writeInteger(root)
            writer.writeVarint(UInt64(self.counts[partition].count))
            var previous: UInt32 = 0
            for count in self.counts[partition] {
                writer.writeVarint(UInt64(count.place - previous))
                writer.writeVarint(UInt64(count.count))
                previous = count.place
            }
        }
        return writer.finish()
    }

    /// Loads the partitions whose root is unchanged from a document. An invalid document leaves the index unchanged.
    public mutating func read(_ document: ByteBuffer, root: (Int) -> UInt64?) throws(DecodeError) {
        var rest = ByteReader(document)
        guard try rest.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "leaves version") }
        guard try rest.readFixed(as: UInt32.self) == UInt32(self.shape.partitionCount) else {
            throw .invalid(field: "leaves partition count")
        }
        var read = BucketLeaves(shape: self.shape)
        for _ in 0..<(try rest.readNumber(below: BucketSets.own.upperBound)) {
            let set = try rest.readNumber(below: BucketSets.own.upperBound)
            let name = try rest.readCounted(bytesMax: ObjectName.bucketBytesMax)
            guard read.sets.restore(set, to: name) else { throw .invalid(field: "leaves bucket") }
        }
        for _ in 0..<(try rest.readNumber(below: BucketSets.shared.upperBound)) {
            read.sets.noteCrowded(try rest.readNumber(below: BucketSets.shared.upperBound))
        }
        var next = 0
        while rest.readableBytes > 0 {
            let partition = try rest.readNumber(below: self.shape.partitionCount)
            guard partition >= next else { throw .invalid(field: "leaves partition") }
            next = partition + 1
            let isTrue = try rest.readFixed(as: UInt64.self) == root(partition)
            let counts = try read.readCounts(&rest)
            guard isTrue else { continue }
            for count in counts { read.sets.grow(count.set) }
            read.counts[partition] = counts
            read.nextLeaves[partition] = MerkleShape.leavesPerPartition
        }
        read.sets.releaseUnused()
        self = read
    }

    private func readCounts(_ rest: inout ByteReader) throws(DecodeError) -> [LeafCount] {
        var counts: [LeafCount] = []
        let end = BucketSets.shared.upperBound * MerkleShape.leavesPerPartition
        var place = -1
        for _ in 0..<(try rest.readNumber(below: Self.countsMax + 1)) {
            let step = try rest.readNumber(below: end)
            let next = max(0, place) + step
            let count = try rest.readNumber(below: LeafCount.countMax + 1)
            guard next > place, next < end, count > 0 else { throw .invalid(field: "leaves count") }
            let entry = LeafCount(set: next >> 10, leaf: next & 1_023, count: count)
            // Reject counts of a dedicated set that belongs to no bucket, because no listing would read them.
            guard !BucketSets.own.contains(entry.set) || self.sets.names[entry.set] != nil else {
                throw .invalid(field: "leaves set")
            }
            counts.append(entry)
            place = next
        }
        return counts
    }
}
