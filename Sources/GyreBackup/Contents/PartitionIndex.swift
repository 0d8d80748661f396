import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreStorage
import NIOCore

/// A range of bytes in a data file, which is identified by its number.
struct RecordPlace: Hashable, Comparable, Sendable {
    private static let bytesMax: UInt64 = 1 << 31
    private static let offsetMax: UInt64 = 1 << 62

    var file: Int
    var offset: UInt64
    var length: Int

    var end: UInt64 { self.offset + UInt64(self.length) }

    static func < (a: Self, b: Self) -> Bool { (a.file, a.offset, a.length) < (b.file, b.offset, b.length) }

    /// Writes the file number, the offset and the length, as varints.
    func encode(into out: inout ByteWriter) {
        out.writeVarint(UInt64(self.file))
        out.writeVarint(self.offset)
        out.writeVarint(UInt64(self.length))
    }

    /// Decodes what `encode` wrote. A single 0 decodes as nil.
    static func decode(from reader: inout ByteReader) throws(DecodeError) -> RecordPlace? {
        let file = try reader.readVarint()
        guard file > 0 else { return nil }
        let offset = try reader.readVarint()
        let length = try reader.readVarint()
        guard file <= UInt64(UInt32.max), offset <= Self.offsetMax, length <= Self.bytesMax else {
            throw .invalid(field: "place")
        }
        return RecordPlace(file: Int(file), offset: offset, length: Int(length))
    }
}

/// The entry for one object in a partition index.
struct KeptObject: Hashable, Sendable {
    enum Kind: UInt8 {
        /// Only the digest is kept: a page of restore notes, or a deleted object in formats 1 to 6.
        case omitted = 0
        case value = 1
        /// The record of a deleted object. It is kept so that merging it with a stale replica never brings the value back.
        case tombstone = 2
        /// A value that refers to the segments of a long list.
        case longList = 3
    }

    var kind: Kind
    /// The digest of its record.
    var digest: UInt64
    /// The location of the record; nil if `kind` is `omitted`.
    var place: RecordPlace?
    /// When the last value of a key expires; nil if it never does, or if the entry was made before backup format 8.
    var expiry: WallTime?

    /// Whether the object has a value, which a restore writes.
    var hasValue: Bool { self.kind == .value || self.kind == .longList }

    /// Whether the object has a value that is not known to have expired at `time`.
    func hasValue(at time: WallTime) -> Bool { self.hasValue && self.expiry.map { $0 > time } ?? true }
}

extension KeptObject {
    /// Describes a record that has no location in a data file yet. `siblings` is the decoded record.
    init(_ entry: NamedRecord, _ siblings: Siblings, recordsExpiry: Bool) {
        self.digest = RecordDigest(of: entry.record, name: entry.name).rawValue
        if RestoreNote.isPage(entry.name) {
            self.kind = .omitted
        } else if siblings.isDroppable {
            self.kind = .tombstone
        } else {
            self.kind = siblings.versions.segments.isEmpty ? .value : .longList
            if recordsExpiry, entry.name.bucket != SegmentID.bucket, siblings.versions.allSatisfy({ $0.expiry != nil })
            {
                self.expiry = siblings.versions.compactMap(\.expiry).max()
            }
        }
    }
}

/// The index of one partition, which lists each object with the digest and location of its record.
/// docs/internals/storage-format.md specifies the bytes.
struct PartitionIndex: Sendable {
    /// "GYRB".
    private static let magic: UInt32 = 0x4759_5242
    private static let version: UInt8 = 4
    /// The version in which each value also has its expiry, and ordered buckets have their own tokens. Other indexes
    /// keep `version`, which 0.26.0 can read.
    private static let versionWithExpiries: UInt8 = 5
    /// The index versions used by backup formats 1 to 6, in which each index has its own file. They all have the same
    /// layout.
    private static let separateVersions: ClosedRange<UInt8> = 1...3
    private static let filesMax = 1 << 20
    /// The minimum size of an encoded object.
    private static let objectBytesMin = 13

    /// The number of partitions in the cluster (Q).
    let partitionCount: Int
    let partition: Int
    /// The data files that contain the objects' records, by number. They are not part of the encoded index, but come
    /// from the manifest.
    var files: [Int: Manifest.File] = [:]
    /// The partition's objects, in storage order.
    var objects: [(name: ObjectName, object: KeptObject)] = []

    init(partitionCount: Int, partition: Int) {
        self.partitionCount = partitionCount
        self.partition = partition
    }

    /// Whether the index needs `versionWithExpiries`.
    var needsCurrentFormat: Bool {
        self.objects.contains { $0.object.expiry != nil || $0.name.isOrdered && $0.name != $0.name.withEarlierToken }
    }

