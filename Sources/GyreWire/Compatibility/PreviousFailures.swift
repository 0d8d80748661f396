import GyreBase
import GyreCausality
import GyreMessages

/// The previous release has ten kinds of failure:
///
/// - 1 unavailable: u8 needed, u8 got
/// - 2 unknown: u8 needed, u8 got
/// - 3 overloaded
/// - 4 too large: u64 limit
/// - 5 timeout
/// - 6 bad request: reason
/// - 7 not a member
/// - 8 corrupt
/// - 9 exists
/// - 10 denied: reason
///
/// It sends other causes as *unavailable* with special counts, as *exists*, or as *bad request* with a fixed reason.
extension Failure {
    private enum Reason {
        static let home = "the bucket is read-only here: its home is region "
        static let movingHome = "the bucket is read-only here: its home is moving to region "
        static let removedHome = "the bucket is read-only here: its home is the removed region "
        /// Separates the region from the bucket. The name of a region has no semicolon.
        static let bucket = "; bucket "
    }

    private static let disguises: [(cause: Failure, form: Failure)] = [
        (.diskFull, .unavailable(needed: 0, got: 0)),
        (.clocksDisagree, .unavailable(needed: .max, got: .max)),
        (.lockTimeout, .unavailable(needed: .max, got: 0)),
        (
            .longList,
            .badRequest("the list has passed 32 MiB and lies in segments; read it with LRANGE of a Redis client")
        ),
        (
            .missingSegment,
            .badRequest(
                "a segment of this list is missing; run 'gyre repair' or restore a backup, or drop its elements with LTRIM"
            )
        ),
        (
            .notAtomic,
            .badRequest(
                "the transaction cannot be atomic while a node is down or runs an older version (see 'gyre status'); "
                    + "nothing was changed")
        ),
        (.unexpectedResponse, .badRequest("the node answered something else")),
    ]

    func encodeForPreviousRelease(into buffer: inout ByteWriter) {
        func write(_ bytes: UInt8...) { for byte in bytes { buffer.writeInteger(byte) } }
        switch Self.disguises.first(where: { $0.cause == self })?.form ?? self {
        case .unavailable(let needed, let got): write(1, needed, got)
        case .unknown(let needed, let got): write(2, needed, got)
        case .absentNodes: write(1, 1, 0)
        case .overloaded: write(3)
        case .tooLarge(_, let limit):
            write(4)
            buffer.writeInteger(UInt64(clamping: limit))
        case .timeout: write(5)
        case .readOnly(let home, let bucket):
            let prefix = home.isRemoved ? Reason.removedHome : home.isMoving ? Reason.movingHome : Reason.home
            write(6)
            buffer.writeReason(prefix + home.region + (bucket.map { Reason.bucket + $0 } ?? ""))
        case .notMember: write(7)
        case .corrupt: write(8)
        case .exists, .lockBusy, .conflict: write(9)
        case .denied(let reason):
            write(10)
            buffer.writeReason(reason)
        case let other:
            write(6)
            buffer.writeReason(other.explanation)
        }
    }

    init(previousKind kind: UInt8, decoding buffer: inout ByteReader) throws(DecodeError) {
        let form: Failure
        switch kind {
        case 1: form = try .unavailable(needed: buffer.readFixed(), got: buffer.readFixed())
        case 2: form = try .unknown(needed: buffer.readFixed(), got: buffer.readFixed())
        case 3: form = .overloaded
        case 4:
            let limit = try buffer.readFixed(as: UInt64.self)
            guard limit <= 1 << 62 else { throw .invalid(field: "limit") }
            form = .tooLarge(Self.guessedLimit(Int(limit)), Int(limit))
        case 5: form = .timeout
        case 6:
            let reason = try buffer.readReason()
            form = Self.readOnlyFailure(reason: reason) ?? .badRequest(reason)
        case 7: form = .notMember
        case 8: form = .corrupt
        case 9: form = .exists
        case 10: form = .denied(try buffer.readReason())
        default: throw .invalid(field: "failure")
        }
        self = Self.disguises.first { $0.form == form }?.cause ?? form
    }

    private static func guessedLimit(_ value: Int) -> Limit {
        switch value {
        case Siblings.siblingsMax: .siblings
        case VersionMetadata.fieldsMax: .metadataFields
        case TransactionLimits.previousKeysMax: .transactionKeys
        default: .valueBytes
        }
    }

    private static func readOnlyFailure(reason: String) -> Failure? {
        let prefixes = [Reason.home, Reason.movingHome, Reason.removedHome]
        guard let prefix = prefixes.first(where: { reason.utf8.starts(with: $0.utf8) }) else { return nil }
        let rest = reason.utf8.dropFirst(prefix.utf8.count)
        let region = rest.prefix(while: { $0 != UInt8(ascii: ";") })
        let home = BucketHome(
            String(decoding: region, as: UTF8.self), isMoving: prefix == Reason.movingHome,
            isRemoved: prefix == Reason.removedHome)
        let suffix = rest.dropFirst(region.count)
        if suffix.isEmpty { return .readOnly(home) }
        guard suffix.starts(with: Reason.bucket.utf8) else { return nil }
        return .readOnly(home, bucket: String(decoding: suffix.dropFirst(Reason.bucket.utf8.count), as: UTF8.self))
    }
}
