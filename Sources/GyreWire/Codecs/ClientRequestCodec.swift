import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// On the wire, by type:
///
/// - 1 put: id, name, seen, u8 flags, quorum W, quorum PW, [`WireLifetime`], [u64 hybrid time], [u64 cluster ID,
///   write ballot], metadata, counted value
/// - 2 get: name, quorum R, quorum PR, u8 flags: 1 omit values (`headOnly`), 2 `hasExpiringFields`
/// - 3 delete: id, name, seen, quorum W, quorum PW
/// - 9 list: optional counted bucket (≤ 255), counted prefix (≤ 4,096), position, u32 limit
/// - 11 moment: optional u64 hybrid time
/// - 12 clear: counted bucket (≤ 255), counted prefix (≤ 4,096), moment, position, optional end position
/// - 14 login: user name, counted secret (≤ 1,024)
/// - 15 get, by a reader that supports journals: as 2, then a journal mark
/// - 0x20 ring: ring request
/// - 0x21 transaction: list of reads, list of writes
/// - 0x22 inquiry: u8 topic, counted JSON (≤ 1 MiB)
/// - 0x23 relay: node, a request for that node (see `mayBeRelayed`)
/// - 0x24 key operation: name, quorums R, PR, W and PW, flag locks, optional u32 read timeout in ms, operation
/// - 0x25 cut: cut request
/// - 0x26 put with `ifUnchanged`: as 1
/// - 0x27 delegable put: as 1
/// - 0x28 delegable delete: as 3
/// - 0x30 exact moment
/// - 0x31 clear with an exact moment: as 12, then the flag `isSurvey`
/// - 0x32 key counts: counted bucket (≤ 255)
/// - 0x33 changes: counted feed request (≤ 1 MiB)
/// - 0x34 takeover view
/// - 0x35 query: see `QueryRequest`
///
/// Several requests share these fields:
///
/// - id: u64 client, u64 sequence
/// - seen: type 1 (given) followed by a context, type 2 (overwrite) or type 3 (blind)
/// - moment: context of the first dots that have not been issued, u64 hybrid time, and if it is exact a list (≤ 256) of
///   absent nodes
extension ClientRequest {
    private enum Kind {
        // On the wire; never renumber.
        static let put: UInt8 = 1
        static let get: UInt8 = 2
        static let delete: UInt8 = 3
        static let ring: UInt8 = 0x20
        static let list: UInt8 = 9
        static let moment: UInt8 = 11
        static let clear: UInt8 = 12
        static let login: UInt8 = 14
        static let getJournal: UInt8 = 15
        static let transact: UInt8 = 0x21
        static let inquire: UInt8 = 0x22
        static let relay: UInt8 = 0x23
        static let operate: UInt8 = 0x24
        static let cut: UInt8 = 0x25
        static let exactMoment: UInt8 = 0x30
        static let exactClear: UInt8 = 0x31
        static let keyCounts: UInt8 = 0x32
        static let changes: UInt8 = 0x33
        static let takeoverView: UInt8 = 0x34
        static let query: UInt8 = 0x35
        // These have the layout of `put` or `delete`. They are separate kinds
        // because no flag bit is free.
        static let putIfUnchanged: UInt8 = 0x26
        static let delegablePut: UInt8 = 0x27
        static let delegableDelete: UInt8 = 0x28
    }

    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .write(.put(let put)):
            buffer.writeInteger(put.ifUnchanged ? Kind.putIfUnchanged : put.isDelegable ? Kind.delegablePut : Kind.put)
            put.encode(into: &buffer)
        case .write(.delete(let delete)):
            buffer.writeInteger(delete.isDelegable ? Kind.delegableDelete : Kind.delete)
            delete.encode(into: &buffer)
        case .get(let get):
            buffer.writeInteger(get.journal == nil ? Kind.get : Kind.getJournal)
            get.encode(into: &buffer)
            get.journal?.encode(into: &buffer)
        case .list(let request):
            buffer.writeInteger(Kind.list)
            try request.encode(into: &buffer)
        case .query(let request):
            buffer.writeInteger(Kind.query)
            request.encode(into: &buffer)
        case .admin(let request): try Self.encode(request, into: &buffer)
        }
    }

    private static func encode(_ request: AdminRequest, into buffer: inout ByteWriter) throws(DecodeError) {
        switch request {
        case .status, .locate, .explain, .repair, .repairCounts, .repairCancel, .bucketList, .bucketShow, .bucketSet,
            .access, .changeRegions, .regionBarrier, .strictRedis:
            try request.encodePreviousKind(into: &buffer)
        case .keyCounts(let bucket):
            buffer.writeInteger(Kind.keyCounts)
            try buffer.writeLimited(bucket, bytesMax: ObjectName.bucketBytesMax)
        case .changes(let request):
            buffer.writeInteger(Kind.changes)
            try buffer.writeLimited(request.fieldBytes, bytesMax: Inquiry.bodyBytesMax)
        case .takeoverView: buffer.writeInteger(Kind.takeoverView)
        case .ring(let request):
            buffer.writeInteger(Kind.ring)
            request.encode(into: &buffer)
        case .moment(_, isExact: true): buffer.writeInteger(Kind.exactMoment)
        case .moment(let date, isExact: false):
            buffer.writeInteger(Kind.moment)
            buffer.writeFlag(date != nil)
            if let date { buffer.writeInteger(date.rawValue) }
        case .clear(let request):
            buffer.writeInteger(request.moment.isExact ? Kind.exactClear : Kind.clear)
            request.encode(into: &buffer)
        case .transact(let commit):
            buffer.writeInteger(Kind.transact)
            try commit.encode(into: &buffer)
        case .operate(let request):
            buffer.writeInteger(Kind.operate)
            try request.encode(into: &buffer)
        case .cut(let request):
            buffer.writeInteger(Kind.cut)
            try request.encode(into: &buffer)
        case .inquire(let inquiry):
            buffer.writeInteger(Kind.inquire)
            buffer.writeInteger(inquiry.topic)
            try buffer.writeLimited(inquiry.body, bytesMax: Inquiry.bodyBytesMax)
        case .relay(let node, let request):
            guard request.mayBeRelayed else { throw .invalid(field: "relayed request") }
            buffer.writeInteger(Kind.relay)
            try buffer.writeNode(node)
            try Self.encode(request, into: &buffer)
        case .login(let name, let secret):
            buffer.writeInteger(Kind.login)
            name.encode(into: &buffer)
            try buffer.writeLimited(secret, bytesMax: WireLimits.secretBytesMax)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader, isRelayed: Bool = false) throws(DecodeError) {
        let kind = try buffer.readFixed(as: UInt8.self)
        switch kind {
        case Kind.put, Kind.putIfUnchanged, Kind.delegablePut:
            var put = try PutRequest(decoding: &buffer)
            put.ifUnchanged = kind == Kind.putIfUnchanged
            put.isDelegable = kind == Kind.delegablePut
            self = .put(put)
        case Kind.get: self = .get(try GetRequest(decoding: &buffer))
        case Kind.getJournal:
            var get = try GetRequest(decoding: &buffer)
            get.journal = try JournalMark(decoding: &buffer)
            self = .get(get)
        case Kind.delete, Kind.delegableDelete:
            var delete = try DeleteRequest(decoding: &buffer)
            delete.isDelegable = kind == Kind.delegableDelete
            self = .delete(delete)
        case Kind.keyCounts: self = .admin(.keyCounts(try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax)))
        case Kind.changes:
            self = .admin(.changes(try FeedRequest(fieldBytes: buffer.readCounted(bytesMax: Inquiry.bodyBytesMax))))
        case Kind.takeoverView: self = .admin(.takeoverView)
        case Kind.ring: self = .admin(.ring(try RingRequest(decoding: &buffer)))
        case Kind.list: self = .list(try ListRequest(decoding: &buffer))
        case Kind.query: self = .query(try QueryRequest(decoding: &buffer))
        case Kind.moment:
            let date = try buffer.readFlag() ? HybridTime(rawValue: try buffer.readFixed()) : nil
            self = .admin(.moment(after: date))
        case Kind.exactMoment: self = .admin(.exactMoment)
        case Kind.clear, Kind.exactClear:
            self = .admin(.clear(try ClearRequest(decoding: &buffer, isExact: kind == Kind.exactClear)))
        case Kind.transact: self = .admin(.transact(try ClientCommit(decoding: &buffer)))
        case Kind.operate: self = .admin(.operate(try KeyOperationRequest(decoding: &buffer)))
        case Kind.cut: self = .admin(.cut(try CutRequest(decoding: &buffer)))
        case Kind.inquire:
            let inquiry = try Inquiry(
                topic: buffer.readFixed(), body: buffer.readCounted(bytesMax: Inquiry.bodyBytesMax))
            self = .admin(try AdminRequest(received: inquiry))
        // Nested relays are refused, because they could overflow the stack.
        case Kind.relay where !isRelayed:
            let node = try buffer.readNode()
            guard case .admin(let request) = try Self(decoding: &buffer, isRelayed: true), request.mayBeRelayed else {
                throw .invalid(field: "relayed request")
            }
            self = .admin(.relay(node, request))
        case Kind.login:
            let name = try UserName(decoding: &buffer)
            self = .admin(.login(name, secret: try buffer.readCounted(bytesMax: WireLimits.secretBytesMax)))
        default: self = .admin(try AdminRequest(previousKind: kind, decoding: &buffer))
        }
    }
}

