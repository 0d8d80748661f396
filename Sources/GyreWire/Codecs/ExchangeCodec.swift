import GyreBase
import GyreMessages
import NIOCore

/// On the wire, by type:
///
/// - 1 root: u64 root hash
/// - 2 leaves: u32 mask of inner nodes
/// - 3 keys: u64 first token, u64 last token, optional name after which to continue
/// - 4 records: names
/// - 5 merge: named records
/// - 6 suspect: u16 leaf. Not answered.
/// - 7 objects: as 3
/// - 8 gated root: as 1
///
/// Questions and answers share these fields:
///
/// - names: varint count (≤ 512), then that many names
/// - named records: varint count (≤ 512), then that many (name, counted record). An absent record is empty.
/// - words: varint count (≤ 1,024), then that many u64
extension ExchangeQuestion {
    private enum Kind {
        // On the wire; never renumber.
        static let root: UInt8 = 1
        static let leaves: UInt8 = 2
        static let keys: UInt8 = 3
        static let records: UInt8 = 4
        static let merge: UInt8 = 5
        static let suspect: UInt8 = 6
        static let objects: UInt8 = 7
        static let gatedRoot: UInt8 = 8
    }

    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .root(let root):
            buffer.writeInteger(Kind.root)
            buffer.writeInteger(root)
        case .gatedRoot(let root):
            buffer.writeInteger(Kind.gatedRoot)
            buffer.writeInteger(root)
        case .leaves(let mask):
            buffer.writeInteger(Kind.leaves)
            buffer.writeInteger(mask)
        case .keys(let first, let last, let after):
            buffer.writeInteger(Kind.keys)
            buffer.writeRange(first, last, after)
        case .records(let names):
            buffer.writeInteger(Kind.records)
            try buffer.writeCount(names.count, countMax: Self.objectsMax)
            for name in names { name.encode(into: &buffer) }
        case .merge(let records):
            buffer.writeInteger(Kind.merge)
            try buffer.writeRecords(records)
        case .suspect(let leaf):
            buffer.writeInteger(Kind.suspect)
            buffer.writeInteger(leaf)
        case .objects(let first, let last, let after):
            buffer.writeInteger(Kind.objects)
            buffer.writeRange(first, last, after)
        }
    }

    /// Reads what `encode` wrote. Records are slices of the buffer, and are not decoded.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.root: self = .root(try buffer.readFixed(as: UInt64.self))
        case Kind.gatedRoot: self = .gatedRoot(try buffer.readFixed(as: UInt64.self))
        case Kind.leaves: self = .leaves(mask: try buffer.readFixed(as: UInt32.self))
        case Kind.keys:
            let (first, last, after) = try buffer.readRange()
            self = .keys(first: first, last: last, after: after)
        case Kind.records:
            let count = try buffer.readCount(countMax: Self.objectsMax, elementBytesMin: 4)
            var names: [ObjectName] = []
            names.reserveCapacity(count)
            for _ in 0..<count { names.append(try ObjectName(decoding: &buffer)) }
            self = .records(names)
        case Kind.merge: self = .merge(try buffer.readRecords())
        case Kind.suspect: self = .suspect(leaf: try buffer.readFixed(as: UInt16.self))
        case Kind.objects:
            let (first, last, after) = try buffer.readRange()
            self = .objects(first: first, last: last, after: after)
        default: throw .invalid(field: "exchange question")
        }
    }
}

/// On the wire, by type:
///
/// - 1 same
/// - 2 inners: words
/// - 3 not ready
/// - 4 leaves: words
/// - 5 keys: flag complete, list (≤ 512) of (name, u64 digest)
/// - 6 records: named records
/// - 7 merged: u32 number of records that the merge changed
/// - 8 overloaded
/// - 9 merged in part: as 7
/// - 10 objects: flag complete, named records
extension ExchangeAnswer {
    private enum Kind {
        // On the wire; never renumber.
        static let same: UInt8 = 1
        static let inners: UInt8 = 2
        static let notReady: UInt8 = 3
        static let leaves: UInt8 = 4
        static let keys: UInt8 = 5
        static let records: UInt8 = 6
        static let merged: UInt8 = 7
        static let overloaded: UInt8 = 8
        static let mergedInPart: UInt8 = 9
        static let objects: UInt8 = 10
    }

