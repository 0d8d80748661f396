import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// On the wire, by type:
///
/// - 1 stored: u8 acks, u8 needed, context
/// - 2 found: counted record, always without ballots
/// - 3 not found: context
/// - 6 failed: failure
/// - 8 listed: list (≤ 14,096) of counted names (≤ 4,096), optional position
/// - 10 moment: moment
/// - 11 cleared: varint number of keys, optional position
/// - 0x20 ring: see `RingReport`
/// - 0x22 inquired: counted answer (≤ 255 MiB)
/// - 0x24 operated: see `KeyOutcome`
/// - 0x25 cut: cut response
/// - 0x30 exact moment: moment
/// - 0x31 surveyed: as 11, then a context (1 to 65,536 entries)
/// - 0x32 done
/// - 0x33 takeover view: see `TakeoverView`
/// - 0x34 queried: see `QueryAnswer`
extension ClientResponse {
    private enum Kind {
        // On the wire; never renumber.
        static let stored: UInt8 = 1
        static let found: UInt8 = 2
        static let notFound: UInt8 = 3
        static let failed: UInt8 = 6
        static let ring: UInt8 = 0x20
        static let listed: UInt8 = 8
        static let moment: UInt8 = 10
        static let cleared: UInt8 = 11
        static let inquired: UInt8 = 0x22
        static let operated: UInt8 = 0x24
        static let cut: UInt8 = 0x25
        static let exactMoment: UInt8 = 0x30
        static let surveyed: UInt8 = 0x31
        static let done: UInt8 = 0x32
        static let takeoverView: UInt8 = 0x33
        static let queried: UInt8 = 0x34
    }

    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .stored(let context, let acks, let needed):
            buffer.writeInteger(Kind.stored)
            buffer.writeInteger(acks)
            buffer.writeInteger(needed)
            context.encode(into: &buffer)
        case .found(let record):
            buffer.writeInteger(Kind.found)
            buffer.writeCounted(record)
        case .notFound(let context):
            buffer.writeInteger(Kind.notFound)
            context.encode(into: &buffer)
        case .failed(let failure):
            buffer.writeInteger(Kind.failed)
            failure.encode(into: &buffer)
        case .ring(let report):
            buffer.writeInteger(Kind.ring)
            report.encode(into: &buffer)
        case .listed(let page):
            buffer.writeInteger(Kind.listed)
            try page.encode(into: &buffer)
        case .queried(let page):
            buffer.writeInteger(Kind.queried)
            try page.encode(into: &buffer)
        case .cut(let response):
            buffer.writeInteger(Kind.cut)
            try response.encode(into: &buffer)
        case .moment(let moment):
            buffer.writeInteger(moment.isExact ? Kind.exactMoment : Kind.moment)
            moment.encode(into: &buffer)
        case .cleared(let page):
            buffer.writeInteger(page.authors.isEmpty ? Kind.cleared : Kind.surveyed)
            page.encode(into: &buffer)
        case .inquired(let body):
            buffer.writeInteger(Kind.inquired)
            buffer.writeCounted(body)
        case .operated(let outcome):
            buffer.writeInteger(Kind.operated)
            try outcome.encode(into: &buffer)
        case .done: buffer.writeInteger(Kind.done)
        case .takeoverView(let view):
            buffer.writeInteger(Kind.takeoverView)
            view.encode(into: &buffer)
        case .status, .location, .explained, .repairing, .buckets, .access: try self.encodePreviousKind(into: &buffer)
        }
    }

    /// Reads what `encode` wrote. The record is a slice of the buffer, and is not decoded.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.stored:
            let acks = try buffer.readFixed(as: UInt8.self)
            let needed = try buffer.readFixed(as: UInt8.self)
            self = .stored(context: try VersionVector(decoding: &buffer), acks: acks, needed: needed)
        case Kind.found: self = .found(record: try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax))
        case Kind.notFound: self = .notFound(context: try VersionVector(decoding: &buffer))
        case Kind.failed: self = .failed(try Failure(decoding: &buffer))
        case Kind.ring: self = .ring(try RingReport(decoding: &buffer))
        case Kind.listed: self = .listed(try ListedNames(decoding: &buffer))
        case Kind.queried: self = .queried(try QueryAnswer(decoding: &buffer))
        case Kind.cut: self = .cut(try CutResponse(decoding: &buffer))
        case Kind.moment: self = .moment(try Moment(decoding: &buffer, isExact: false))
        case Kind.exactMoment: self = .moment(try Moment(decoding: &buffer, isExact: true))
        case Kind.cleared: self = .cleared(try ClearedKeys(decoding: &buffer, hasAuthors: false))
        case Kind.surveyed: self = .cleared(try ClearedKeys(decoding: &buffer, hasAuthors: true))
        case Kind.inquired:
            let body = try buffer.readCounted(bytesMax: Inquiry.answerBytesMax)
            // Only the previous release sends an empty answer.
            self = body.readableBytes == 0 ? .done : .inquired(body)
        case Kind.operated: self = .operated(try KeyOutcome(decoding: &buffer))
        case Kind.done: self = .done
        case Kind.takeoverView: self = .takeoverView(try buffer.read())
        case let kind: self = try Self(previousKind: kind, decoding: &buffer)
        }
    }
}
