public import GyreBase
import GyreCausality
public import NIOCore

extension TransactionID {
    /// Appends coordinator and number, 8 bytes each.
    public func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.coordinator.rawValue)
        writer.writeInteger(self.number)
    }

    /// Reads what `encode` wrote.
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init(coordinator: try reader.node(), number: try reader.readFixed())
    }
}

extension DiskNeed {
    /// Appends the need as the last field of a message. `addition` is omitted.
    public func encodeLast(into writer: inout ByteWriter) {
        if self != .addition { writer.writeInteger(self.rawValue) }
    }

    /// Reads what `encodeLast` wrote.
    public init(decodingLast reader: inout ByteReader) throws(DecodeError) {
        guard reader.readableBytes > 0 else {
            self = .addition
            return
        }
        guard let need = DiskNeed(rawValue: try reader.readFixed()), need != .addition else {
            throw .invalid(field: "disk need")
        }
        self = need
    }
}

/// On the wire, by type:
///
/// - 1 lock: u32 round, u32 number of locks to keep, list of names, flag waits
/// - 2 locked: u32 round, u32 count, u64 grant, u64 counter of the dot (0 for none), its node unless the counter is 0
/// - 3 refused
/// - 4 renew
/// - 5 release
/// - 6 check: u64 grant
/// - 7 prepare: u64 grant, parties, records, need
/// - 8 yes
/// - 9 recover: parties, ballot
/// - 10 promised: ballot, proposal
/// - 11 accept: parties, proposal
/// - 12 accepted: ballot
/// - 13 outcome: outcome
/// - 14 done
/// - 15 forget
/// - 16 probe: list of u16
/// - 17 probed: u64 microseconds
/// - 18 vote: u64 grant, list of (u32 position among the receiver's locks, u64 digest, u64 ballot number, u64
///   proposer), flag: a preparation follows. A preparation is parties, records, u8 need, flag: the vote completes the
///   quorum
/// - 19 validated
/// - 20 declined: flag: the sender has other records, or has promised a higher ballot
///
/// A node whose disk is full appends two fields to `locked`: u64 free bytes and u64 disk size.
///
/// Parties, records, ballots, proposals and outcomes are encoded as on disk (docs/internals/storage-format.md).
extension TransactionMessage {
    private enum Kind: UInt8 {
        // On the wire; never renumber.
        case lock = 1
        case locked, refused, renew, release, check, prepare, yes, recover, promised, accept, accepted, outcome, done
        case forget, probe, probed
        case vote, validated, declined
    }

    private var kind: Kind {
        switch self {
        case .lock: .lock
        case .locked: .locked
        case .refused: .refused
        case .renew: .renew
        case .release: .release
        case .check: .check
        case .prepare: .prepare
        case .yes: .yes
        case .recover: .recover
        case .promised: .promised
        case .accept: .accept
        case .accepted: .accepted
        case .outcome: .outcome
        case .done: .done
        case .forget: .forget
        case .probe: .probe
        case .probed: .probed
        case .vote: .vote
        case .validated: .validated
        case .declined: .declined
        }
    }