/// The fields of a put that are shown in square brackets are present only if their flag is set.
///
/// - 1: Write only if the key is absent.
/// - 2: A TTL is present. 2⁶⁴ − 1 means no TTL, regardless of the bucket's setting.
/// - 4: A timestamp (hybrid time) is present. Used in forwarded puts and by `gyre restore`.
/// - 8: The `DiskNeed` is an update.
/// - 16: The `DiskNeed` is a removal. This flag and flag 8 are mutually exclusive.
/// - 32: The limits for clients do not apply.
/// - 64: A cluster ID and a ballot are present. Only nodes set this flag, and a client's put that has it is rejected.
/// - 128: The put is a plain `SET`, for which no owner has made a promise. It requires flag 64.
extension PutRequest {
    private enum Flag {
        // On the wire; never renumber.
        static let ifAbsent: UInt8 = 0x01
        static let timeToLive: UInt8 = 0x02
        /// Sent in puts that are forwarded, and by `gyre restore`.
        static let time: UInt8 = 0x04
        static let skipsClientLimits: UInt8 = 0x20
        /// The two bits of the `DiskNeed`.
        static let diskNeed: UInt8 = 0x18
        /// Only from node to node. `plainSet` needs `proposal`.
        static let proposal: UInt8 = 0x40
        static let plainSet: UInt8 = 0x80
    }

