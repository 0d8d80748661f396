import GyreBase
import GyreMessages
import NIOCore

/// The maximum number of partitions in a ring.
private let partitionsMax = 65_536
/// The longest key of a transaction's record.
private let transactionKeyBytesMax = 64

/// A *cut request* of type 1 starts an attempt, and has a u32 limit in ms and a list (≤ 1,024) of excluded nodes. A
/// request of type 2 has a u64 view and one of these questions:
///
/// - 1 keep open: Answered by 2.
/// - 2 close: Answered by 3.
/// - 3 compare: u32 partition, exchange question. Answered by 4.
/// - 4 transactions: optional counted key (≤ 64) after which to continue. Answered by 5.
/// - 5 partitions with objects: Answered by 6.
/// - 6 partitions with hints: optional target after which to continue. Answered by 6.
/// - 7 hints: u32 partition, node target, optional name after which to continue. Answered by 4.
extension CutRequest {
    private enum Kind: UInt8 {
        // On the wire; never renumber.
        case take = 1
        case view = 2
    }

    /// Appends the kind, then the fields in declaration order.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .take(let limit, let excluded):
            buffer.writeInteger(Kind.take.rawValue)
            buffer.writeInteger(limit)
            try buffer.writeNodes(excluded)
        case .view(let number, let question):
            buffer.writeInteger(Kind.view.rawValue)
            buffer.writeInteger(number)
            try question.encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch Kind(rawValue: try buffer.readFixed()) {
        case .take: self = try .take(limitMilliseconds: buffer.readFixed(), excluded: buffer.readNodes())
        case .view: self = try .view(buffer.readFixed(), ViewQuestion(decoding: &buffer))
        case nil: throw .invalid(field: "cut request")
        }
    }
}

extension ViewQuestion {
    private enum Kind: UInt8 {
        // On the wire; never renumber.
        case keepOpen = 1
        case close = 2
        case compare = 3
        case transactions = 4
        case storedPartitions = 5
        case hintedPartitions = 6
        case hints = 7
    }

    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .keepOpen: buffer.writeInteger(Kind.keepOpen.rawValue)
        case .close: buffer.writeInteger(Kind.close.rawValue)
        case .compare(let partition, let question):
            buffer.writeInteger(Kind.compare.rawValue)
            buffer.writeInteger(partition)
            try question.encode(into: &buffer)
        case .transactions(let after):
            buffer.writeInteger(Kind.transactions.rawValue)
            buffer.writeFlag(after != nil)
            if let after { buffer.writeCounted(after) }
        case .storedPartitions: buffer.writeInteger(Kind.storedPartitions.rawValue)
        case .hintedPartitions(let after):
            buffer.writeInteger(Kind.hintedPartitions.rawValue)
            try buffer.writeOptionalNode(after)
        case .hints(let partition, let target, let after):
            buffer.writeInteger(Kind.hints.rawValue)
            buffer.writeInteger(partition)
            try buffer.writeNode(target)
            buffer.writeFlag(after != nil)
            after?.encode(into: &buffer)
        }
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch Kind(rawValue: try buffer.readFixed()) {
        case .keepOpen: self = .keepOpen
        case .close: self = .close
        case .compare: self = try .compare(partition: buffer.readFixed(), ExchangeQuestion(decoding: &buffer))
        case .transactions:
            let after = try buffer.readFlag() ? try buffer.readCounted(bytesMax: transactionKeyBytesMax) : nil
            self = .transactions(after: after)
        case .storedPartitions: self = .storedPartitions
        case .hintedPartitions: self = .hintedPartitions(after: try buffer.readOptionalNode())
        case .hints:
            let partition = try buffer.readFixed(as: UInt32.self)
            let target = try buffer.readNode()
            let after = try buffer.readFlag() ? try ObjectName(decoding: &buffer) : nil
            self = .hints(partition: partition, target: target, after: after)
        case nil: throw .invalid(field: "view question")
        }
    }
}

/// A *cut response* is one of the following. Any question is answered with type 3 if its view does not exist.
///
/// - 1 report: see `CutReport`
/// - 2 open
/// - 3 closed
/// - 4 compared: exchange answer, flag some records cannot be read
/// - 5 transactions: list (≤ 512) of (counted key, counted value) as they are stored, flag complete
/// - 6 partitions: list (≤ 65,536) of u32 partitions, optional node target, flag some records cannot be read
extension CutResponse {
    private enum Kind: UInt8 {
        // On the wire; never renumber.
        case report = 1
        case open = 2
        case closed = 3
        case compared = 4
        case transactions = 5
        case partitions = 6
    }