    /// Appends the kind, then the fields in declaration order.
    public func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.kind.rawValue)
        switch self {
        case .refused, .renew, .release, .yes, .done, .forget, .validated: break
        case .lock(let round, let keep, let names, let waits):
            writer.writeInteger(round)
            writer.writeInteger(keep)
            writer.list(names) { $1.encode(into: &$0) }
            writer.writeInteger(waits ? 1 : 0 as UInt8)
        case .locked(let round, let count, let grant, let dot, let fullDisk):
            writer.writeInteger(round)
            writer.writeInteger(count)
            writer.writeInteger(grant)
            writer.writeInteger(dot?.counter ?? 0)
            if let dot { writer.writeInteger(dot.node.rawValue) }
            if let fullDisk {
                writer.writeInteger(fullDisk.freeBytes)
                writer.writeInteger(fullDisk.sizeBytes)
            }
        case .check(let number), .probed(let number): writer.writeInteger(number)
        case .prepare(let grant, let parties, let records, let need):
            writer.writeInteger(grant)
            writer.put(parties)
            writer.put(records)
            need.encodeLast(into: &writer)
        case .recover(let parties, let ballot):
            writer.put(parties)
            writer.put(ballot)
        case .promised(let ballot, let accepted):
            writer.put(ballot)
            writer.put(accepted)
        case .accept(let parties, let proposal):
            writer.put(parties)
            writer.put(proposal)
        case .accepted(let ballot): writer.put(ballot)
        case .outcome(let outcome): writer.writeInteger(outcome.rawValue)
        case .probe(let slots): writer.list(slots) { $0.writeInteger($1) }
        case .vote(let request): writer.put(request)
        case .declined(let hasOtherRecords): writer.writeInteger(hasOtherRecords ? 1 : 0 as UInt8)
        }
    }

    /// Reads what `encode` wrote.
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        switch Kind(rawValue: try reader.readFixed()) {
        case nil: throw .invalid(field: "transaction message")
        case .lock:
            self = try .lock(
                round: reader.readFixed(), keep: reader.readFixed(), names: reader.names(), waits: reader.flag())
        case .locked:
            self = try .locked(
                round: reader.readFixed(), count: reader.readFixed(), grant: reader.readFixed(), dot: reader.dot(),
                fullDisk: reader.fullDisk())
        case .refused: self = .refused
        case .renew: self = .renew
        case .release: self = .release
        case .check: self = try .check(grant: reader.readFixed())
        case .prepare:
            self = try .prepare(
                grant: reader.readFixed(), reader.parties(), reader.records(), need: DiskNeed(decodingLast: &reader))
        case .yes: self = .yes
        case .recover: self = try .recover(reader.parties(), reader.ballot())
        case .promised: self = try .promised(reader.ballot(), accepted: reader.proposal())
        case .accept:
            let parties = try reader.parties()
            guard let proposal = try reader.proposal() else { throw .invalid(field: "proposal") }
            self = .accept(parties, proposal)
        case .accepted: self = try .accepted(reader.ballot())
        case .outcome:
            guard let outcome = try reader.outcome() else { throw .invalid(field: "outcome") }
            self = .outcome(outcome)
        case .done: self = .done
        case .forget: self = .forget
        case .probe: self = try .probe(reader.list { reader throws(DecodeError) in try reader.readFixed() })
        case .probed: self = try .probed(microseconds: reader.readFixed())
        case .vote: self = try .vote(reader.voteRequest())
        case .validated: self = .validated
        case .declined: self = try .declined(hasOtherRecords: reader.flag())
        }
    }
}

extension TransactionRecord {
    /// The two kinds of record that a transaction can have.
    public enum Kind: UInt8 {
        // On disk; never renumber.
        case entry = 1
        case decision = 2

        /// Appends the key of the record in its table: the transaction ID, then the kind.
        public func encodeKey(of id: TransactionID, into writer: inout ByteWriter) {
            id.encode(into: &writer)
            writer.writeInteger(self.rawValue)
        }
    }

    private static let version: UInt8 = 1

    public var kind: Kind { if case .entry = self { .entry } else { .decision } }

    /// Appends the version, the fields in declaration order, and a hash of those bytes seeded with the transaction's
    /// number.
    public func encodeValue(of id: TransactionID, into writer: inout ByteWriter) {
        let start = writer.writerIndex
        writer.writeInteger(Self.version)
        switch self {
        case .entry(let parties, let names, let records):
            writer.put(parties)
            writer.list(names) { $1.encode(into: &$0) }
            writer.put(records)
        case .decision(let parties, let promised, let accepted, let outcome):
            writer.put(parties)
            writer.put(promised)
            writer.put(accepted)
            writer.writeInteger(outcome?.rawValue ?? 0)
        }
        let checksum = writer.xxh3(from: start, seed: id.number)
        writer.writeInteger(checksum)
    }

    /// Reads what `Kind.encodeKey` and `encodeValue` wrote.
    public static func read(key: ByteBuffer, value: ByteBuffer) throws(DecodeError) -> (
        id: TransactionID, record: TransactionRecord
    ) {
        var (key, reader) = (ByteReader(key), ByteReader(value))
        let id = try TransactionID(decoding: &key)
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "record version") }
        let record: TransactionRecord
        switch Kind(rawValue: try key.readFixed()) {
        case .entry: record = try .entry(reader.parties(), names: reader.names(), records: reader.records())
        case .decision:
            record = try .decision(
                reader.parties(), promised: reader.ballot(), accepted: reader.proposal(), outcome: reader.outcome())
        case nil: throw .invalid(field: "transaction record")
        }
        let hash = reader.xxh3(ofLast: value.readableBytes - reader.readableBytes, seed: id.number)
        guard try reader.readFixed(as: UInt64.self) == hash else { throw .checksumMismatch }
        try reader.requireEnd()
        return (id, record)
    }
}

extension ByteWriter {
    fileprivate mutating func list<Item>(_ items: [Item], _ write: (inout ByteWriter, Item) -> Void) {
        self.writeVarint(UInt64(items.count))
        for item in items { write(&self, item) }
    }

    fileprivate mutating func put(_ parties: Parties) {
        self.list(parties.holders) { $0.writeInteger($1.rawValue) }
        self.list(parties.deciders) { $0.writeInteger($1.rawValue) }
    }