    var encoded: ByteBuffer {
        let hasExpiries = self.needsCurrentFormat
        var out = ByteWriter()
        out.writeInteger(Self.magic)
        out.writeInteger(hasExpiries ? Self.versionWithExpiries : Self.version)
        out.writeInteger(UInt32(self.partitionCount))
        out.writeInteger(UInt32(self.partition))
        out.writeVarint(UInt64(self.objects.count))
        for (name, object) in self.objects {
            precondition((object.kind == .omitted) == (object.place == nil), "a record without a place")
            name.encode(into: &out)
            out.writeInteger(object.digest)
            out.writeInteger(object.kind.rawValue)
            object.place?.encode(into: &out)
            if hasExpiries, object.hasValue { out.writeVarint(object.expiry.map { max(1, $0.milliseconds) } ?? 0) }
        }
        return out.finish()
    }

    /// Decodes the format that `encoded` produces.
    init(decoding buffer: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(buffer)
        let version = try Self.version(decoding: &reader, among: Self.version...Self.versionWithExpiries)
        try self.init(header: &reader)
        for _ in 0..<(try self.reserveObjects(countedBy: &reader)) {
            let name = try self.nextName(from: &reader, hasEarlierToken: version < Self.versionWithExpiries)
            let digest = try reader.readFixed(as: UInt64.self)
            guard let kind = KeptObject.Kind(rawValue: try reader.readFixed(as: UInt8.self)) else {
                throw .invalid(field: "kind")
            }
            var object = KeptObject(kind: kind, digest: digest)
            if kind != .omitted {
                guard let place = try RecordPlace.decode(from: &reader) else { throw .invalid(field: "place") }
                object.place = place
            }
            if version == Self.versionWithExpiries, object.hasValue {
                let milliseconds = try reader.readVarint()
                if milliseconds > 0 { object.expiry = WallTime(milliseconds: milliseconds) }
            }
            self.objects.append((name, object))
        }
        try reader.requireEnd()
    }

    /// Decodes an index of formats 1 to 6. Without `withObjects`, decodes only its file names. These formats do not
    /// store file sizes, so the sizes are set to 0.
    init(decodingSeparate buffer: ByteBuffer, withObjects: Bool = true) throws(DecodeError) {
        var reader = ByteReader(buffer)
        _ = try Self.version(decoding: &reader, among: Self.separateVersions)
        try self.init(header: &reader)
        let fileCount = try reader.readVarint()
        guard fileCount <= UInt64(Self.filesMax) else { throw .invalid(field: "files") }
        for position in 0..<Int(fileCount) {
            self.files[position + 1] = Manifest.File(name: try Manifest.File.name(decoding: &reader), bytes: 0)
        }
        guard withObjects else { return }
        for _ in 0..<(try self.reserveObjects(countedBy: &reader)) {
            let name = try self.nextName(from: &reader, hasEarlierToken: true)
            let digest = try reader.readFixed(as: UInt64.self)
            let place = try RecordPlace.decode(from: &reader)
            if let place, self.files[place.file] == nil { throw .invalid(field: "place") }
            self.objects.append(
                (name, KeptObject(kind: place == nil ? .omitted : .value, digest: digest, place: place)))
        }
        try reader.requireEnd()
    }

    private static func version(decoding reader: inout ByteReader, among versions: ClosedRange<UInt8>)
        throws(DecodeError) -> UInt8
    {
        guard try reader.readFixed(as: UInt32.self) == Self.magic else { throw .invalid(field: "magic") }
        let version = try reader.readFixed(as: UInt8.self)
        guard versions.contains(version) else { throw .invalid(field: "version") }
        return version
    }

    private init(header reader: inout ByteReader) throws(DecodeError) {
        self.partitionCount = Int(try reader.readFixed(as: UInt32.self))
        self.partition = Int(try reader.readFixed(as: UInt32.self))
    }

    private mutating func reserveObjects(countedBy reader: inout ByteReader) throws(DecodeError) -> Int {
        let count = try reader.readVarint()
        guard count <= UInt64(reader.readableBytes / Self.objectBytesMin) else { throw .truncated }
        self.objects.reserveCapacity(Int(count))
        return Int(count)
    }

    /// The order and the digests of an index depend on the tokens that its writer used.
    private func nextName(from reader: inout ByteReader, hasEarlierToken: Bool) throws(DecodeError) -> ObjectName {
        var name = try ObjectName(decoding: &reader)
        if hasEarlierToken, name.isOrdered { name = name.withEarlierToken }
        if let last = self.objects.last, last.name >= name { throw .invalid(field: "order") }
        return name
    }
}
