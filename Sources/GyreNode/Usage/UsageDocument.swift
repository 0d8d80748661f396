import GyreBase
import GyreCausality
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// The document that preserves a `UsageTable` across a restart. Its format is frozen
/// (docs/internals/storage-format.md).
///
/// It records the root of each partition's Merkle tree, and is valid only for partitions whose root is unchanged at the
/// next start. It is therefore safe even if another program version has changed the store since.
extension UsageTable {
    private static let version: UInt8 = 1
    /// The version that adds the number of restore notes to each partition.
    private static let versionWithNotes: UInt8 = 2

    /// Encodes the table. `root` returns the root of a partition's tree, or nil if it has none.
    func document(mayCountNotes: Bool, root: (Int) -> UInt64?) -> ByteBuffer {
        let countsNotes = mayCountNotes && self.partitions.contains { $0?.hasNotesBucket == true }
        var writer = ByteWriter()
        writer.writeInteger(countsNotes ? Self.versionWithNotes : Self.version)
        writer.writeVarint(UInt64(self.shape.partitionCount))
        writer.writeVarint(self.soonest)
        writer.writeVarint(self.place.ending.rawValue)
        writer.writeVarint(self.place.name == nil ? 0 : 1)
        if let name = self.place.name { name.encode(into: &writer) }
        for (partition, usage) in self.partitions.enumerated() {
            guard let usage, usage.isExact, let root = root(partition) else { continue }
            writer.writeVarint(UInt64(partition))
            writer.writeInteger(root)
            usage.encode(into: &writer)
            if countsNotes { writer.writeVarint(UInt64(clamping: usage.restoreNotes)) }
        }
        return writer.finish()
    }

    /// Loads the partitions whose root is unchanged from a document. An invalid document leaves the table unchanged.
    mutating func read(_ document: ByteBuffer, root: (Int) -> UInt64?) throws(DecodeError) {
        var rest = ByteReader(document)
        let version = try rest.readFixed(as: UInt8.self)
        guard version == Self.version || version == Self.versionWithNotes,
            try rest.readVarint() == UInt64(self.shape.partitionCount)
        else { throw .invalid(field: "usage version") }
        var read = UsageTable(shape: self.shape)
        read.soonest = try rest.readVarint()
        let ending = Ending(rawValue: try rest.readVarint())
        let name = try rest.readNumber(below: 2) == 1 ? try ObjectName(decoding: &rest).copied : nil
        read.place = EndingPlace(ending, name)
        while rest.readableBytes > 0 {
            let partition = try rest.readNumber(below: self.shape.partitionCount)
            let isTrue = try rest.readFixed(as: UInt64.self) == root(partition)
            var usage = try PartitionUsage(decoding: &rest)
            if version == Self.versionWithNotes {
                usage.restoreNotes = try rest.readNumber(below: PartitionUsage.numberMax)
            }
            guard isTrue else { continue }
            read.set(partition, to: usage)
            if version == Self.version, usage.hasNotesBucket { read.want(partition) }
        }
        self = read
    }
}

extension PartitionUsage {
    /// The limit on decoded counts. Real counts are far below it, and sums of such numbers cannot overflow.
    fileprivate static let numberMax = 1 << 46

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeVarint(UInt64(self.rows.count))
        for row in self.rows {
            writer.writeCounted(row.bucket)
            for number in [row.usage.keys, row.usage.expiring, row.usage.bytes] {
                writer.writeVarint(UInt64(clamping: number))
            }
            writer.writeInteger(row.usage.mark)
        }
        writer.writeVarint(UInt64(self.mixed.count))
        for (digest, mixed) in self.mixed.sorted(by: { $0.key < $1.key }) {
            writer.writeCounted(mixed.bucket)
            for number in [digest, mixed.token.rawValue, mixed.end, mixed.endByRules] { writer.writeInteger(number) }
        }
        writer.writeVarint(UInt64(self.floor))
        writer.writeVarint(UInt64(self.largest.count))
        for key in self.largest {
            key.name.encode(into: &writer)
            writer.writeInteger(key.footprint.bytes)
            writer.writeInteger(key.footprint.kind?.rawValue ?? 0)
            writer.writeVarint(key.footprint.hasMixedEnds ? 1 : key.footprint.isLargeCollection ? 2 : 0)
            for number in [key.footprint.end, key.footprint.endByRules] { writer.writeInteger(number) }
        }
    }

    fileprivate init(decoding rest: inout ByteReader) throws(DecodeError) {
        self.init()
        for _ in 0..<(try rest.readNumber(below: Self.numberMax)) {
            let bucket = try rest.readCounted(bytesMax: ObjectName.bucketBytesMax)
            var row = Row(bucket: ByteBuffer(bytes: bucket.readableBytesView))
            row.usage.keys = try rest.readNumber(below: Self.numberMax)
            row.usage.expiring = try rest.readNumber(below: Self.numberMax)
            row.usage.bytes = try rest.readNumber(below: Self.numberMax)
            row.usage.mark = try rest.readFixed()
            if let last = self.rows.last, !Self.precedes(last.bucket, bucket) { throw .invalid(field: "usage bucket") }
            self.rows.append(row)
        }
        for _ in 0..<(try rest.readNumber(below: Self.numberMax)) {
            guard let row = self.row(of: try rest.readCounted(bytesMax: ObjectName.bucketBytesMax)) else {
                throw .invalid(field: "usage bucket")
            }
            let digest = try rest.readFixed(as: UInt64.self)
            self.mixed[digest] = Mixed(
                bucket: self.rows[row].bucket, token: Token(rawValue: try rest.readFixed()), end: try rest.readFixed(),
                endByRules: try rest.readFixed())
        }
        self.floor = UInt32(try rest.readNumber(below: 1 << 32))
        for _ in 0..<(try rest.readNumber(below: Self.numberMax)) {
            let name = try ObjectName(decoding: &rest).copied
            var footprint = Footprint()
            footprint.bytes = try rest.readFixed()
            footprint.kind = Collection.Kind(rawValue: try rest.readFixed())
            let form = try rest.readNumber(below: 3)
            footprint.hasMixedEnds = form == 1
            footprint.isLargeCollection = form == 2
            footprint.end = try rest.readFixed()
            footprint.endByRules = try rest.readFixed()
            self.largest.append(LargeKey(name: name, footprint: footprint))
        }
    }
}