    /// Appends the kind, then the fields in declaration order.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .report(let report):
            buffer.writeInteger(Kind.report.rawValue)
            try report.encode(into: &buffer)
        case .open: buffer.writeInteger(Kind.open.rawValue)
        case .closed: buffer.writeInteger(Kind.closed.rawValue)
        case .compared(let answer, let isDamaged):
            buffer.writeInteger(Kind.compared.rawValue)
            try answer.encode(into: &buffer)
            buffer.writeFlag(isDamaged)
        case .transactions(let records, let isComplete):
            buffer.writeInteger(Kind.transactions.rawValue)
            try buffer.writeCount(records.count, countMax: ExchangeQuestion.objectsMax)
            for record in records {
                buffer.writeCounted(record.key)
                buffer.writeCounted(record.value)
            }
            buffer.writeFlag(isComplete)
        case .partitions(let indexes, let target, let isDamaged):
            buffer.writeInteger(Kind.partitions.rawValue)
            try buffer.writeCount(indexes.count, countMax: partitionsMax)
            for index in indexes { buffer.writeInteger(index) }
            try buffer.writeOptionalNode(target)
            buffer.writeFlag(isDamaged)
        }
    }

    /// Reads what `encode` wrote. Records are slices of the buffer, and are not decoded.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch Kind(rawValue: try buffer.readFixed()) {
        case .report: self = .report(try CutReport(decoding: &buffer))
        case .open: self = .open
        case .closed: self = .closed
        case .compared: self = try .compared(ExchangeAnswer(decoding: &buffer), isDamaged: buffer.readFlag())
        case .transactions:
            var records: [StoredTransaction] = []
            for _ in 0..<(try buffer.readCount(countMax: ExchangeQuestion.objectsMax, elementBytesMin: 2)) {
                let key = try buffer.readCounted(bytesMax: transactionKeyBytesMax)
                let value = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
                records.append(StoredTransaction(key: key, value: value))
            }
            self = .transactions(records, isComplete: try buffer.readFlag())
        case .partitions:
            var indexes: [UInt32] = []
            for _ in 0..<(try buffer.readCount(countMax: partitionsMax, elementBytesMin: 4)) {
                indexes.append(try buffer.readFixed(as: UInt32.self))
            }
            self = try .partitions(indexes, target: buffer.readOptionalNode(), isDamaged: buffer.readFlag())
        case nil: throw .invalid(field: "cut response")
        }
    }
}

/// On the wire:
///
/// 1. u8 outcome: 1 taken, 2 late, 3 busy, 4 the ring is changing
/// 2. u64 longest pause in µs, u64 cluster time in ms, u8 smallest W
/// 3. a list (≤ 1,024) of (node, u64 view)
/// 4. a list (≤ 1,024) of absent nodes, and a list (≤ 1,024) of late nodes
/// 5. a list (≤ 65,536) of partitions, each of which is a list of its owners
extension CutReport {
    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.outcome.rawValue)
        buffer.writeInteger(self.pauseMicroseconds)
        buffer.writeInteger(self.takenMilliseconds)
        buffer.writeInteger(self.leastWrites)
        try buffer.writeCount(self.views.count, countMax: WireLimits.membersMax)
        for view in self.views {
            try buffer.writeNode(view.node)
            buffer.writeInteger(view.number)
        }
        try buffer.writeNodes(self.absent)
        try buffer.writeNodes(self.late)
        try buffer.writeCount(self.owners.count, countMax: partitionsMax)
        for owners in self.owners { try buffer.writeNodes(owners) }
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        guard let outcome = Outcome(rawValue: try buffer.readFixed()) else { throw .invalid(field: "cut outcome") }
        self.init(outcome)
        self.pauseMicroseconds = try buffer.readFixed(as: UInt64.self)
        self.takenMilliseconds = try buffer.readFixed(as: UInt64.self)
        self.leastWrites = try buffer.readFixed(as: UInt8.self)
        for _ in 0..<(try buffer.readCount(countMax: WireLimits.membersMax, elementBytesMin: 16)) {
            let node = try buffer.readNode()
            self.views.append(View(node: node, number: try buffer.readFixed(as: UInt64.self)))
        }
        self.absent = try buffer.readNodes()
        self.late = try buffer.readNodes()
        for _ in 0..<(try buffer.readCount(countMax: partitionsMax, elementBytesMin: 1)) {
            self.owners.append(try buffer.readNodes())
        }
    }
}

