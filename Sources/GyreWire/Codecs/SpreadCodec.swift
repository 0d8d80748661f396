import GyreBase
import GyreMessages

private enum Kind {
    // On the wire; never renumber.
    static let digest: UInt8 = 1
    static let records: UInt8 = 2
}

extension GossipMessage {
    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .digest(let hash):
            buffer.writeInteger(Kind.digest)
            buffer.writeInteger(hash)
        case .records(let records, let wantsRest):
            buffer.writeInteger(Kind.records)
            buffer.writeFlag(wantsRest)
            try Record.encode(records, into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.digest: self = .digest(try buffer.readFixed(as: UInt64.self))
        case Kind.records:
            let wantsRest = try buffer.readFlag()
            self = .records(try Record.list(decoding: &buffer), wantsRest: wantsRest)
        default: throw .invalid(field: "message about records")
        }
    }
}