    /// The maximum number of hashes in one answer, which is the number of leaves of a partition.
    private static let wordsMax = 1_024

    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .same: buffer.writeInteger(Kind.same)
        case .inners(let words):
            buffer.writeInteger(Kind.inners)
            try buffer.writeWords(words, countMax: Self.wordsMax)
        case .notReady: buffer.writeInteger(Kind.notReady)
        case .leaves(let words):
            buffer.writeInteger(Kind.leaves)
            try buffer.writeWords(words, countMax: Self.wordsMax)
        case .keys(let entries, let isComplete):
            buffer.writeInteger(Kind.keys)
            buffer.writeFlag(isComplete)
            try buffer.writeCount(entries.count, countMax: ExchangeQuestion.objectsMax)
            for entry in entries {
                entry.name.encode(into: &buffer)
                buffer.writeInteger(entry.digest)
            }
        case .records(let records):
            buffer.writeInteger(Kind.records)
            try buffer.writeRecords(records)
        case .merged(let count):
            buffer.writeInteger(Kind.merged)
            buffer.writeInteger(count)
        case .mergedInPart(let count):
            buffer.writeInteger(Kind.mergedInPart)
            buffer.writeInteger(count)
        case .overloaded: buffer.writeInteger(Kind.overloaded)
        case .objects(let records, let isComplete):
            buffer.writeInteger(Kind.objects)
            buffer.writeFlag(isComplete)
            try buffer.writeRecords(records)
        }
    }

    /// Reads what `encode` wrote. Records are slices of the buffer, and are not decoded.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.same: self = .same
        case Kind.inners: self = .inners(try buffer.readWords(countMax: Self.wordsMax))
        case Kind.notReady: self = .notReady
        case Kind.leaves: self = .leaves(try buffer.readWords(countMax: Self.wordsMax))
        case Kind.keys:
            let isComplete = try buffer.readFlag()
            let count = try buffer.readCount(countMax: ExchangeQuestion.objectsMax, elementBytesMin: 12)
            var entries: [NamedDigest] = []
            entries.reserveCapacity(count)
            for _ in 0..<count {
                let name = try ObjectName(decoding: &buffer)
                entries.append(NamedDigest(name: name, digest: try buffer.readFixed(as: UInt64.self)))
            }
            self = .keys(entries, isComplete: isComplete)
        case Kind.records: self = .records(try buffer.readRecords())
        case Kind.merged: self = .merged(count: try buffer.readFixed(as: UInt32.self))
        case Kind.mergedInPart: self = .mergedInPart(count: try buffer.readFixed(as: UInt32.self))
        case Kind.overloaded: self = .overloaded
        case Kind.objects:
            let isComplete = try buffer.readFlag()
            self = .objects(try buffer.readRecords(), isComplete: isComplete)
        default: throw .invalid(field: "exchange answer")
        }
    }
}

