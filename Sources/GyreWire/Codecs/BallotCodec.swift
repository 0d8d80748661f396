import GyreBase
import GyreCausality
import GyreMessages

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

extension PromiseRequest {
    private enum Flag {
        // On the wire; never renumber.
        static let firm: UInt8 = 0x01
        static let wantsGrant: UInt8 = 0x02
        /// At most one of these two is set. Without either, the digest is wanted.
        static let record: UInt8 = 0x04
        static let tail: UInt8 = 0x08
    }

    /// Appends the name, the ballot, the flags, the grant's number (8) or milliseconds (4), and the mark of a tail.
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
