import GyreBase
import GyreCausality
import GyreMembership
public import GyreMessages
import NIOCore

/// The payloads by frame kind, in the notation of docs/internals/wire.md:
///
/// - 0x20 replicate: u64 tag, name, counted record, role and need
/// - 0x21 replicated: u64 tag, u8 outcome: 1 durable, 2 overloaded, 3 corrupt, 4 malformed, 5 hints full, 6 to 9 for a
///   proposal (`BallotCodec.swift`)
/// - 0x22 fetch: u64 tag, name, flag whole record
/// - 0x23 fetched: u64 tag, type: 1 counted record, 2 u64 digest, 3 absent, 4 corrupt, 5 overloaded. The
///   promised write ballot follows unless it is zero.
/// - 0x24 forward: u64 tag, u32 timeout in ms, request
/// - 0x25 forwarded: u64 tag, response
/// - 0x26 membership: membership message
/// - 0x27 hint: u64 tag, target node, name, counted record. Answered by replicated.
/// - 0x28 fetchHint: u64 tag, target node, name, flag whole record. Answered by fetched.
/// - 0x29 exchange: u64 tag, u32 step, u32 partition, question
/// - 0x2A exchanged: u64 tag, u32 step, answer
/// - 0x2B repair: repair message
/// - 0x2C inspect: u64 tag, name
/// - 0x2D inspected: u64 tag, inspection
/// - 0x30 buckets: type 1 (digest): u64 hash. Type 2 (records): flag `wantsRest`, bucket records.
/// - 0x31 ring: type 1 (digest): u64 hash. Type 2: ring state. Type 3: ring state with `wantsRest`.
/// - 0x34 list: u64 tag, list request
/// - 0x35 listed: u64 tag, list response
/// - 0x36 traced: trace, u8 kind, the payload of that kind
/// - 0x37 lock: lock message
/// - 0x38 clocks: u64 wall clock in ms, u64 hybrid time, up to 1,024 clock readings until the end of the payload
/// - 0x39 tombstones: tombstone message
/// - 0x3A access: as 0x30, with user records
/// - 0x3C fetchTail: u64 tag, name, journal mark. Answered by fetched.
/// - 0x3D behind: u64 tag, journal mark
/// - 0x3E transaction: node, u64 number, transaction message
/// - 0x3F region: messages of links and the change feed
/// - 0x40 strictness: the `strict-redis` setting and the switch of buckets to strict keys
/// - 0x41 cut: u64 attempt, cut message
/// - 0x42 clockProbe: u64 tag, clock probe
/// - 0x44 fetchDigests: u64 tag, varint count, names
/// - 0x45 digests: u64 tag, varint count, u64 digests
/// - 0x46 redis: Redis message
/// - 0x47 scanIndex: u64 tag, index question
/// - 0x48 indexScanned: u64 tag, index answer
///
/// Some of these need an explanation:
///
/// - `wantsRest` means that the message contains everything that the sender knows. A receiver that knows more replies
///   with its own state.
/// - A clock reading is a node, its u64 wall clock in ms and the u64 age of the reading in ms.
/// - A trace is a trace ID (16 bytes), a span ID (8 bytes) and u8 flags. Neither ID is all zeros.
/// - `behind` answers a replicate whose journal tail does not continue from what the replica has.
/// - In a get or a fetchTail, a journal mark with the checksum 1 asks for part of a large collection. With the name 0,
///   a get returns the whole journal. With the name of the journal, the value of the answer is a page of up to 1 MiB
///   that begins at the mark's length. With any other mark, the answer has only the entries after it, or none.
extension PeerMessage {
    /// The kind of frame that carries the message.
    public var kind: FrameKind {
        switch self {
        case .replicate: .replicate
        case .replicated: .replicated
        case .fetch: .fetch
        case .fetchTail: .fetchTail
        case .behind: .behind
        case .fetched: .fetched
        case .fetchDigests: .fetchDigests
        case .digests: .digests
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
        case .scanIndex: .scanIndex
        case .indexScanned: .indexScanned
        case .traced: .traced
        case .lock: .lock
        case .transaction: .transaction
        case .clocks: .clocks
        case .clockProbe: .clockProbe
        case .region: .region
        case .tombstones: .tombstones
        case .access: .access
        case .redis: .redis
        }
    }