/// On the wire, by type:
///
/// - 1 probe: u64 ring version, u64 ring hash
/// - 2 ready
/// - 3 hold: u64 ring version, u64 ring hash, u32 limit in ms
/// - 4 holding: u64 view, u8 smallest W
/// - 5 refused: u8 reason: 1 unavailable, 2 busy, 3 the ring is changing
/// - 6 release: u64 view
/// - 7 released: u64 view, flag was holding, u64 pause in µs
/// - 8 cancel
extension CutMessage {
    private enum Kind: UInt8 {
        // On the wire; never renumber.
        case probe = 1
        case ready = 2
        case hold = 3
        case holding = 4
        case refused = 5
        case release = 6
        case released = 7
        case cancel = 8
    }

    /// Appends the kind, then the fields in declaration order.
    func encode(into buffer: inout ByteWriter) {
        switch self {
        case .probe(let ring):
            buffer.writeInteger(Kind.probe.rawValue)
            buffer.writeInteger(ring.version)
            buffer.writeInteger(ring.hash)
        case .ready: buffer.writeInteger(Kind.ready.rawValue)
        case .hold(let ring, let limit):
            buffer.writeInteger(Kind.hold.rawValue)
            buffer.writeInteger(ring.version)
            buffer.writeInteger(ring.hash)
            buffer.writeInteger(limit)
        case .holding(let view, let leastWrites):
            buffer.writeInteger(Kind.holding.rawValue)
            buffer.writeInteger(view)
            buffer.writeInteger(leastWrites)
        case .refused(let refusal):
            buffer.writeInteger(Kind.refused.rawValue)
            buffer.writeInteger(refusal.rawValue)
        case .release(let view):
            buffer.writeInteger(Kind.release.rawValue)
            buffer.writeInteger(view)
        case .released(let view, let wasHolding, let pause):
            buffer.writeInteger(Kind.released.rawValue)
            buffer.writeInteger(view)
            buffer.writeFlag(wasHolding)
            buffer.writeInteger(pause)
        case .cancel: buffer.writeInteger(Kind.cancel.rawValue)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch Kind(rawValue: try buffer.readFixed()) {
        case .probe: self = try .probe(RingStamp(version: buffer.readFixed(), hash: buffer.readFixed()))
        case .ready: self = .ready
        case .hold:
            let ring = try RingStamp(version: buffer.readFixed(), hash: buffer.readFixed())
            self = .hold(ring, limitMilliseconds: try buffer.readFixed())
        case .holding: self = try .holding(view: buffer.readFixed(), leastWrites: buffer.readFixed())
        case .refused:
            guard let refusal = Refusal(rawValue: try buffer.readFixed()) else { throw .invalid(field: "cut refusal") }
            self = .refused(refusal)
        case .release: self = .release(view: try buffer.readFixed())
        case .released:
            self = try .released(
                view: buffer.readFixed(), wasHolding: buffer.readFlag(), pauseMicroseconds: buffer.readFixed())
        case .cancel: self = .cancel
        case nil: throw .invalid(field: "cut message")
        }
    }
}

extension ByteWriter {
    fileprivate mutating func writeNodes(_ nodes: [NodeID]) throws(DecodeError) {
        try self.writeCount(nodes.count, countMax: WireLimits.membersMax)
        for node in nodes { try self.writeNode(node) }
    }

    fileprivate mutating func writeOptionalNode(_ node: NodeID?) throws(DecodeError) {
        self.writeFlag(node != nil)
        if let node { try self.writeNode(node) }
    }
}

extension ByteReader {
    fileprivate mutating func readNodes() throws(DecodeError) -> [NodeID] {
        var nodes: [NodeID] = []
        for _ in 0..<(try self.readCount(countMax: WireLimits.membersMax, elementBytesMin: 8)) {
            nodes.append(try self.readNode())
        }
        return nodes
    }

    fileprivate mutating func readOptionalNode() throws(DecodeError) -> NodeID? {
        try self.readFlag() ? try self.readNode() : nil
    }
}
