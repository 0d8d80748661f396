import GyreBase
import GyreCausality
import GyreMembership
package import GyreMessages
import NIOCore

extension PeerMessage {
    /// The kind of frame that carries the message.
    package var kind: FrameKind {
        switch self {
        case .replicate: .replicate
        case .replicated: .replicated
        case .fetch: .fetch
        case .fetchTail: .fetchTail
        case .behind: .behind
        case .fetched: .fetched
        case .forward: .forward
        case .forwarded: .forwarded
        case .membership: .membership
        case .hint: .hint
        case .fetchHint: .fetchHint
        case .exchange: .exchange
        case .exchanged: .exchanged
        case .repair: .repair
        case .inspect: .inspect
        case .inspected: .inspected
        case .buckets: .buckets
        case .strictness: .strictness
        case .cut: .cut
        case .ring: .ring
        case .list: .list
        case .listed: .listed
        case .traced: .traced
        case .lock: .lock
        case .transaction: .transaction
        case .clocks: .clocks
        case .region: .region
        case .tombstones: .tombstones
        case .access: .access
        case .published: .published
        }
    }

    /// Appends the tag if there is one, then the parts in the order of the declaration.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        if let tag = self.tag { buffer.writeInteger(tag) }
        switch self {
        case .replicate(_, let name, let record, let need, let role):
            name.encode(into: &buffer)
            buffer.writeCounted(record)
            role.encodeLast(with: need, into: &buffer)
        case .replicated(_, let outcome):
            buffer.writeInteger(outcome.rawValue)
        case .fetch(_, let name, let whole):
            name.encode(into: &buffer)
            buffer.writeFlag(whole)
        case .fetchTail(_, let name, let mark):
            name.encode(into: &buffer)
            mark.encode(into: &buffer)
        case .behind(_, let mark): mark.encode(into: &buffer)
        case .fetched(_, let outcome): outcome.encode(into: &buffer)
        case .forward(_, let timeoutMilliseconds, let request):
            buffer.writeInteger(timeoutMilliseconds)
            try request.encode(into: &buffer)
        case .forwarded(_, let response):
            try response.encode(into: &buffer)
        case .membership(let message): try message.encode(into: &buffer)
        case .hint(_, let target, let name, let record):
            try buffer.writeNode(target)
            name.encode(into: &buffer)
            buffer.writeCounted(record)
        case .fetchHint(_, let target, let name, let whole):
            try buffer.writeNode(target)
            name.encode(into: &buffer)
            buffer.writeFlag(whole)
        case .exchange(_, let step, let partition, let question):
            buffer.writeInteger(step)
            buffer.writeInteger(partition)
            try question.encode(into: &buffer)
        case .exchanged(_, let step, let answer):
            buffer.writeInteger(step)
            try answer.encode(into: &buffer)
        case .repair(let message): try message.encode(into: &buffer)
        case .inspect(_, let name):
            name.encode(into: &buffer)
        case .inspected(_, let inspection):
            try inspection.encode(into: &buffer)
        case .buckets(let message): try message.encode(into: &buffer)
        case .strictness(let message): try message.encode(into: &buffer)
        case .access(let message): try message.encode(into: &buffer)
        case .ring(let message): message.encode(into: &buffer)
        case .list(_, let question):
            try question.encode(into: &buffer)
        case .listed(_, let answer):
            try answer.encode(into: &buffer)
        case .published(let channel, let message):
            buffer.writeCounted(channel)
            buffer.writeCounted(message)
        case .lock(let message): message.encode(into: &buffer)
        case .region(let message): message.encode(into: &buffer)
        case .cut(_, let message): message.encode(into: &buffer)
        case .transaction(let id, let message):
            id.encode(into: &buffer)
            message.encode(into: &buffer)
        case .tombstones(let message): try message.encode(into: &buffer)
        case .clocks(let wall, let hybrid, let others):
            buffer.writeInteger(wall.milliseconds)
            buffer.writeInteger(hybrid.rawValue)
            try ClockReading.encode(others, into: &buffer)
        case .traced(let trace, let message): try Self.encode(message, trace, into: &buffer)
        }
    }

    private var tag: UInt64? {
        switch self {
        case .replicate(let tag, _, _, _, _), .replicated(let tag, _), .fetch(let tag, _, _), .fetchTail(let tag, _, _),
            .behind(let tag, _), .fetched(let tag, _), .forward(let tag, _, _), .forwarded(let tag, _),
            .hint(let tag, _, _, _), .fetchHint(let tag, _, _, _), .exchange(let tag, _, _, _),
            .exchanged(let tag, _, _), .inspect(let tag, _), .inspected(let tag, _), .list(let tag, _),
            .listed(let tag, _), .cut(let tag, _):
            tag
        case .membership, .repair, .buckets, .access, .ring, .published, .lock, .tombstones, .clocks, .traced,
            .transaction, .region, .strictness:
            nil
        }
    }

    private static func encode(
        _ message: PeerMessage, _ trace: TraceContext, into buffer: inout ByteWriter
    ) throws(DecodeError) {
        guard message.kind.mayBeTraced else { throw .invalid(field: "traced message") }
        trace.encode(into: &buffer)
        buffer.writeInteger(message.kind.rawValue)
        try message.encode(into: &buffer)
    }

    /// Reads what `encode` wrote; `kind` is that of the frame, never one of a handshake or of a client.
    init(kind: FrameKind, decoding buffer: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .membership: self = .membership(try MembershipMessage(decoding: &buffer))
        case .repair: self = .repair(try RepairMessage(decoding: &buffer))
        case .ring: self = .ring(try RingMessage(decoding: &buffer))
        case .buckets: self = .buckets(try BucketMessage(decoding: &buffer))
        case .strictness: self = .strictness(try StrictnessMessage(decoding: &buffer))
        case .access: self = .access(try AccessMessage(decoding: &buffer))
        case .published:
            let channel = try buffer.readCounted(bytesMax: WireLimits.frameBytesMax)
            self = .published(channel: channel, message: try buffer.readCounted(bytesMax: WireLimits.frameBytesMax))
        case .transaction:
            self = try .transaction(TransactionID(decoding: &buffer), TransactionMessage(decoding: &buffer))
        case .region: self = .region(try buffer.read())
        case .lock: self = .lock(try LockMessage(decoding: &buffer))
        case .tombstones: self = .tombstones(try TombstoneMessage(decoding: &buffer))
        case .clocks:
            let wall = WallTime(milliseconds: try buffer.readFixed())
            let hybrid = HybridTime(rawValue: try buffer.readFixed())
            self = .clocks(wall: wall, hybrid: hybrid, others: try ClockReading.list(decoding: &buffer))
        case .traced:
            let trace = try TraceContext(decoding: &buffer)
            guard let inner = FrameKind(rawValue: try buffer.readFixed()), inner.mayBeTraced else {
                throw .invalid(field: "traced message")
            }
            self = .traced(trace, try PeerMessage(kind: inner, decoding: &buffer))
        default: self = try Self.tagged(kind, &buffer)
        }
    }

    /// Reads a message that begins with a tag.
    private static func tagged(_ kind: FrameKind, _ buffer: inout ByteReader) throws(DecodeError) -> PeerMessage {
        let tag = try buffer.readFixed(as: UInt64.self)
        switch kind {
        case .replicate:
            let name = try ObjectName(decoding: &buffer)
            let record = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
            let (role, need) = try RecordRole.decodeLast(from: &buffer)
            return .replicate(tag: tag, name: name, record: record, need: need, role: role)
        case .replicated:
            guard let outcome = ReplicateOutcome(rawValue: try buffer.readFixed()) else {
                throw .invalid(field: "replicate outcome")
            }
            return .replicated(tag: tag, outcome)
        case .fetch:
            let name = try ObjectName(decoding: &buffer)
            return .fetch(tag: tag, name: name, whole: try buffer.readFlag())
        case .fetchTail:
            let name = try ObjectName(decoding: &buffer)
            return .fetchTail(tag: tag, name: name, after: try JournalMark(decoding: &buffer))
        case .behind: return .behind(tag: tag, try JournalMark(decoding: &buffer))
        case .fetched: return .fetched(tag: tag, try FetchOutcome(decoding: &buffer))
        case .forward:
            let timeout = try buffer.readFixed(as: UInt32.self)
            return .forward(
                tag: tag, timeoutMilliseconds: timeout, try ClientRequest(decoding: &buffer))
        case .forwarded: return .forwarded(tag: tag, try ClientResponse(decoding: &buffer))
        case .hint:
            let target = try buffer.readNode()
            let name = try ObjectName(decoding: &buffer)
            let record = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
            return .hint(tag: tag, target: target, name: name, record: record)
        case .fetchHint:
            let target = try buffer.readNode()
            let name = try ObjectName(decoding: &buffer)
            return .fetchHint(tag: tag, target: target, name: name, whole: try buffer.readFlag())
        case .exchange:
            let step = try buffer.readFixed(as: UInt32.self)
            let partition = try buffer.readFixed(as: UInt32.self)
            return .exchange(tag: tag, step: step, partition: partition, try ExchangeQuestion(decoding: &buffer))
        case .exchanged:
            let step = try buffer.readFixed(as: UInt32.self)
            return .exchanged(tag: tag, step: step, try ExchangeAnswer(decoding: &buffer))
        case .inspect: return .inspect(tag: tag, name: try ObjectName(decoding: &buffer))
        case .inspected: return .inspected(tag: tag, try Inspection(decoding: &buffer))
        case .list: return .list(tag: tag, try ListQuestion(decoding: &buffer))
        case .listed: return .listed(tag: tag, try ListAnswer(decoding: &buffer))
        case .cut: return .cut(attempt: tag, try CutMessage(decoding: &buffer))
        case .hello, .helloReply, .clientRequest, .clientResponse, .restoreRequest, .membership, .repair, .buckets,
            .ring, .traced,
            .lock, .clocks, .tombstones, .access, .published, .transaction, .region, .strictness:
            throw .invalid(field: "peer message")
        }
    }
}

