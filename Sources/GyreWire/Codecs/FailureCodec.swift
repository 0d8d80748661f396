import GyreBase
import GyreMessages

/// On the wire, a failure is its kind, followed by these fields:
///
/// - unavailable, unknown: u8 needed, u8 got
/// - too large: u8 `Limit`, varint value of the limit
/// - bad request, denied: reason
/// - read-only: text region, flag moving, flag removed, optional reason with the bucket's name
extension Failure {
    /// On the wire; never renumber. The previous release uses the numbers up to 10.
    private enum Kind: UInt8 {
        case unavailable = 0x20
        case unknown, overloaded, tooLarge, timeout, badRequest, notMember, denied, diskFull, clocksDisagree
        case readOnly, longList, corrupt, missingSegment, notAtomic, absentNodes, exists, lockBusy, lockTimeout
        case conflict, unexpectedResponse
    }

    private var kind: Kind {
        switch self {
        case .unavailable: .unavailable
        case .unknown: .unknown
        case .overloaded: .overloaded
        case .tooLarge: .tooLarge
        case .timeout: .timeout
        case .badRequest: .badRequest
        case .notMember: .notMember
        case .denied: .denied
        case .diskFull: .diskFull
        case .clocksDisagree: .clocksDisagree
        case .readOnly: .readOnly
        case .longList: .longList
        case .corrupt: .corrupt
        case .missingSegment: .missingSegment
        case .notAtomic: .notAtomic
        case .absentNodes: .absentNodes
        case .exists: .exists
        case .lockBusy: .lockBusy
        case .lockTimeout: .lockTimeout
        case .conflict: .conflict
        case .unexpectedResponse: .unexpectedResponse
        }
    }

    /// Appends the kind, followed by its fields. A reason that is too long is truncated.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeInteger(self.kind.rawValue)
        switch self {
        case .unavailable(let needed, let got), .unknown(let needed, let got):
            buffer.writeInteger(needed)
            buffer.writeInteger(got)
        case .tooLarge(let limit, let value):
            buffer.writeInteger(limit.rawValue)
            buffer.writeVarint(UInt64(clamping: value))
        case .badRequest(let reason), .denied(let reason): buffer.writeReason(reason)
        case .readOnly(let home, let bucket):
            buffer.write(home.region, home.isMoving, home.isRemoved, bucket != nil)
            if let bucket { buffer.writeReason(bucket) }
        default: break
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let number = try buffer.readFixed(as: UInt8.self)
        switch Kind(rawValue: number) {
        case .unavailable: self = try .unavailable(needed: buffer.readFixed(), got: buffer.readFixed())
        case .unknown: self = try .unknown(needed: buffer.readFixed(), got: buffer.readFixed())
        case .overloaded: self = .overloaded
        case .tooLarge:
            guard let limit = Limit(rawValue: try buffer.readFixed()) else { throw .invalid(field: "limit") }
            self = .tooLarge(limit, try buffer.readNumber(below: .max))
        case .timeout: self = .timeout
        case .badRequest: self = .badRequest(try buffer.readReason())
        case .notMember: self = .notMember
        case .denied: self = .denied(try buffer.readReason())
        case .diskFull: self = .diskFull
        case .clocksDisagree: self = .clocksDisagree
        case .readOnly:
            let home = try BucketHome(buffer.read(), isMoving: buffer.read(), isRemoved: buffer.read())
            self = .readOnly(home, bucket: try buffer.readFlag() ? try buffer.readReason() : nil)
        case .longList: self = .longList
        case .corrupt: self = .corrupt
        case .missingSegment: self = .missingSegment
        case .notAtomic: self = .notAtomic
        case .absentNodes: self = .absentNodes
        case .exists: self = .exists
        case .lockBusy: self = .lockBusy
        case .lockTimeout: self = .lockTimeout
        case .conflict: self = .conflict
        case .unexpectedResponse: self = .unexpectedResponse
        case nil: self = try Self(previousKind: number, decoding: &buffer)
        }
    }
}
