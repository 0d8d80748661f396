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
/// - 4 status: see `NodeStatus`
/// - 5 location: u64 token, u32 partition, list (≤ 255) of nodes
/// - 6 failed: failure
/// - 7 buckets: u8 N, u8 R, u8 W, bucket records, then for each record: flag `sloppy`, u8
///   `StrictGuarantee`.
/// - 8 listed: list (≤ 14,096) of counted names (≤ 4,096), optional position
/// - 10 moment: moment
/// - 11 cleared: varint number of keys, optional position
/// - 12 access: u8 mode, list (≤ 4,096) of users
/// - 0x10 explained: see `ExplainReport`
/// - 0x11 repairing: repair counts, flag finished, list (≤ 1,024) of nodes that did not respond
/// - 0x20 ring: see `RingReport`
/// - 0x22 inquired: counted JSON (≤ 15 MiB). `Sources/GyreAdmin` defines the fields of each topic.
/// - 0x24 operated: see `KeyOutcome`
/// - 0x25 cut: cut response
/// - 0x30 exact moment: moment
/// - 0x31 surveyed: as 11, then a context (1 to 65,536 entries)
extension ClientResponse {
    private enum Kind {
        // On the wire; never renumber.
        static let stored: UInt8 = 1
        static let found: UInt8 = 2
        static let notFound: UInt8 = 3
        static let status: UInt8 = 4
        static let location: UInt8 = 5
        static let failed: UInt8 = 6
        static let explained: UInt8 = 0x10
        static let repairing: UInt8 = 0x11
        static let buckets: UInt8 = 7
        static let ring: UInt8 = 0x20
        static let listed: UInt8 = 8
        static let moment: UInt8 = 10
        static let cleared: UInt8 = 11
        static let access: UInt8 = 12
        static let inquired: UInt8 = 0x22
        static let operated: UInt8 = 0x24
        static let cut: UInt8 = 0x25
        static let exactMoment: UInt8 = 0x30
        static let surveyed: UInt8 = 0x31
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
        case .status(let report):
            buffer.writeInteger(Kind.status)
            try report.encode(into: &buffer)
        case .location(let report):
            buffer.writeInteger(Kind.location)
            try report.encode(into: &buffer)
        case .explained(let report):
            buffer.writeInteger(Kind.explained)
            try report.encode(into: &buffer)
        case .repairing(let counts, let isOver, let silent):
            buffer.writeInteger(Kind.repairing)
            counts.encode(into: &buffer)
            buffer.writeFlag(isOver)
            try buffer.writeCount(silent.count, countMax: WireLimits.membersMax)
            for node in silent { try buffer.writeNode(node) }
        case .failed(let failure):
            buffer.writeInteger(Kind.failed)
            failure.encode(into: &buffer)
        case .buckets(let report):
            buffer.writeInteger(Kind.buckets)
            try report.encode(into: &buffer)
        case .ring(let report):
            buffer.writeInteger(Kind.ring)
            report.encode(into: &buffer)
        case .listed(let page):
            buffer.writeInteger(Kind.listed)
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
        case .access(let report):
            buffer.writeInteger(Kind.access)
            try report.encode(into: &buffer)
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
        case Kind.status: self = .status(try NodeStatus(decoding: &buffer))
        case Kind.location: self = .location(try LocationReport(decoding: &buffer))
        case Kind.explained: self = .explained(try ExplainReport(decoding: &buffer))
        case Kind.repairing:
            let counts = try RepairCounts(decoding: &buffer)
            let isOver = try buffer.readFlag()
            let count = try buffer.readCount(countMax: WireLimits.membersMax, elementBytesMin: 8)
            var silent: [NodeID] = []
            for _ in 0..<count { silent.append(try buffer.readNode()) }
            self = .repairing(counts, isOver: isOver, silent: silent)
        case Kind.failed: self = .failed(try Failure(decoding: &buffer))
        case Kind.buckets: self = .buckets(try BucketReport(decoding: &buffer))
        case Kind.ring: self = .ring(try RingReport(decoding: &buffer))
        case Kind.listed: self = .listed(try ListedNames(decoding: &buffer))
        case Kind.cut: self = .cut(try CutResponse(decoding: &buffer))
        case Kind.moment: self = .moment(try Moment(decoding: &buffer, isExact: false))
        case Kind.exactMoment: self = .moment(try Moment(decoding: &buffer, isExact: true))
        case Kind.cleared: self = .cleared(try ClearedKeys(decoding: &buffer, hasAuthors: false))
        case Kind.surveyed: self = .cleared(try ClearedKeys(decoding: &buffer, hasAuthors: true))
        case Kind.inquired: self = .inquired(try buffer.readCounted(bytesMax: Inquiry.answerBytesMax))
        case Kind.operated: self = .operated(try KeyOutcome(decoding: &buffer))
        case Kind.access: self = .access(try AccessReport(decoding: &buffer))
        default: throw .invalid(field: "client response")
        }
    }
}

