package import GyreBase
package import GyreCausality
package import NIOCore

/// Says that a restore has written a version of a key, or was about to. It is the only ground on which a later restore removes the key.
///
/// It is made only for a version that the cluster did not have. Since no client chooses the date of a write, whatever is found later with that
/// date and value came from a restore. Frozen bytes; docs/internals/storage-format.md has them. Pure value.
package struct RestoreNote: Hashable, Sendable {
    /// "GYRN", then the version of the format.
    private static let magic: UInt32 = 0x4759_524E
    private static let version: UInt8 = 1
    /// With the longest name behind it, a page is still a small value.
    private static let pageBytes = 11 << 10
    private static let bucket = RestoreNoteKeys.bucket
    private static let keyStart = RestoreNoteKeys.prefix
    /// Its pages have the notes about properties of buckets. No ring has a partition of that number.
    package static let partitionOfBuckets = Int(UInt32.max)

    package var name: ObjectName
    /// Stands for the date and the value of the version.
    package var fingerprint: UInt64
    /// A node of the cluster that the backup was of. Later backups of it name that node again, also when it was removed.
    package var source: NodeID
    /// When that backup began.
    package var beganMilliseconds: UInt64

    /// Joins the parts.
    package init(name: ObjectName, fingerprint: UInt64, source: NodeID, beganMilliseconds: UInt64) {
        self.name = name
        self.fingerprint = fingerprint
        self.source = source
        self.beganMilliseconds = beganMilliseconds
    }

    /// Stands for the date and the value of a version.
    package static func fingerprint(of version: Version) -> UInt64 {
        StableHash.xxh3(version.value, seed: version.time.rawValue)
    }

    /// Stands for the properties of a bucket, and for which change of it has set them.
    package static func fingerprint(of properties: BucketProperties, counter: UInt64) -> UInt64 {
        var out = ByteWriter()
        properties.encode(into: &out)
        return StableHash.xxh3(out.finish(), seed: counter)
    }

    // MARK: - Pages

    /// The key of a page of the notes about a partition of a backup.
    package static func name(ofPage page: Int, partition: Int) throws -> ObjectName {
        try ObjectName(
            bucket: ByteBuffer(string: Self.bucket), key: ByteBuffer(string: "\(Self.keyStart)\(partition)/\(page)"))
    }

    /// Whether it is the key of a page. Notes are true of their own cluster only, so no backup carries them into another.
    package static func isPage(_ name: ObjectName) -> Bool {
        guard name.bucket.readableBytesView.elementsEqual(Self.bucket.utf8),
            name.key.readableBytesView.starts(with: Self.keyStart.utf8)
        else { return false }
        let numbers = String(buffer: name.key).dropFirst(Self.keyStart.count)
            .split(separator: "/", omittingEmptySubsequences: false)
        return numbers.count == 2 && numbers.allSatisfy { text in UInt32(text).map { "\($0)" == text } ?? false }
    }

    /// Each page is magic and version, and then notes up to its end: name, fingerprint (8), source (8), varint began.
    package static func pages(of notes: some Sequence<RestoreNote>) -> [ByteBuffer] {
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
    package static func list(decoding page: ByteBuffer) throws(DecodeError) -> [RestoreNote] {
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