    fileprivate mutating func put(_ records: [NamedRecord]) {
        self.list(records) {
            $1.name.encode(into: &$0)
            $0.writeCounted($1.record)
        }
    }

    fileprivate mutating func put(_ request: VoteRequest) {
        self.writeInteger(request.grant)
        self.list(request.reads) { writer, read in
            writer.writeInteger(read.position)
            writer.writeInteger(read.digest)
            read.ballot.encode(into: &writer)
        }
        self.writeInteger(request.preparation == nil ? 0 : 1 as UInt8)
        guard let preparation = request.preparation else { return }
        self.put(preparation.parties)
        self.put(preparation.records)
        self.writeInteger(preparation.need.rawValue)
        self.writeInteger(preparation.completesQuorum ? 1 : 0 as UInt8)
    }

    fileprivate mutating func put(_ ballot: Ballot) {
        self.writeInteger(ballot.round)
        self.writeInteger(ballot.nonce)
    }

    fileprivate mutating func put(_ proposal: Proposal?) {
        self.writeInteger(proposal?.outcome.rawValue ?? 0)
        if let proposal { self.put(proposal.ballot) }
    }
}

extension ByteReader {
    fileprivate mutating func fullDisk() throws(DecodeError) -> DiskRoom? {
        guard self.readableBytes > 0 else { return nil }
        return try DiskRoom(freeBytes: self.readFixed(), sizeBytes: self.readFixed())
    }

    fileprivate mutating func list<Item>(_ read: (inout ByteReader) throws(DecodeError) -> Item) throws(DecodeError)
        -> [Item]
    {
        let (count, most) = (try self.readVarint(), UInt64(TransactionLimits.keysMax))
        guard count <= most else { throw .tooMany(count: count, countMax: most) }
        var items: [Item] = []
        items.reserveCapacity(min(Int(count), self.readableBytes))
        for _ in 0..<count { items.append(try read(&self)) }
        return items
    }

    fileprivate mutating func flag() throws(DecodeError) -> Bool {
        let byte = try self.readFixed(as: UInt8.self)
        guard byte <= 1 else { throw .invalid(field: "flag") }
        return byte == 1
    }

    fileprivate mutating func node() throws(DecodeError) -> NodeID {
        let value = try self.readFixed(as: UInt64.self)
        guard value != 0 else { throw .invalid(field: "node") }
        return NodeID(rawValue: value)
    }

    fileprivate mutating func dot() throws(DecodeError) -> Dot? {
        let counter = try self.readFixed(as: UInt64.self)
        return counter == 0 ? nil : Dot(node: try self.node(), counter: counter)
    }

    fileprivate mutating func names() throws(DecodeError) -> [ObjectName] {
        try self.list { reader throws(DecodeError) in try ObjectName(decoding: &reader) }
    }

    fileprivate mutating func records() throws(DecodeError) -> [NamedRecord] {
        try self.list { reader throws(DecodeError) in
            try NamedRecord(
                name: ObjectName(decoding: &reader), record: reader.readCounted(bytesMax: TransactionLimits.bytesMax))
        }
    }

    fileprivate mutating func parties() throws(DecodeError) -> Parties {
        let holders = try self.list { reader throws(DecodeError) in try reader.node() }
        return Parties(holders: holders, deciders: try self.list { reader throws(DecodeError) in try reader.node() })
    }

    fileprivate mutating func voteRequest() throws(DecodeError) -> VoteRequest {
        let grant = try self.readFixed(as: UInt64.self)
        let reads = try self.list { reader throws(DecodeError) in
            try VoteRequest.Read(
                position: reader.readFixed(), digest: reader.readFixed(), ballot: WriteBallot(decoding: &reader))
        }
        guard try self.flag() else { return VoteRequest(grant: grant, reads: reads, preparation: nil) }
        let parties = try self.parties()
        let records = try self.records()
        guard let need = DiskNeed(rawValue: try self.readFixed()) else { throw .invalid(field: "disk need") }
        let preparation = VoteRequest.Preparation(
            parties: parties, records: records, need: need, completesQuorum: try self.flag())
        return VoteRequest(grant: grant, reads: reads, preparation: preparation)
    }

    fileprivate mutating func ballot() throws(DecodeError) -> Ballot {
        try Ballot(round: self.readFixed(), nonce: self.readFixed())
    }

    fileprivate mutating func outcome() throws(DecodeError) -> TransactionOutcome? {
        let byte = try self.readFixed(as: UInt8.self)
        guard byte <= TransactionOutcome.abort.rawValue else { throw .invalid(field: "outcome") }
        return TransactionOutcome(rawValue: byte)
    }

    fileprivate mutating func proposal() throws(DecodeError) -> Proposal? {
        guard let outcome = try self.outcome() else { return nil }
        return Proposal(outcome, try self.ballot())
    }
}