extension LocationReport {
    /// Appends token, partition, owners.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.token.rawValue)
        buffer.writeInteger(self.partition)
        try buffer.writeCount(self.owners.count, countMax: WireLimits.ownersMax)
        for owner in self.owners { try buffer.writeNode(owner) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let token = Token(rawValue: try buffer.readFixed(as: UInt64.self))
        let partition = try buffer.readFixed(as: UInt32.self)
        let count = try buffer.readCount(countMax: WireLimits.ownersMax, elementBytesMin: 8)
        var owners: [NodeID] = []
        owners.reserveCapacity(count)
        for _ in 0..<count { owners.append(try buffer.readNode()) }
        self.init(token: token, partition: partition, owners: owners)
    }
}

/// On the wire:
///
/// 1. node, text cluster, u32 partitions, u8 replicas, u64 ring epoch, u64 ring hash, u64 keys, u64 disk bytes
/// 2. the members: list (≤ 1,024) of (member, varint owned slots)
/// 3. the stored hints: list (≤ 1,024) of (target node, varint count, varint bytes, varint age in ms)
/// 4. the counters: list (≤ 1,024) of (text name (≤ 128), varint value)
extension NodeStatus {
    /// Appends the fields in the order listed above.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeNode(self.me)
        try buffer.writeText(self.cluster, bytesMax: WireLimits.clusterBytesMax)
        buffer.writeInteger(self.partitionCount)
        buffer.writeInteger(self.replicas)
        buffer.writeInteger(self.ringEpoch)
        buffer.writeInteger(self.ringHash)
        buffer.writeInteger(self.keys)
        buffer.writeInteger(self.diskBytes)
        try buffer.writeCount(self.members.count, countMax: WireLimits.membersMax)
        for member in self.members {
            try member.record.encode(into: &buffer)
            buffer.writeVarint(member.ownedSlots)
        }
        try buffer.writeCount(self.hints.count, countMax: WireLimits.membersMax)
        for backlog in self.hints {
            try buffer.writeNode(backlog.target)
            buffer.writeVarint(backlog.count)
            buffer.writeVarint(backlog.bytes)
            buffer.writeVarint(backlog.ageMilliseconds)
        }
        try buffer.writeCount(self.counters.count, countMax: WireLimits.countersMax)
        for counter in self.counters {
            try buffer.writeText(counter.name, bytesMax: WireLimits.counterNameBytesMax)
            buffer.writeVarint(counter.value)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let me = try buffer.readNode()
        let cluster = try buffer.readCountedString(bytesMax: WireLimits.clusterBytesMax)
        let partitionCount = try buffer.readFixed(as: UInt32.self)
        let replicas = try buffer.readFixed(as: UInt8.self)
        let ringEpoch = try buffer.readFixed(as: UInt64.self)
        let ringHash = try buffer.readFixed(as: UInt64.self)
        let keys = try buffer.readFixed(as: UInt64.self)
        let diskBytes = try buffer.readFixed(as: UInt64.self)
        let memberCount = try buffer.readCount(
            countMax: WireLimits.membersMax, elementBytesMin: MemberRecord.encodedBytesMin + 1
        )
        var members: [MemberView] = []
        members.reserveCapacity(memberCount)
        for _ in 0..<memberCount {
            let record = try MemberRecord(decoding: &buffer)
            members.append(MemberView(record: record, ownedSlots: try buffer.readVarint()))
        }
        let hintCount = try buffer.readCount(countMax: WireLimits.membersMax, elementBytesMin: 11)
        var hints: [Backlog] = []
        hints.reserveCapacity(hintCount)
        for _ in 0..<hintCount {
            let target = try buffer.readNode()
            let count = try buffer.readVarint()
            let bytes = try buffer.readVarint()
            hints.append(
                Backlog(target: target, count: count, bytes: bytes, ageMilliseconds: try buffer.readVarint()))
        }
        let counterCount = try buffer.readCount(countMax: WireLimits.countersMax, elementBytesMin: 2)
        var counters: [Counter] = []
        counters.reserveCapacity(counterCount)
        for _ in 0..<counterCount {
            let name = try buffer.readCountedString(bytesMax: WireLimits.counterNameBytesMax)
            counters.append(Counter(name: name, value: try buffer.readVarint()))
        }
        self.init(
            me: me, cluster: cluster, members: members, partitionCount: partitionCount, replicas: replicas,
            ringEpoch: ringEpoch, ringHash: ringHash, keys: keys, diskBytes: diskBytes, hints: hints,
            counters: counters
        )
    }
}