/// On the wire, by type:
///
/// - 1 start: repair
/// - 2 counts: u64 ID, repair counts, flag finished
/// - 3 cancel: u64 ID
/// - 4 missed: node, u32 partition
/// - 5 ask gaps: u64 tag, u64 first token, u64 last token
/// - 6 gaps: u64 tag, varint count (≤ 16), then that many u64
/// - 7 stored lease: u64
/// - 8 final lease: u64
/// - 9 backlogs: varint count (≤ 4,096), then that many nodes
/// - 10 member leases: varint count (≤ 4,096), then that many nodes in ascending order, each followed by a u64
extension RepairMessage {
    private enum Kind {
        // On the wire; never renumber.
        static let start: UInt8 = 1
        static let counts: UInt8 = 2
        static let cancel: UInt8 = 3
        static let missed: UInt8 = 4
        static let askGaps: UInt8 = 5
        static let gaps: UInt8 = 6
        static let storedLease: UInt8 = 7
        static let finalLease: UInt8 = 8
        static let backlogs: UInt8 = 9
        static let memberLeases: UInt8 = 10
    }

    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .start(let request):
            buffer.writeInteger(Kind.start)
            try request.encode(into: &buffer)
        case .counts(let id, let counts, let isOver):
            buffer.writeInteger(Kind.counts)
            buffer.writeInteger(id)
            counts.encode(into: &buffer)
            buffer.writeFlag(isOver)
        case .cancel(let id):
            buffer.writeInteger(Kind.cancel)
            buffer.writeInteger(id)
        case .missed(let owner, let partition):
            buffer.writeInteger(Kind.missed)
            try buffer.writeNode(owner)
            buffer.writeInteger(partition)
        case .askGaps(let tag, let first, let last):
            buffer.writeInteger(Kind.askGaps)
            for word in [tag, first.rawValue, last.rawValue] { buffer.writeInteger(word) }
        case .gaps(let tag, let words):
            buffer.writeInteger(Kind.gaps)
            buffer.writeInteger(tag)
            try buffer.writeCount(words.count, countMax: Self.gapWords)
            for word in words { buffer.writeInteger(word) }
        case .storedLease(let number):
            buffer.writeInteger(Kind.storedLease)
            buffer.writeInteger(number)
        case .finalLease(let number):
            buffer.writeInteger(Kind.finalLease)
            buffer.writeInteger(number)
        case .memberLeases(let numbers):
            buffer.writeInteger(Kind.memberLeases)
            try buffer.writeCount(numbers.count, countMax: Self.nodesMax)
            for (node, number) in numbers.sorted(by: { $0.key < $1.key }) {
                try buffer.writeNode(node)
                buffer.writeInteger(number)
            }
        case .backlogs(let nodes):
            buffer.writeInteger(Kind.backlogs)
            try buffer.writeCount(nodes.count, countMax: Self.nodesMax)
            for node in nodes { try buffer.writeNode(node) }
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.start: self = .start(try RepairRequest(decoding: &buffer))
        case Kind.counts:
            let id = try buffer.readFixed(as: UInt64.self)
            let counts = try RepairCounts(decoding: &buffer)
            self = .counts(id: id, counts, isOver: try buffer.readFlag())
        case Kind.cancel: self = .cancel(id: try buffer.readFixed(as: UInt64.self))
        case Kind.missed:
            let owner = try buffer.readNode()
            self = .missed(owner: owner, partition: try buffer.readFixed())
        case Kind.askGaps:
            let tag = try buffer.readFixed(as: UInt64.self)
            let first = Token(rawValue: try buffer.readFixed())
            self = .askGaps(tag: tag, first: first, last: Token(rawValue: try buffer.readFixed()))
        case Kind.gaps:
            let tag = try buffer.readFixed(as: UInt64.self)
            var words: [UInt64] = []
            for _ in 0..<(try buffer.readCount(countMax: Self.gapWords, elementBytesMin: 8)) {
                words.append(try buffer.readFixed())
            }
            self = .gaps(tag: tag, words: words)
        case Kind.storedLease: self = .storedLease(try buffer.readFixed())
        case Kind.finalLease: self = .finalLease(try buffer.readFixed())
        case Kind.memberLeases:
            var numbers: [NodeID: UInt64] = [:]
            var previous: NodeID?
            for _ in 0..<(try buffer.readCount(countMax: Self.nodesMax, elementBytesMin: 16)) {
                let node = try buffer.readNode()
                if let previous, node <= previous { throw .invalid(field: "order of members") }
                previous = node
                numbers[node] = try buffer.readFixed(as: UInt64.self)
            }
            self = .memberLeases(numbers)
        case Kind.backlogs:
            var nodes: [NodeID] = []
            for _ in 0..<(try buffer.readCount(countMax: Self.nodesMax, elementBytesMin: 8)) {
                nodes.append(try buffer.readNode())
            }
            self = .backlogs(nodes)
        default: throw .invalid(field: "repair message")
        }
    }
}

/// On the wire: u64 ID, flag dry run, optional u32 partition, optional counted bucket (≤ 255), optional node.
extension RepairRequest {
    /// Appends the ID, the dry-run flag, and the optional partition, bucket and node.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.id)
        buffer.writeFlag(self.isDry)
        buffer.writeFlag(self.partition != nil)
        if let partition = self.partition { buffer.writeInteger(partition) }
        buffer.writeFlag(self.bucket != nil)
        if let bucket = self.bucket { buffer.writeCounted(bucket) }
        buffer.writeFlag(self.node != nil)
        if let node = self.node { try buffer.writeNode(node) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let id = try buffer.readFixed(as: UInt64.self)
        let isDry = try buffer.readFlag()
        let partition = try buffer.readFlag() ? try buffer.readFixed(as: UInt32.self) : nil
        let bucket = try buffer.readFlag() ? try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax) : nil
        let node = try buffer.readFlag() ? try buffer.readNode() : nil
        self.init(id: id, partition: partition, bucket: bucket, node: node, isDry: isDry)
    }
}