    /// Appends the ID, name, seen, flags, W and PW. The TTL, hybrid time, cluster ID and ballot follow if their flags
    /// are set. The metadata and the value come last.
    func encode(into buffer: inout ByteWriter) {
        self.id.encode(into: &buffer)
        self.name.encode(into: &buffer)
        self.seen.encode(into: &buffer)
        var flags: UInt8 = self.ifAbsent ? Flag.ifAbsent : 0
        if self.timeToLiveMilliseconds != nil { flags |= Flag.timeToLive }
        if self.time != nil { flags |= Flag.time }
        if self.skipsClientLimits { flags |= Flag.skipsClientLimits }
        if let proposal = self.proposal { flags |= Flag.proposal | (proposal.isPlainSet ? Flag.plainSet : 0) }
        flags |= self.diskNeed.rawValue << Flag.diskNeed.trailingZeroBitCount
        buffer.writeInteger(flags)
        self.writes.encode(into: &buffer)
        self.primaryWrites.encode(into: &buffer)
        if let milliseconds = self.timeToLiveMilliseconds {
            WireLifetime(milliseconds: milliseconds, exactExpiry: self.exactExpiry).encode(into: &buffer)
        }
        if let time = self.time { buffer.writeInteger(time.rawValue) }
        if let proposal = self.proposal {
            buffer.writeInteger(proposal.cluster.rawValue)
            proposal.ballot.encode(into: &buffer)
        }
        self.metadata.encode(into: &buffer)
        buffer.writeCounted(self.value)
    }

