public import GyreBase
public import GyreCausality
public import NIOCore

/// Records that a restore has written, or was about to write, a version of a key. A later restore removes a key only if
/// it has such a note.
///
/// A note is made only for a version that the cluster did not have. Clients cannot choose the timestamp of a write, so
/// any version found later with that timestamp and value came from a restore. The encoding must never change (see
/// docs/internals/storage-format.md).
public struct RestoreNote: Hashable, Sendable {
    /// "GYRN", then the version of the format.
    private static let magic: UInt32 = 0x4759_524E
    private static let version: UInt8 = 1
    /// No further note is added to a page once it has this size. The size is chosen so that a page stays a small value
    /// even if its last note has the longest possible name.
    private static let pageBytes = 11 << 10
    private static let bucket = RestoreNoteKeys.bucket
    private static let keyStart = RestoreNoteKeys.prefix
    /// The pseudo-partition whose pages contain the notes about bucket properties. No real partition has this number.
    public static let partitionOfBuckets = Int(UInt32.max)

    public var name: ObjectName
    /// A hash of the timestamp and the value of the version.
    public var fingerprint: UInt64
    /// The ID of one node of the cluster that was backed up, which identifies that cluster. Later backups of the
    /// cluster also list this node, even after its removal.
    public var source: NodeID
    /// When the backup began.
    public var beganMilliseconds: UInt64

    public init(name: ObjectName, fingerprint: UInt64, source: NodeID, beganMilliseconds: UInt64) {
        self.name = name
        self.fingerprint = fingerprint
        self.source = source
        self.beganMilliseconds = beganMilliseconds
    }

    /// Hashes the timestamp and the value of a version.
    public static func fingerprint(of version: Version) -> UInt64 {
        StableHash.xxh3(version.value, seed: version.time.rawValue)
    }

    /// Hashes the properties of a bucket and the counter of the change that set them.
    public static func fingerprint(of properties: BucketProperties, counter: UInt64) -> UInt64 {
        var out = ByteWriter()
        properties.encode(into: &out)
        return StableHash.xxh3(out.finish(), seed: counter)
    }

    // MARK: - Pages

    /// The key that stores one page of the notes for one partition of a backup.
    public static func name(ofPage page: Int, partition: Int) throws -> ObjectName {
        try ObjectName(
            bucket: ByteBuffer(string: Self.bucket), key: ByteBuffer(string: "\(Self.keyStart)\(partition)/\(page)"))
    }

    /// Whether `name` is the key of a page. Notes are valid only in their own cluster, so backups do not carry them to
    /// another.
    public static func isPage(_ name: ObjectName) -> Bool {
        guard name.bucket.readableBytesView.elementsEqual(Self.bucket.utf8),
            name.key.readableBytesView.starts(with: Self.keyStart.utf8)
        else { return false }
        let numbers = String(buffer: name.key).dropFirst(Self.keyStart.count)
            .split(separator: "/", omittingEmptySubsequences: false)
        return numbers.count == 2 && numbers.allSatisfy { text in UInt32(text).map { "\($0)" == text } ?? false }
    }

    /// Encodes notes as pages. A page has the magic and the version, followed by notes: name, fingerprint (8), source
    /// (8), varint start time.
    public static func pages(of notes: some Sequence<RestoreNote>) -> [ByteBuffer] {
        let sorted = notes.sorted {
            ($0.name, $0.fingerprint, $0.source, $0.beganMilliseconds)
                < ($1.name, $1.fingerprint, $1.source, $1.beganMilliseconds)
        }
        var rest = sorted[...]
        var pages: [ByteBuffer] = []
        while !rest.isEmpty {
            var out = ByteWriter()
            out.writeInteger(Self.magic)
            out.writeInteger(Self.version)
            while out.writerIndex < Self.pageBytes, let note = rest.popFirst() {
                note.name.encode(into: &out)
                out.writeInteger(note.fingerprint)
                out.writeInteger(note.source.rawValue)
                out.writeVarint(note.beganMilliseconds)
            }
            pages.append(out.finish())
        }
        return pages
    }

    /// Reads one of `pages`.
    public static func list(decoding page: ByteBuffer) throws(DecodeError) -> [RestoreNote] {
        var reader = ByteReader(page)
        guard try reader.readFixed(as: UInt32.self) == Self.magic else { throw .invalid(field: "magic") }
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "version") }
        var notes: [RestoreNote] = []
        while reader.readableBytes > 0 {
            notes.append(
                RestoreNote(
                    name: try ObjectName(decoding: &reader), fingerprint: try reader.readFixed(),
                    source: NodeID(rawValue: try reader.readFixed()), beganMilliseconds: try reader.readVarint()))
        }
        return notes
    }
}
