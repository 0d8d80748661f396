import GyreBase
import GyreMessages

private enum Kind {
    // On the wire; never renumber.
    static let digest: UInt8 = 1
    static let records: UInt8 = 2
    static let recordsWithOrigins: UInt8 = 3
}

/// On the wire, by type:
///
/// - 1 digest: u64 hash
/// - 2 records: flag wants rest, list of records
/// - 3 records with origins: flag wants rest, and a `RecordBatch` as it is stored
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
        case .recordsWithOrigins(let batch, let wantsRest):
            buffer.writeInteger(Kind.recordsWithOrigins)
            buffer.writeFlag(wantsRest)
            try batch.encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.digest: self = .digest(try buffer.readFixed(as: UInt64.self))
        case Kind.records:
            let wantsRest = try buffer.readFlag()
            self = .records(try Record.list(decoding: &buffer), wantsRest: wantsRest)
        case Kind.recordsWithOrigins:
            let wantsRest = try buffer.readFlag()
            self = .recordsWithOrigins(try RecordBatch(decoding: &buffer), wantsRest: wantsRest)
        default: throw .invalid(field: "message about records")
        }
    }
}
