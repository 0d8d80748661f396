import GyreBase
import GyreMerkle
import NIOCore

/// Lists the data files of a backup and locates the index of each partition. docs/internals/storage-format.md specifies the bytes.
struct Manifest: Hashable, Sendable {
    /// "GYRM".
    private static let magic: UInt32 = 0x4759_524D
    private static let version: UInt8 = 1
    /// The maximum number of buckets that a manifest lists.
    static let bucketsMax = 4_096

    struct File: Hashable, Sendable {
        private static let nameBytesMax = 255

        let name: String
        let bytes: UInt64

        static func name(decoding reader: inout ByteReader) throws(DecodeError) -> String {
            let name = try reader.readCountedString(bytesMax: Self.nameBytesMax)
            // Reject names that could escape the directory to whose path they are appended.
            guard !name.contains("/"), !name.hasPrefix(".") else { throw .invalid(field: "file") }
            return name
        }
    }

    struct Index: Hashable, Sendable {
        let place: RecordPlace
        /// XXH3 of the encoded index.
        let hash: UInt64
    }

    /// The format version that all members of a cluster must support before the backup can be restored into it.
    private static let recordFormat = FormatVersion.previous
    /// The data files by number. A file keeps its number from one backup to the next, so that an unchanged index can be reused.
    var files: [Int: File] = [:]
    /// The `FileTag` that each data file had when it was last known to be intact, by file name.
    var tags: [String: FileTag] = [:]
    /// The number of the next new file. Numbers are never reused, because an index in a checkpoint may still refer to a lost file.
    var nextFile = 1
    /// The buckets that have keys, so that a key can be found without reading all indexes; nil if there are more than `bucketsMax`.
    var buckets: Set<ByteBuffer>?
    /// The location of each partition's index. An entry may be nil only in a checkpoint.
    var indexes: [Index?]

    /// A manifest without files.
    init(partitionCount: Int) { self.indexes = Array(repeating: nil, count: partitionCount) }

    var partitionCount: Int { self.indexes.count }

    /// The data files, sorted by name. Files with equal contents may have one name and several numbers.
    var distinctFiles: [File] { Set(self.files.values).sorted { $0.name < $1.name } }

    /// The contents of `checksums.txt`, as `xxh128sum` writes them.
    var checksums: ByteBuffer {
        let lines = self.distinctFiles.map { file in
            "\(BackupNames.hash(ofDataFile: file.name))  ../\(BackupNames.path(ofDataFile: file.name))\n"
        }
        return ByteBuffer(string: lines.joined())
    }

    /// Forgets the data file at `path` and the indexes in it. The next backup copies their keys again.
    mutating func drop(_ path: String) {
        let files = self.files.filter { BackupNames.path(ofDataFile: $0.value.name) != path }
        self.files = files
        self.indexes = self.indexes.map { index in index.flatMap { files[$0.place.file] == nil ? nil : $0 } }
    }

    var encoded: ByteBuffer {
        var out = ByteWriter()
        out.writeInteger(Self.magic)
        out.writeInteger(Self.version)
        out.writeInteger(Self.recordFormat.rawValue)
        out.writeInteger(UInt32(self.partitionCount))
        out.writeInteger(UInt32(self.nextFile))
        out.writeVarint(UInt64(self.files.count))
        for (number, file) in self.files.sorted(by: { $0.key < $1.key }) {
            out.writeVarint(UInt64(number))
            out.writeCounted(file.name)
            out.writeVarint(file.bytes)
            out.writeInteger(self.tags[file.name]?.rawValue ?? 0)
        }
        out.writeVarint(UInt64(self.buckets.map { $0.count + 1 } ?? 0))
        let buckets = (self.buckets ?? []).sorted {
            $0.readableBytesView.lexicographicallyPrecedes($1.readableBytesView)
        }
        for bucket in buckets { out.writeCounted(bucket) }
        for index in self.indexes {
            guard let index else {
                out.writeVarint(0)
                continue
            }
            index.place.encode(into: &out)
            out.writeInteger(index.hash)
        }
        var bytes = out.finish()
        bytes.writeInteger(StableHash.xxh3(bytes))
        return bytes
    }

    /// Decodes the format that `encoded` produces.
    init(decoding buffer: ByteBuffer) throws(DecodeError) {
        var rest = buffer
        guard rest.readableBytes >= 8, let body = rest.readSlice(length: rest.readableBytes - 8) else {
            throw .truncated
        }
        guard rest.readInteger(as: UInt64.self) == StableHash.xxh3(body) else { throw .invalid(field: "checksum") }
        var reader = ByteReader(body)
        guard try reader.readFixed(as: UInt32.self) == Self.magic else { throw .invalid(field: "magic") }
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "version") }
        // Every supported node reads the records of every backup so far.
        _ = try reader.readFixed(as: UInt16.self)
        let partitionCount = Int(try reader.readFixed(as: UInt32.self))
        guard MerkleShape.partitionCountRange.contains(partitionCount) else { throw .invalid(field: "partitions") }
        self.init(partitionCount: partitionCount)
        self.nextFile = Int(try reader.readFixed(as: UInt32.self))
        guard (1...Int(Int32.max)).contains(self.nextFile) else { throw .invalid(field: "next file") }
        for _ in 0..<(try reader.readVarint()) {
            let number = try reader.readVarint()
            guard (1..<UInt64(self.nextFile)).contains(number) else { throw .invalid(field: "file") }
            let name = try File.name(decoding: &reader)
            self.files[Int(number)] = File(name: name, bytes: try reader.readVarint())
            self.tags[name] = FileTag(rawValue: try reader.readFixed(as: UInt64.self))
        }
        self.buckets = try Self.buckets(decoding: &reader)
        for partition in 0..<partitionCount {
            guard let place = try RecordPlace.decode(from: &reader) else { continue }
            guard let file = self.files[place.file], place.end <= file.bytes else { throw .invalid(field: "index") }
            self.indexes[partition] = Index(place: place, hash: try reader.readFixed(as: UInt64.self))
        }
        try reader.requireEnd()
    }

    private static func buckets(decoding reader: inout ByteReader) throws(DecodeError) -> Set<ByteBuffer>? {
        let countPlusOne = try reader.readVarint()
        guard countPlusOne > 0 else { return nil }
        var buckets: Set<ByteBuffer> = []
        for _ in 1..<countPlusOne { buckets.insert(try reader.readCounted(bytesMax: ObjectName.bucketBytesMax)) }
        return buckets
    }
}