extension LockMessage {
    private enum Kind {
        // On the wire; never renumber.
        static let hold: UInt8 = 1
        static let release: UInt8 = 2
        static let waits: UInt8 = 3
        static let granted: UInt8 = 4
        static let refused: UInt8 = 5
        static let renew: UInt8 = 6
        static let renewed: UInt8 = 7
        static let holdAndRead: UInt8 = 8
        static let promise: UInt8 = 9
        static let outbid: UInt8 = 10
        static let withdraw: UInt8 = 11
        static let floor: UInt8 = 12
    }

    /// Appends the kind, then the parts in the order of the declaration.
    func encode(into buffer: inout ByteWriter) {
        switch self {
        case .acquire(let tag, let milliseconds, let name):
            buffer.writeInteger(Kind.hold)
            buffer.writeInteger(tag)
            buffer.writeInteger(milliseconds)
            name.encode(into: &buffer)
        case .acquireAndRead(let tag, let milliseconds, let name):
            Self.encode(Kind.holdAndRead, tag, into: &buffer)
            buffer.writeInteger(milliseconds)
            name.encode(into: &buffer)
        case .release(let tag, let name):
            buffer.writeInteger(Kind.release)
            buffer.writeInteger(tag)
            name.encode(into: &buffer)
        case .promise(let request):
            Self.encode(Kind.promise, request.tag, into: &buffer)
            request.encodeAfterTag(into: &buffer)
        case .outbid(let tag, let counter):
            Self.encode(Kind.outbid, tag, into: &buffer)
            buffer.writeInteger(counter)
        case .withdraw(let tag, let name):
            Self.encode(Kind.withdraw, tag, into: &buffer)
            name.encode(into: &buffer)
        case .floor(let number): Self.encode(Kind.floor, number, into: &buffer)
        case .waits(let tag): Self.encode(Kind.waits, tag, into: &buffer)
        case .granted(let tag): Self.encode(Kind.granted, tag, into: &buffer)
        case .refused(let tag): Self.encode(Kind.refused, tag, into: &buffer)
        case .renew(let tag, let round, let name):
            Self.encode(Kind.renew, tag, into: &buffer)
            buffer.writeInteger(round)
            name.encode(into: &buffer)
        case .renewed(let tag, let round):
            Self.encode(Kind.renewed, tag, into: &buffer)
            buffer.writeInteger(round)
        }
    }

