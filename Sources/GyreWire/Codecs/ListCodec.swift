import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

extension ListRequest {
    /// Appends the optional bucket, the prefix, the position and the limit.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeFlag(self.bucket != nil)
        if let bucket = self.bucket { buffer.writeCounted(bucket) }
        buffer.writeCounted(self.prefix)
        buffer.writeInteger(self.from.rawValue)
        buffer.writeInteger(self.limit)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bucket = try buffer.readFlag() ? try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax) : nil
        let prefix = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
        let from = try buffer.readPosition()
        self.init(bucket: bucket, prefix: prefix, from: from, limit: try buffer.readFixed(as: UInt32.self))
    }
}

extension ListedNames {
    /// Appends the names, each with a length prefix, and then the optional position.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(self.names.count, countMax: Self.countMax)
        for name in self.names { buffer.writeCounted(name) }
        buffer.writePosition(self.next)
    }

    /// Reads what `encode` wrote. Names are slices of the buffer.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let count = try buffer.readCount(countMax: Self.countMax, elementBytesMin: 1)
        var names: [ByteBuffer] = []
        names.reserveCapacity(count)
        for _ in 0..<count { names.append(try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)) }
        self.init(names: names, next: try buffer.readOptionalPosition())
    }
}

/// A list request consists of a position, a u64 last token, an optional counted bucket (≤ 255), a counted prefix
/// (≤ 4,096) and a scope:
///
/// - omitted: all, including deleted ones
/// - 1 live objects: optionally, a u16 number of objects to examine (1 to 4,096)
/// - 2 all objects in the given groups of tokens: list (≤ 4,096) of positions, ascending
/// - 3 the authors of the live objects: u64 hash of the ring
extension ListQuestion {
    private enum Scope {
        // On the wire; never renumber.
        static let living: UInt8 = 1
        static let groups: UInt8 = 2
        static let authors: UInt8 = 3
    }

    /// Appends the position, last token, optional bucket, prefix and scope. The scope is omitted if it is `held`.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.from.rawValue)
        buffer.writeInteger(self.last.rawValue)
        buffer.writeFlag(self.bucket != nil)
        if let bucket = self.bucket { buffer.writeCounted(bucket) }
        buffer.writeCounted(self.prefix)
        switch self.scope {
        case .held: break
        case .living(let count):
            buffer.writeInteger(Scope.living)
            if let count { buffer.writeInteger(UInt16(clamping: count)) }
        case .groups(let groups):
            buffer.writeInteger(Scope.groups)
            try buffer.writeCount(groups.count, countMax: Self.entriesMax)
            for group in groups { buffer.writeInteger(group.rawValue) }
        case .authors(let ring):
            buffer.writeInteger(Scope.authors)
            buffer.writeInteger(ring)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let from = try buffer.readPosition()
        let last = Token(rawValue: try buffer.readFixed(as: UInt64.self))
        let bucket = try buffer.readFlag() ? try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax) : nil
        let prefix = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
        let scope = try Self.readScope(&buffer)
        self.init(from: from, last: last, bucket: bucket, prefix: prefix, scope: scope)
    }

    private static func readScope(_ buffer: inout ByteReader) throws(DecodeError) -> ListScope {
        guard buffer.readableBytes > 0 else { return .held }
        switch try buffer.readFixed(as: UInt8.self) {
        case Scope.living:
            guard buffer.readableBytes > 0 else { return .living() }
            let count = Int(try buffer.readFixed(as: UInt16.self))
            guard (1...Self.entriesMax).contains(count) else { throw .invalid(field: "list count") }
            return .living(count: count)
        case Scope.groups:
            let count = try buffer.readCount(countMax: Self.entriesMax, elementBytesMin: 8)
            var groups: [ListPosition] = []
            groups.reserveCapacity(count)
            for _ in 0..<count {
                let group = try buffer.readPosition()
                if let last = groups.last, last >= group { throw .invalid(field: "list groups") }
                groups.append(group)
            }
            return .groups(groups)
        case Scope.authors: return .authors(ring: try buffer.readFixed())
        default: throw .invalid(field: "list scope")
        }
    }
}

/// On the wire, by type:
///
/// - 1 page: list (≤ 4,096) of (name, counted record without values and metadata), optional position
/// - 2 refused
/// - 3 authors: context (≤ 65,536 entries), optional position
extension ListAnswer {
    private enum Kind {
        // On the wire; never renumber.
        static let page: UInt8 = 1
        static let refused: UInt8 = 2
        static let authors: UInt8 = 3
    }

    /// Appends the kind. For a page, the objects with their records and the optional position follow.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .page(let entries, let next):
            buffer.writeInteger(Kind.page)
            try buffer.writeCount(entries.count, countMax: ListQuestion.entriesMax)
            for entry in entries {
                entry.name.encode(into: &buffer)
                buffer.writeCounted(entry.record)
            }
            buffer.writePosition(next)
        case .authors(let authors, let next):
            buffer.writeInteger(Kind.authors)
            authors.encode(into: &buffer)
            buffer.writePosition(next)
        case .refused: buffer.writeInteger(Kind.refused)
        }
    }

    /// Reads what `encode` wrote. Records are slices of the buffer, and are not decoded.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.page:
            let count = try buffer.readCount(countMax: ListQuestion.entriesMax, elementBytesMin: 5)
            var entries: [NamedRecord] = []
            entries.reserveCapacity(count)
            for _ in 0..<count {
                let name = try ObjectName(decoding: &buffer)
                let record = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
                entries.append(NamedRecord(name: name, record: record))
            }
            self = .page(entries, next: try buffer.readOptionalPosition())
        case Kind.authors:
            let authors = try VersionVector(decoding: &buffer, countMax: Moment.authorsMax)
            self = .authors(authors, next: try buffer.readOptionalPosition())
        case Kind.refused: self = .refused
        default: throw .invalid(field: "list answer")
        }
    }
}

extension ByteWriter {
    /// Appends an optional position, preceded by a presence flag.
    mutating func writePosition(_ position: ListPosition?) {
        self.writeFlag(position != nil)
        if let position { self.writeInteger(position.rawValue) }
    }
}

extension ByteReader {
    /// Reads a position that has no presence flag.
    mutating func readPosition() throws(DecodeError) -> ListPosition {
        guard let position = ListPosition(rawValue: try self.readFixed(as: UInt64.self)) else {
            throw .invalid(field: "position")
        }
        return position
    }

    /// Reads what `writePosition` wrote.
    mutating func readOptionalPosition() throws(DecodeError) -> ListPosition? {
        try self.readFlag() ? try self.readPosition() : nil
    }
}