    /// Reads what `encode` wrote. The value is a slice of the buffer.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let id = try RequestID(decoding: &buffer)
        let name = try ObjectName(decoding: &buffer)
        let seen = try Seen(decoding: &buffer)
        let flags = try buffer.readFixed(as: UInt8.self)
        guard flags & (Flag.proposal | Flag.plainSet) != Flag.plainSet,
            let diskNeed = DiskNeed(rawValue: (flags & Flag.diskNeed) >> Flag.diskNeed.trailingZeroBitCount)
        else { throw .invalid(field: "put flags") }
        let writes = try QuorumSize(decoding: &buffer)
        let primaryWrites = try QuorumSize(decoding: &buffer)
        var lifetime: WireLifetime?
        if flags & Flag.timeToLive != 0 { lifetime = try WireLifetime(decoding: &buffer) }
        let time = flags & Flag.time != 0 ? HybridTime(rawValue: try buffer.readFixed()) : nil
        var proposal: WriteProposal?
        if flags & Flag.proposal != 0 {
            guard let cluster = ClusterID(rawValue: try buffer.readFixed()) else { throw .invalid(field: "cluster ID") }
            let ballot = try WriteBallot(decoding: &buffer)
            proposal = WriteProposal(cluster: cluster, ballot: ballot, isPlainSet: flags & Flag.plainSet != 0)
        }
        let metadata = try VersionMetadata(decoding: &buffer)
        let value = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
        self.init(
            id: id, name: name, seen: seen, value: value, metadata: metadata,
            timeToLiveMilliseconds: lifetime?.milliseconds, ifAbsent: flags & Flag.ifAbsent != 0, writes: writes,
            primaryWrites: primaryWrites
        )
        self.exactExpiry = lifetime?.exactExpiry
        self.time = time
        self.skipsClientLimits = flags & Flag.skipsClientLimits != 0
        self.diskNeed = diskNeed
        self.proposal = proposal
    }
}

extension DeleteRequest {
    /// Appends id, name, seen, W, PW.
    func encode(into buffer: inout ByteWriter) {
        self.id.encode(into: &buffer)
        self.name.encode(into: &buffer)
        self.seen.encode(into: &buffer)
        self.writes.encode(into: &buffer)
        self.primaryWrites.encode(into: &buffer)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init(
            id: try RequestID(decoding: &buffer), name: try ObjectName(decoding: &buffer),
            seen: try Seen(decoding: &buffer), writes: try QuorumSize(decoding: &buffer),
            primaryWrites: try QuorumSize(decoding: &buffer)
        )
    }
}

extension GetRequest {
    private enum Flag {
        // On the wire; never renumber.
        static let headOnly: UInt8 = 0x01
        static let hasExpiringFields: UInt8 = 0x02
    }

    /// Appends name, R, PR, and one byte of flags.
    func encode(into buffer: inout ByteWriter) {
        self.name.encode(into: &buffer)
        self.reads.encode(into: &buffer)
        self.primaryReads.encode(into: &buffer)
        buffer.writeInteger((self.headOnly ? Flag.headOnly : 0) | (self.hasExpiringFields ? Flag.hasExpiringFields : 0))
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init(
            name: try ObjectName(decoding: &buffer), reads: try QuorumSize(decoding: &buffer),
            primaryReads: try QuorumSize(decoding: &buffer))
        let flags = try buffer.readFixed(as: UInt8.self)
        guard flags & ~(Flag.headOnly | Flag.hasExpiringFields) == 0 else { throw .invalid(field: "flag") }
        self.headOnly = flags & Flag.headOnly != 0
        self.hasExpiringFields = flags & Flag.hasExpiringFields != 0
    }
}

extension RequestID {
    /// Appends client and sequence.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeInteger(self.client)
        buffer.writeInteger(self.sequence)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let client = try buffer.readFixed(as: UInt64.self)
        self.init(client: client, sequence: try buffer.readFixed(as: UInt64.self))
    }
}

extension Seen {
    private enum Kind {
        // On the wire; never renumber.
        static let given: UInt8 = 1
        static let overwrite: UInt8 = 2
        static let blind: UInt8 = 3
    }

    /// Appends the kind, then the context if one is given.
    func encode(into buffer: inout ByteWriter) {
        switch self {
        case .given(let context):
            buffer.writeInteger(Kind.given)
            context.encode(into: &buffer)
        case .overwrite: buffer.writeInteger(Kind.overwrite)
        case .blind: buffer.writeInteger(Kind.blind)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.given: self = .given(try VersionVector(decoding: &buffer))
        case Kind.overwrite: self = .overwrite
        case Kind.blind: self = .blind
        default: throw .invalid(field: "seen")
        }
    }
}