/// The repair counts are nine u64 values: comparisons planned, done, in sync and failed; keys differing and repaired;
/// bytes sent; and the sum of the root hashes before and after the repair.
extension RepairCounts {
    /// Appends all numbers in the order of their declaration, 8 bytes each.
    func encode(into buffer: inout ByteWriter) {
        for word in [
            self.planned, self.compared, self.inSync, self.failed, self.keysDiffering, self.keysRepaired,
            self.bytesSent, self.rootsBefore, self.rootsAfter,
        ] {
            buffer.writeInteger(word)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init()
        self.planned = try buffer.readFixed(as: UInt64.self)
        self.compared = try buffer.readFixed(as: UInt64.self)
        self.inSync = try buffer.readFixed(as: UInt64.self)
        self.failed = try buffer.readFixed(as: UInt64.self)
        self.keysDiffering = try buffer.readFixed(as: UInt64.self)
        self.keysRepaired = try buffer.readFixed(as: UInt64.self)
        self.bytesSent = try buffer.readFixed(as: UInt64.self)
        self.rootsBefore = try buffer.readFixed(as: UInt64.self)
        self.rootsAfter = try buffer.readFixed(as: UInt64.self)
    }
}

/// An inspection consists of the counted record without its values, u64 digest, u64 bytes, flag corrupt, a list (≤ 255)
/// of the nodes for which the sender stores hints, and an optional u64 leaf hash.
extension Inspection {
    /// Appends `heads`, the digest, the size, the corrupt flag, the targets of hints, and the optional leaf hash.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeCounted(self.heads)
        buffer.writeInteger(self.digest)
        buffer.writeInteger(self.bytes)
        buffer.writeFlag(self.isCorrupt)
        try buffer.writeCount(self.hintsFor.count, countMax: WireLimits.ownersMax)
        for node in self.hintsFor { try buffer.writeNode(node) }
        buffer.writeFlag(self.leaf != nil)
        if let leaf = self.leaf { buffer.writeInteger(leaf) }
    }

    /// Reads what `encode` wrote. `heads` is a slice of the buffer, and is not decoded.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init()
        self.heads = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
        self.digest = try buffer.readFixed(as: UInt64.self)
        self.bytes = try buffer.readFixed(as: UInt64.self)
        self.isCorrupt = try buffer.readFlag()
        let count = try buffer.readCount(countMax: WireLimits.ownersMax, elementBytesMin: 8)
        for _ in 0..<count { self.hintsFor.append(try buffer.readNode()) }
        self.leaf = try buffer.readFlag() ? try buffer.readFixed(as: UInt64.self) : nil
    }
}

extension ByteWriter {
    fileprivate mutating func writeWords(_ words: [UInt64], countMax: Int) throws(DecodeError) {
        try self.writeCount(words.count, countMax: countMax)
        for word in words { self.writeInteger(word) }
    }

    fileprivate mutating func writeRange(_ first: Token, _ last: Token, _ after: ObjectName?) {
        self.writeInteger(first.rawValue)
        self.writeInteger(last.rawValue)
        self.writeFlag(after != nil)
        after?.encode(into: &self)
    }

    fileprivate mutating func writeRecords(_ records: [NamedRecord]) throws(DecodeError) {
        try self.writeCount(records.count, countMax: ExchangeQuestion.objectsMax)
        for entry in records {
            entry.name.encode(into: &self)
            self.writeCounted(entry.record)
        }
    }
}

extension ByteReader {
    fileprivate mutating func readWords(countMax: Int) throws(DecodeError) -> [UInt64] {
        let count = try self.readCount(countMax: countMax, elementBytesMin: 8)
        var words: [UInt64] = []
        words.reserveCapacity(count)
        for _ in 0..<count { words.append(try self.readFixed(as: UInt64.self)) }
        return words
    }

    fileprivate mutating func readRange() throws(DecodeError) -> (first: Token, last: Token, after: ObjectName?) {
        let first = Token(rawValue: try self.readFixed(as: UInt64.self))
        let last = Token(rawValue: try self.readFixed(as: UInt64.self))
        return (first, last, try self.readFlag() ? try ObjectName(decoding: &self) : nil)
    }

    fileprivate mutating func readRecords() throws(DecodeError) -> [NamedRecord] {
        let count = try self.readCount(countMax: ExchangeQuestion.objectsMax, elementBytesMin: 5)
        var records: [NamedRecord] = []
        records.reserveCapacity(count)
        for _ in 0..<count {
            let name = try ObjectName(decoding: &self)
            records.append(
                NamedRecord(name: name, record: try self.readCounted(bytesMax: WireLimits.recordFrameBytesMax)))
        }
        return records
    }
}