    /// Appends the tag if there is one, then the fields in declaration order.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        if let tag = self.tag { buffer.writeInteger(tag) }
        switch self {
        case .replicate(_, let name, let record, let need, let role):
            name.encode(into: &buffer)
            buffer.writeCounted(record)
            role.encodeLast(with: need, into: &buffer)
        case .replicated(_, let outcome): buffer.writeInteger(outcome.rawValue)
        case .fetch(_, let name, let whole):
            name.encode(into: &buffer)
            buffer.writeFlag(whole)
        case .fetchTail(_, let name, let mark):
            name.encode(into: &buffer)
            mark.encode(into: &buffer)
        case .behind(_, let mark): mark.encode(into: &buffer)
        case .fetched(_, let outcome, let promised): outcome.encode(promised: promised, into: &buffer)
        case .fetchDigests(_, let names):
            buffer.writeVarint(UInt64(names.count))
            for name in names { name.encode(into: &buffer) }
        case .digests(_, let digests):
            buffer.writeVarint(UInt64(digests.count))
            for digest in digests { buffer.writeInteger(digest) }
        case .forward(_, let timeoutMilliseconds, let request):
            buffer.writeInteger(timeoutMilliseconds)
            try request.encode(into: &buffer)
        case .forwarded(_, let response): try response.encode(into: &buffer)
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
        case .inspect(_, let name): name.encode(into: &buffer)
        case .inspected(_, let inspection): try inspection.encode(into: &buffer)
        case .buckets(let message): try message.encode(into: &buffer)
        case .strictness(let message): try message.encode(into: &buffer)
        case .access(let message): try message.encode(into: &buffer)
        case .ring(let message): message.encode(into: &buffer)
        case .list(_, let question): try question.encode(into: &buffer)
        case .listed(_, let answer): try answer.encode(into: &buffer)
        case .scanIndex(_, let question): question.encode(into: &buffer)
        case .indexScanned(_, let answer): try answer.encode(into: &buffer)
        case .redis(let message): message.encode(into: &buffer)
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
        case .clockProbe(_, let probe): try probe.encode(into: &buffer)
        case .traced(let trace, let message): try Self.encode(message, trace, into: &buffer)
        }
    }

    private var tag: UInt64? {
        switch self {
        case .replicate(let tag, _, _, _, _), .replicated(let tag, _), .fetch(let tag, _, _), .fetchTail(let tag, _, _),
            .behind(let tag, _), .fetched(let tag, _, _), .forward(let tag, _, _), .forwarded(let tag, _),
            .hint(let tag, _, _, _), .fetchHint(let tag, _, _, _), .exchange(let tag, _, _, _),
            .exchanged(let tag, _, _), .inspect(let tag, _), .inspected(let tag, _), .list(let tag, _),
            .listed(let tag, _), .cut(let tag, _), .clockProbe(let tag, _), .fetchDigests(let tag, _),
            .digests(let tag, _), .scanIndex(let tag, _), .indexScanned(let tag, _):
            tag
        case .membership, .repair, .buckets, .access, .ring, .redis, .lock, .tombstones, .clocks, .traced,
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

    /// Reads what `encode` wrote. `kind` is the kind of the frame, which must not be a handshake or client frame.
    init(kind: FrameKind, decoding buffer: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .membership: self = .membership(try MembershipMessage(decoding: &buffer))
        case .repair: self = .repair(try RepairMessage(decoding: &buffer))
        case .ring: self = .ring(try RingMessage(decoding: &buffer))
        case .buckets: self = .buckets(try BucketMessage(decoding: &buffer))
        case .strictness: self = .strictness(try StrictnessMessage(decoding: &buffer))
        case .access: self = .access(try AccessMessage(decoding: &buffer))
        case .redis: self = .redis(try RedisMessage(decoding: &buffer))
        case .published: self = try .redis(RedisMessage(channel: buffer.read(), message: buffer.read()))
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
        case .fetched:
            return try .fetched(tag: tag, FetchOutcome(decoding: &buffer), promised: .decodeLast(from: &buffer))
        case .fetchDigests: return .fetchDigests(tag: tag, names: try Self.round(&buffer, ObjectName.init(decoding:)))
        case .digests:
            return .digests(tag: tag, try Self.round(&buffer) { reader throws(DecodeError) in try reader.readFixed() })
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
        case .scanIndex: return .scanIndex(tag: tag, try IndexQuestion(decoding: &buffer))
        case .indexScanned: return .indexScanned(tag: tag, try IndexAnswer(decoding: &buffer))
        case .cut: return .cut(attempt: tag, try CutMessage(decoding: &buffer))
        case .clockProbe: return .clockProbe(tag: tag, try ClockProbe(decoding: &buffer))
        case .hello, .helloReply, .clientRequest, .clientResponse, .restoreRequest, .membership, .repair, .buckets,
            .ring, .traced,
            .lock, .clocks, .tombstones, .access, .published, .redis, .transaction, .region, .strictness, .batch:
            throw .invalid(field: "peer message")
        }
    }

    /// Reads the list of `fetchDigests` or `digests`.
    private static func round<Item>(_ buffer: inout ByteReader, _ read: (inout ByteReader) throws(DecodeError) -> Item)
        throws(DecodeError) -> [Item]
    {
        let count = try buffer.readVarint()
        guard count <= Self.digestsMax else { throw .tooMany(count: count, countMax: UInt64(Self.digestsMax)) }
        return try (0..<count).map { _ throws(DecodeError) in try read(&buffer) }
    }
}

/// On the wire, by type:
///
/// - 1 acquire: u64 tag, u32 maximum time to hold the lock in ms, name
/// - 2 release: u64 tag, name
/// - 3 waits: u64 tag. `granted` follows later.
/// - 4 granted: u64 tag
/// - 5 refused: u64 tag
/// - 6 renew: u64 tag, u32 round, name
/// - 7 renewed: u64 tag, u32 round
/// - 8 acquire if free, and read: as 1. Answered by fetched.
/// - 9 promise: u64 tag, name, write ballot, u8 flags, grant, [journal mark]. Answered by fetched or outbid.
/// - 10 outbid: u64 tag, u64 ballot counter of the sender. With tag 0, the message only reports the counter.
/// - 11 withdraw: as 2. It also ends the promise, because the holder has proposed nothing.
/// - 12 floor: u64 ballot number that every new ballot must exceed. Sent to a node that fills a partition, and not
///   answered.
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

    /// Appends the kind, then the fields in declaration order.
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

    /// Appends the kind, its fields, and the promised ballot (16 bytes) unless it is zero.
    func encode(promised: WriteBallot, into buffer: inout ByteWriter) {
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
        if promised > .zero { promised.encode(into: &buffer) }
    }

    /// Reads what `encode` wrote before the ballot. The record is a slice of the buffer, and is not decoded.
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
