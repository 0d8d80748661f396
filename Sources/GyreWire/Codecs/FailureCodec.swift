import GyreBase
import GyreMessages

/// The wire has eleven kinds of failure. The other causes are sent as one of those.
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
/// - 11 absent nodes, only in response to a clear with an exact moment
///
/// The other causes are sent as follows:
///
/// - full disk: *unavailable* with 0 and 0
/// - clocks that disagree: *unavailable* with 255 and 255
/// - timeout in a lock's queue: *unavailable* with 255 and 0
/// - busy lock, conflict: *exists*
/// - read-only bucket, long list, missing segment, unexpected response: *bad request* with a fixed reason
///
/// The reason for a read-only bucket ends with the name of its home region. This is followed by
/// `; bucket ` and the name of the bucket as UTF-8, with `?` in place of each control character.
extension Failure {
    private enum Kind {
        // On the wire; never renumber.
        static let unavailable: UInt8 = 1
        static let unknown: UInt8 = 2
        static let overloaded: UInt8 = 3
        static let tooLarge: UInt8 = 4
        static let timeout: UInt8 = 5
        static let badRequest: UInt8 = 6
        static let notMember: UInt8 = 7
        static let corrupt: UInt8 = 8
        static let exists: UInt8 = 9
        static let denied: UInt8 = 10
        static let absentNodes: UInt8 = 11
    }

    /// Fixed reasons that identify a cause. The previous release compares them, so they cannot change.
    private enum Reason {
        static let longList = "the list has passed 32 MiB and lies in segments; read it with LRANGE of a Redis client"
        static let missingSegment =
            "a segment of this list is missing; run 'gyre repair' or restore a backup, or drop its elements with LTRIM"
        static let notAtomic =
            "the transaction cannot be atomic while a node is down or runs an older version (see 'gyre status'); "
            + "nothing was changed"
        static let unexpectedResponse = "the node answered something else"
        static let home = "the bucket is read-only here: its home is region "
        static let movingHome = "the bucket is read-only here: its home is moving to region "
        static let removedHome = "the bucket is read-only here: its home is the removed region "
        /// Separates the region from the bucket. The name of a region has no semicolon.
        static let bucket = "; bucket "
    }

    /// Appends the kind, followed by its fields. A reason that is too long is truncated.
    func encode(into buffer: inout ByteWriter) {
        switch self {
        case .unavailable(let needed, let got):
            buffer.writeInteger(Kind.unavailable)
            buffer.writeInteger(needed)
            buffer.writeInteger(got)
        case .unknown(let needed, let got):
            buffer.writeInteger(Kind.unknown)
            buffer.writeInteger(needed)
            buffer.writeInteger(got)
        case .overloaded: buffer.writeInteger(Kind.overloaded)
        case .tooLarge(let limit):
            buffer.writeInteger(Kind.tooLarge)
            buffer.writeInteger(limit)
        case .timeout: buffer.writeInteger(Kind.timeout)
        case .badRequest(let reason):
            buffer.writeInteger(Kind.badRequest)
            buffer.writeReason(reason)
        case .notMember: buffer.writeInteger(Kind.notMember)
        case .corrupt: buffer.writeInteger(Kind.corrupt)
        case .absentNodes: buffer.writeInteger(Kind.absentNodes)
        case .exists, .lockBusy, .conflict: buffer.writeInteger(Kind.exists)
        case .denied(let reason):
            buffer.writeInteger(Kind.denied)
            buffer.writeReason(reason)
        case .diskFull: Self.unavailable(needed: 0, got: 0).encode(into: &buffer)
        case .clocksDisagree: Self.unavailable(needed: .max, got: .max).encode(into: &buffer)
        case .lockTimeout: Self.unavailable(needed: .max, got: 0).encode(into: &buffer)
        case .longList: Self.badRequest(Reason.longList).encode(into: &buffer)
        case .missingSegment: Self.badRequest(Reason.missingSegment).encode(into: &buffer)
        case .notAtomic: Self.badRequest(Reason.notAtomic).encode(into: &buffer)
        case .unexpectedResponse: Self.badRequest(Reason.unexpectedResponse).encode(into: &buffer)
        case .readOnly(let home, let bucket):
            let prefix = home.isRemoved ? Reason.removedHome : home.isMoving ? Reason.movingHome : Reason.home
            let suffix = bucket.map { Reason.bucket + $0 } ?? ""
            Self.badRequest(prefix + home.region + suffix).encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.unavailable:
            let needed = try buffer.readFixed(as: UInt8.self)
            switch (needed, try buffer.readFixed(as: UInt8.self)) {
            case (0, 0): self = .diskFull
            case (.max, .max): self = .clocksDisagree
            case (.max, 0): self = .lockTimeout
            case (_, let got): self = .unavailable(needed: needed, got: got)
            }
        case Kind.unknown:
            let needed = try buffer.readFixed(as: UInt8.self)
            self = .unknown(needed: needed, got: try buffer.readFixed(as: UInt8.self))
        case Kind.overloaded: self = .overloaded
        case Kind.tooLarge: self = .tooLarge(limit: try buffer.readFixed(as: UInt64.self))
        case Kind.timeout: self = .timeout
        case Kind.badRequest: self.init(reason: try buffer.readReason())
        case Kind.notMember: self = .notMember
        case Kind.corrupt: self = .corrupt
        case Kind.absentNodes: self = .absentNodes
        case Kind.exists: self = .exists
        case Kind.denied: self = .denied(try buffer.readReason())
        default: throw .invalid(field: "failure")
        }
    }

    /// Recovers the cause from the reason of a bad request.
    private init(reason: String) {
        if reason == Reason.longList {
            self = .longList
        } else if reason == Reason.missingSegment {
            self = .missingSegment
        } else if reason == Reason.notAtomic {
            self = .notAtomic
        } else if reason == Reason.unexpectedResponse {
            self = .unexpectedResponse
        } else {
            self = Self.readOnlyFailure(reason: reason) ?? .badRequest(reason)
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
