import GyreBase
import GyreCausality
import GyreMessages

/// The last byte of `replicate` has the role of the record in its high four bits, and the `DiskNeed` in the low four.
/// The byte is omitted if it is zero. Depending on the role, the receiver does the following:
///
/// - 0 copy: merges the record. This is the role of all repairs, and of all writes to keys that are not strict.
/// - 1 proposal: accepts the ballot of the record, unless it has stored or promised a higher one
/// - 2 confirmation: accepts the ballot only while the lock under which it promised that ballot is held
/// - 3 reaffirmation: as 2, but the replica does not report it to the change feed
///
/// A proposal has four additional outcomes:
///
/// - 6 superseded: Not stored. The receiver stores a higher ballot, and has never seen the proposed versions.
/// - 7 outbid: Not stored. The receiver has promised a higher ballot.
/// - 8 uncounted: Stored, but not counted toward the majority, because the receiver is being rebuilt.
/// - 9 overwritten: Not stored. The receiver stores a higher ballot, and may have had the proposed versions before.
extension RecordRole {
    /// Appends the last byte of `replicate`: the role in the high four bits, and the disk need in the low four. The byte
    /// is omitted if it is zero.
    func encodeLast(with need: DiskNeed, into buffer: inout ByteWriter) {
        let byte = self.rawValue << 4 | need.rawValue
        if byte != 0 { buffer.writeInteger(byte) }
    }

    /// Reads what `encodeLast` wrote.
    static func decodeLast(from buffer: inout ByteReader) throws(DecodeError) -> (RecordRole, DiskNeed) {
        guard buffer.readableBytes > 0 else { return (.copy, .addition) }
        let byte = try buffer.readFixed(as: UInt8.self)
        guard byte != 0, let need = DiskNeed(rawValue: byte & 0x0F) else { throw .invalid(field: "disk need") }
        guard let role = RecordRole(rawValue: byte >> 4) else { throw .invalid(field: "record role") }
        return (role, need)
    }
}

extension WriteBallot {
    private static let encodedBytes = 16

    /// Reads the optional ballot at the end of a message. Returns zero if it is absent, because the encoder omits a
    /// zero ballot.
    static func decodeLast(from buffer: inout ByteReader) throws(DecodeError) -> WriteBallot {
        guard buffer.readableBytes >= Self.encodedBytes else { return .zero }
        let ballot = try WriteBallot(decoding: &buffer)
        guard ballot > .zero else { throw .invalid(field: "ballot") }
        return ballot
    }
}

/// A promise has the following flags. Flags 4 and 8 are mutually exclusive, and without either, the answer is a digest.
///
/// - 1: The promise outlives the lock.
/// - 2: Acquire the lock if it is free. The grant is then a u32 maximum time in ms, instead of the u64 number of a held
///   lock.
/// - 4: Answer with the record.
/// - 8: Answer with the record. A journal mark follows, and only the journal entries after it are returned.
extension PromiseRequest {
    private enum Flag {
        // On the wire; never renumber.
        static let firm: UInt8 = 0x01
        static let wantsGrant: UInt8 = 0x02
        /// At most one of these two is set. Without either, the digest is wanted.
        static let record: UInt8 = 0x04
        static let tail: UInt8 = 0x08
    }

    /// Appends the name, the ballot, the flags, and the grant: 8 bytes for `held` or 4 for `wanted`. If `depth` is
    /// `tail`, its journal mark follows.
    func encodeAfterTag(into buffer: inout ByteWriter) {
        self.name.encode(into: &buffer)
        self.ballot.encode(into: &buffer)
        var flags = self.isFirm ? Flag.firm : 0
        if case .wanted = self.grant { flags |= Flag.wantsGrant }
        switch self.depth {
        case .digest: break
        case .record: flags |= Flag.record
        case .tail: flags |= Flag.tail
        }
        buffer.writeInteger(flags)
        switch self.grant {
        case .held(let number): buffer.writeInteger(number)
        case .wanted(let milliseconds): buffer.writeInteger(milliseconds)
        }
        if case .tail(let mark) = self.depth { mark.encode(into: &buffer) }
    }

    /// Reads what `encodeAfterTag` wrote.
    init(tag: UInt64, decoding buffer: inout ByteReader) throws(DecodeError) {
        let name = try ObjectName(decoding: &buffer)
        let ballot = try WriteBallot(decoding: &buffer)
        let flags = try buffer.readFixed(as: UInt8.self)
        let grant: Grant =
            if flags & Flag.wantsGrant == 0 {
                .held(try buffer.readFixed())
            } else {
                .wanted(milliseconds: try buffer.readFixed())
            }
        let depth: Depth
        switch flags & ~(Flag.firm | Flag.wantsGrant) {
        case 0: depth = .digest
        case Flag.record: depth = .record
        case Flag.tail: depth = .tail(after: try JournalMark(decoding: &buffer))
        default: throw .invalid(field: "promise flags")
        }
        self.init(tag: tag, name: name, ballot: ballot, grant: grant, depth: depth, isFirm: flags & Flag.firm != 0)
    }
}
