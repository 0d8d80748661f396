import GyreBase
import GyreCausality
import NIOCore

/// Where a record lies: in which of the files that an index names, from where on, and how long.
struct RecordPlace: Hashable, Sendable {
    var file: Int
    var offset: UInt64
    var length: Int
}

/// An object of a partition as a backup knows it.
struct KeptObject: Hashable, Sendable {
    /// The digest of its record.
    var digest: UInt64
    /// Where the record lies; nil for one that says nothing but that the object was deleted, and for the notes of restores.
    var place: RecordPlace?
}

/// What one partition held: each object with the digest and the place of its record. Frozen bytes; docs/internals/storage-format.md has them.
struct PartitionIndex: Sendable {
    /// "GYRB", then the version of the format.
    static let magic: UInt32 = 0x4759_5242
    /// The `recordFormat` of each version of the index, starting with version 1. The layout is the same in all of them, but an older
    /// program must not continue an incremental backup from records that it cannot read.
    private static let recordFormats: [FormatVersion] = [.first, .ballots, .largeValues]
    private static let fileNameBytesMax = 255
    private static let filesMax = 1 << 20
    private static let recordBytesMax: UInt64 = 1 << 31

    /// Q of the cluster, and the partition.
    let partitionCount: Int
    let partition: Int
    /// The newest format that one of the records may require.
    var recordFormat = FormatVersion.first
    /// The names of the files with the records.
    var files: [String] = []
    /// In storage order.
    var objects: [(name: ObjectName, object: KeptObject)] = []

    init(partitionCount: Int, partition: Int) {
        self.partitionCount = partitionCount
        self.partition = partition
    }

    /// Magic, version, Q and partition (4 each), names of files, then the objects: name, digest, 0 for a deleted one or else 1 and the
    /// number of its file, offset, length.
    var encoded: ByteBuffer {
        var out = ByteWriter()
        out.writeInteger(Self.magic)
        out.writeInteger(UInt8(Self.recordFormats.count { $0 <= self.recordFormat }))
        out.writeInteger(UInt32(self.partitionCount))
        out.writeInteger(UInt32(self.partition))
        out.writeVarint(UInt64(self.files.count))
        for file in self.files { out.writeCounted(file) }
        out.writeVarint(UInt64(self.objects.count))
        for (name, object) in self.objects {
            name.encode(into: &out)
            out.writeInteger(object.digest)
            guard let place = object.place else {
                out.writeVarint(0)
                continue
            }
            out.writeVarint(UInt64(place.file + 1))
            out.writeVarint(place.offset)
            out.writeVarint(UInt64(place.length))
        }
        return out.finish()
    }

    /// Reads what `encoded` is, or only up to the names of the files.
    init(decoding buffer: ByteBuffer, withObjects: Bool = true) throws(DecodeError) {
        var reader = ByteReader(buffer)
        guard try reader.readFixed(as: UInt32.self) == Self.magic else { throw .invalid(field: "magic") }
        let version = Int(try reader.readFixed(as: UInt8.self))
        guard Self.recordFormats.indices.contains(version - 1) else { throw .invalid(field: "version") }
        self.recordFormat = Self.recordFormats[version - 1]
        self.partitionCount = Int(try reader.readFixed(as: UInt32.self))
        self.partition = Int(try reader.readFixed(as: UInt32.self))
        let fileCount = try reader.readVarint()
        guard fileCount <= UInt64(Self.filesMax) else { throw .invalid(field: "files") }
        for _ in 0..<fileCount {
            let name = try reader.readCountedString(bytesMax: Self.fileNameBytesMax)
            // It is put behind the name of a directory.
            guard !name.contains("/"), !name.hasPrefix(".") else { throw .invalid(field: "file") }
            self.files.append(name)
        }
        guard withObjects else { return }
        let count = try reader.readVarint()
        guard count <= UInt64(reader.readableBytes / 13) else { throw .truncated }
        self.objects.reserveCapacity(Int(count))
        for _ in 0..<count {
            let name = try ObjectName(decoding: &reader)
            if let last = self.objects.last, last.name >= name { throw .invalid(field: "order") }
            var object = KeptObject(digest: try reader.readFixed(as: UInt64.self))
            let file = try reader.readVarint()
            if file > 0 {
                let offset = try reader.readVarint()
                let length = try reader.readVarint()
                guard file <= fileCount, length <= Self.recordBytesMax, offset <= UInt64(Int64.max) else {
                    throw .invalid(field: "place")
                }
                object.place = RecordPlace(file: Int(file) - 1, offset: offset, length: Int(length))
            }
            self.objects.append((name, object))
        }
        try reader.requireEnd()
    }
}