    private static func encode(_ kind: UInt8, _ tag: UInt64, into buffer: inout ByteWriter) {
        buffer.writeInteger(kind)
        buffer.writeInteger(tag)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let kind = try buffer.readFixed(as: UInt8.self)
        let tag = try buffer.readFixed(as: UInt64.self)
        switch kind {
        case Kind.hold:
            let milliseconds = try buffer.readFixed(as: UInt32.self)
            self = .acquire(tag: tag, milliseconds: milliseconds, name: try ObjectName(decoding: &buffer))
        case Kind.holdAndRead:
            self = try .acquireAndRead(tag: tag, milliseconds: buffer.readFixed(), name: ObjectName(decoding: &buffer))
        case Kind.release: self = .release(tag: tag, name: try ObjectName(decoding: &buffer))
        case Kind.promise: self = .promise(try PromiseRequest(tag: tag, decoding: &buffer))
        case Kind.outbid: self = .outbid(tag: tag, counter: try buffer.readFixed())
        case Kind.withdraw: self = .withdraw(tag: tag, name: try ObjectName(decoding: &buffer))
        case Kind.floor: self = .floor(tag)
        case Kind.waits: self = .waits(tag: tag)
        case Kind.granted: self = .granted(tag: tag)
        case Kind.refused: self = .refused(tag: tag)
        case Kind.renew:
            self = .renew(tag: tag, round: try buffer.readFixed(), name: try ObjectName(decoding: &buffer))
        case Kind.renewed: self = .renewed(tag: tag, round: try buffer.readFixed())
        default: throw .invalid(field: "claim")
        }
    }
}

extension FetchOutcome {
    private enum Kind {
        // On the wire; never renumber.
        static let record: UInt8 = 1
        static let digest: UInt8 = 2
        static let absent: UInt8 = 3
        static let corrupt: UInt8 = 4
        static let overloaded: UInt8 = 5
    }

    /// Appends the kind, then what belongs to it.
    func encode(into buffer: inout ByteWriter) {
        switch self {
        case .record(let record):
            buffer.writeInteger(Kind.record)
            buffer.writeCounted(record)
        case .digest(let digest):
            buffer.writeInteger(Kind.digest)
            buffer.writeInteger(digest)
        case .absent: buffer.writeInteger(Kind.absent)
        case .corrupt: buffer.writeInteger(Kind.corrupt)
        case .overloaded: buffer.writeInteger(Kind.overloaded)
        }
    }

    /// Reads what `encode` wrote; the record is a slice, not looked into.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.record: self = .record(try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax))
        case Kind.digest: self = .digest(try buffer.readFixed(as: UInt64.self))
        case Kind.absent: self = .absent
        case Kind.corrupt: self = .corrupt
        case Kind.overloaded: self = .overloaded
        default: throw .invalid(field: "fetch outcome")
        }
    }
}
