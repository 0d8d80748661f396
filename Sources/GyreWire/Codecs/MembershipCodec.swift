public import GyreBase
public import GyreMembership
import GyreMessages
import NIOCore

extension MemberRecord {
    /// Appends a list of records, its count first.
    public static func encode(_ records: [MemberRecord], into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(records.count, countMax: WireLimits.membersMax)
        for record in records { try record.encode(into: &buffer) }
    }

    /// Reads what `encode(_:into:)` wrote.
    public static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [MemberRecord] {
        let count = try buffer.readCount(
            countMax: WireLimits.membersMax, elementBytesMin: Self.encodedBytesMin
        )
        var records: [MemberRecord] = []
        records.reserveCapacity(count)
        for _ in 0..<count { records.append(try MemberRecord(decoding: &buffer)) }
        return records
    }
}

extension Accusation {
    /// The minimum encoded size of an accusation.
    static let encodedBytesMin = 8 + 8 + 1

    /// Appends the accused node, the accuser and the incarnation (varint).
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeNode(self.node)
        try buffer.writeNode(self.accuser)
        buffer.writeVarint(self.incarnation)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let node = try buffer.readNode()
        let accuser = try buffer.readNode()
        self.init(node: node, incarnation: try buffer.readVarint(), accuser: accuser)
    }
}

/// On the wire, by type. *Members* is a list (≤ 1,024) of members.
///
/// - 1 ping: u64 sequence, members
/// - 2 ack: u64 sequence, members
/// - 3 ping request: u64 sequence, node, members
/// - 4 state request: members
/// - 5 state: members
/// - 6 nack: u64 sequence
/// - 7 accusations: list (≤ 64) of (accused node, accusing node, varint incarnation)
extension MembershipMessage {
    private enum Kind {
        // On the wire; never renumber.
        static let ping: UInt8 = 1
        static let ack: UInt8 = 2
        static let pingRequest: UInt8 = 3
        static let stateRequest: UInt8 = 4
        static let state: UInt8 = 5
        static let nack: UInt8 = 6
        static let accusations: UInt8 = 7
    }

    /// Appends the kind, followed by its fields. A list of records comes last.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .ping(let sequence, let gossip):
            buffer.writeInteger(Kind.ping)
            buffer.writeInteger(sequence)
            try MemberRecord.encode(gossip, into: &buffer)
        case .ack(let sequence, let gossip):
            buffer.writeInteger(Kind.ack)
            buffer.writeInteger(sequence)
            try MemberRecord.encode(gossip, into: &buffer)
        case .pingRequest(let sequence, let target, let gossip):
            buffer.writeInteger(Kind.pingRequest)
            buffer.writeInteger(sequence)
            try buffer.writeNode(target)
            try MemberRecord.encode(gossip, into: &buffer)
        case .stateRequest(let records):
            buffer.writeInteger(Kind.stateRequest)
            try MemberRecord.encode(records, into: &buffer)
        case .state(let records):
            buffer.writeInteger(Kind.state)
            try MemberRecord.encode(records, into: &buffer)
        case .nack(let sequence):
            buffer.writeInteger(Kind.nack)
            buffer.writeInteger(sequence)
        case .accusations(let accusations):
            buffer.writeInteger(Kind.accusations)
            try buffer.writeCount(accusations.count, countMax: MembershipOptions.accusationsMax)
            for accusation in accusations { try accusation.encode(into: &buffer) }
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.ping:
            let sequence = try buffer.readFixed(as: UInt64.self)
            self = .ping(sequence: sequence, gossip: try MemberRecord.list(decoding: &buffer))
        case Kind.ack:
            let sequence = try buffer.readFixed(as: UInt64.self)
            self = .ack(sequence: sequence, gossip: try MemberRecord.list(decoding: &buffer))
        case Kind.pingRequest:
            let sequence = try buffer.readFixed(as: UInt64.self)
            let target = try buffer.readNode()
            self = .pingRequest(sequence: sequence, target: target, gossip: try MemberRecord.list(decoding: &buffer))
        case Kind.stateRequest: self = .stateRequest(try MemberRecord.list(decoding: &buffer))
        case Kind.state: self = .state(try MemberRecord.list(decoding: &buffer))
        case Kind.nack: self = .nack(sequence: try buffer.readFixed(as: UInt64.self))
        case Kind.accusations:
            let count = try buffer.readCount(
                countMax: MembershipOptions.accusationsMax, elementBytesMin: Accusation.encodedBytesMin)
            var accusations: [Accusation] = []
            accusations.reserveCapacity(count)
            for _ in 0..<count { accusations.append(try Accusation(decoding: &buffer)) }
            self = .accusations(accusations)
        default: throw .invalid(field: "membership message")
        }
    }
}
