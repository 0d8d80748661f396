public import GyreBase
public import NIOCore

/// The ballots of a record are a prefix of its encoding, so that they can be removed without a copy:
///
///     0x02 | varint length | varint count | for each cluster: ID (8), ballot (16), pinned versions | unmarked versions
///
/// A list of versions is a varint count followed by their positions in the record as varints, in ascending order.
extension Ballots {
    /// The first byte of the prefix. No record without ballots begins with it.
    static let firstByte: UInt8 = 0x02
    /// The value of the prefix's length field in the usual case, where one cluster pins a single marked version.
    private static let usualBytes: UInt8 = 28
    /// The size of the whole prefix in the usual case.
    static let usualPrefixBytes = Int(Self.usualBytes) + 2
    static let bytesMax = 16 << 20

    /// Appends the prefix of a record with these versions; nothing if there are no ballots.
    func encode(within versions: [Version], into writer: inout ByteWriter) {
        guard let first = self.entries.first else { return }
        if self.entries.count == 1, versions.count == 1, first.pinned.count == 1, self.unmarked.isEmpty {
            return Self.encodeUsual(first.ballot, of: first.cluster, into: &writer)
        }
        var body = ByteWriter()
        body.writeVarint(UInt64(self.entries.count))
        for entry in self.entries {
            body.writeInteger(entry.cluster.rawValue)
            entry.ballot.encode(into: &body)
            Self.encode(entry.pinned, within: versions, into: &body)
        }
        Self.encode(self.unmarked, within: versions, into: &body)
        writer.writeInteger(Self.firstByte)
        writer.writeCounted(body.finish())
    }

    private static func encode(
        _ dots: some Swift.Collection<Dot>, within versions: [Version], into writer: inout ByteWriter
    ) {
        writer.writeVarint(UInt64(dots.count))
        for index in versions.indices where dots.contains(versions[index].dot) { writer.writeVarint(UInt64(index)) }
    }

    /// Appends the prefix of a record whose only version is marked with this ballot.
    static func encodeUsual(_ ballot: WriteBallot, of cluster: ClusterID, into writer: inout ByteWriter) {
        writer.writeInteger(Self.firstByte)
        writer.writeInteger(Self.usualBytes)
        writer.writeVarint(1)
        writer.writeInteger(cluster.rawValue)
        ballot.encode(into: &writer)
        writer.writeVarint(1)
        writer.writeVarint(0)
        writer.writeVarint(0)
    }

    /// Reads the prefix at the start of `reader`, if there is one. Refuses every form that `encode` does not write.
    init(decoding reader: inout ByteReader, within versions: [Version]) throws(DecodeError) {
        self.init()
        guard try reader.readFixed(as: UInt8.self) == Self.firstByte else { return }
        let length = try reader.readVarint()
        let before = reader.readableBytes
        let count = try reader.readVarint()
        guard (1...UInt64(Self.clustersMax)).contains(count) else { throw .invalid(field: "ballot count") }
        for _ in 0..<count {
            guard let cluster = ClusterID(rawValue: try reader.readFixed()),
                self.entries.last.map({ $0.cluster < cluster }) ?? true
            else { throw .invalid(field: "ballot cluster") }
            let ballot = try WriteBallot(decoding: &reader)
            guard ballot > .zero else { throw .invalid(field: "ballot") }
            let pinned = try Self.dots(decoding: &reader, within: versions)
            self.entries.append(Entry(cluster: cluster, ballot: ballot, pinned: pinned))
        }
        for dot in try Self.dots(decoding: &reader, within: versions) { self.unmarked.append(dot) }
        guard length == UInt64(before - reader.readableBytes), self.unmarked.allSatisfy(self.pins) else {
            throw .invalid(field: "ballots")
        }
    }

    private static func dots(decoding reader: inout ByteReader, within versions: [Version]) throws(DecodeError)
        -> SmallArray<Dot>
    {
        var dots = SmallArray<Dot>()
        var least: UInt64 = 0
        for _ in 0..<(try reader.readVarint()) {
            let index = try reader.readVarint()
            guard index >= least, index < UInt64(versions.count) else { throw .invalid(field: "pinned version") }
            dots.append(versions[Int(index)].dot)
            least = index + 1
        }
        return dots
    }

    /// The length of the ballot prefix, or zero if it is absent or truncated.
    static func prefixBytes(of bytes: UnsafeRawBufferPointer) -> Int {
        guard bytes.first == Self.firstByte else { return 0 }
        var length = 0
        for offset in 1..<min(bytes.count, 5) {
            length |= Int(bytes[offset] & 0x7F) << (7 * (offset - 1))
            if bytes[offset] < 0x80 { return offset + 1 + length <= bytes.count ? offset + 1 + length : 0 }
        }
        return 0
    }

    /// The cluster and ballot of a record whose prefix was written by `encodeUsual`, or nil for any other record.
    static func usual(in record: ByteBuffer) -> (cluster: UInt64, ballot: WriteBallot)? {
        record.withUnsafeReadableBytes { bytes in
            guard bytes.count > Self.usualPrefixBytes, bytes[0] == Self.firstByte, bytes[1] == Self.usualBytes,
                bytes[2] == 1, bytes[27] == 1, bytes[28] == 0, bytes[29] == 0
            else { return nil }
            func word(at offset: Int) -> UInt64 {
                UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            }
            return (word(at: 3), WriteBallot(number: word(at: 11), proposer: word(at: 19)))
        }
    }
}

extension Siblings {
    /// Whether an encoded record has ballots.
    public static func hasBallots(_ record: ByteBuffer) -> Bool {
        record.withUnsafeReadableBytes { $0.first == Ballots.firstByte }
    }

    /// Strips the ballot prefix, which clients cannot read. The result is a slice of `record`.
    public static func withoutBallots(_ record: ByteBuffer) -> ByteBuffer {
        var rest = record
        rest.moveReaderIndex(forwardBy: record.withUnsafeReadableBytes(Ballots.prefixBytes))
        return rest
    }

    /// The ballot of `cluster` in an encoded record; zero if it has none or cannot be read.
    public static func ballot(of cluster: ClusterID, in record: ByteBuffer) -> WriteBallot {
        guard self.hasBallots(record) else { return .zero }
        if let usual = Ballots.usual(in: record) { return usual.cluster == cluster.rawValue ? usual.ballot : .zero }
        return (try? Siblings(encoded: record))?.ballots[cluster] ?? .zero
    }

    /// Whether the ballots of two encoded records certainly let `incoming` replace `stored`. Each record must have either no
    /// ballots or a valid prefix of the usual form.
    static func ballotsAllow(_ incoming: ByteBuffer, toReplace stored: ByteBuffer) -> Bool {
        guard self.hasBallots(incoming) else { return !self.hasBallots(stored) }
        guard let new = Ballots.usual(in: incoming), new.cluster != 0, new.ballot > .zero else { return false }
        guard self.hasBallots(stored) else { return true }
        return Ballots.usual(in: stored).map { $0.cluster == new.cluster && $0.ballot < new.ballot } ?? false
    }
}
