import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

extension KeyOperationRequest {
    /// Appends name, R, PR, W, PW, whether it locks, the optional timeout of the read, and the operation.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        self.name.encode(into: &buffer)
        self.reads.encode(into: &buffer)
        self.primaryReads.encode(into: &buffer)
        self.writes.encode(into: &buffer)
        self.primaryWrites.encode(into: &buffer)
        buffer.writeFlag(self.takesLock)
        buffer.writeFlag(self.readTimeoutMilliseconds != nil)
        if let milliseconds = self.readTimeoutMilliseconds { buffer.writeInteger(milliseconds) }
        try self.operation.encode(into: &buffer)
    }

    /// Reads what `encode` wrote. Names and values are slices of the buffer.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init(.increment(by: 0), on: try ObjectName(decoding: &buffer))
        self.reads = try QuorumSize(decoding: &buffer)
        self.primaryReads = try QuorumSize(decoding: &buffer)
        self.writes = try QuorumSize(decoding: &buffer)
        self.primaryWrites = try QuorumSize(decoding: &buffer)
        self.takesLock = try buffer.readFlag()
        if try buffer.readFlag() { self.readTimeoutMilliseconds = try buffer.readFixed(as: UInt32.self) }
        self.operation = try KeyOperation(decoding: &buffer)
    }
}

/// On the wire, by type:
///
/// - 1 increment: i64
/// - 2 change: optional u8 collection type, optional context seen, flag return members, list (≤ 2,097,152) of edits
///
/// The collection types are 1 set, 2 hash, 3 sorted set, 4 list and 5 stream.
extension KeyOperation {
    private enum Kind {
        // On the wire; never renumber.
        static let increment: UInt8 = 1
        static let change: UInt8 = 2
    }

    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .increment(let amount):
            buffer.writeInteger(Kind.increment)
            buffer.writeSigned(amount)
        case .change(let change):
            buffer.writeInteger(Kind.change)
            buffer.writeFlag(change.kind != nil)
            if let kind = change.kind { buffer.writeInteger(kind.rawValue) }
            buffer.writeFlag(change.seen != nil)
            change.seen?.encode(into: &buffer)
            buffer.writeFlag(change.returnsMembers)
            try buffer.writeCount(change.edits.count, countMax: CollectionChange.editsMax)
            for edit in change.edits { try edit.encode(into: &buffer) }
        }
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.increment: self = .increment(by: try buffer.readSigned())
        case Kind.change:
            var change = CollectionChange(edits: [])
            if try buffer.readFlag() { change.kind = try buffer.readCollectionKind() }
            if try buffer.readFlag() { change.seen = try VersionVector(decoding: &buffer) }
            change.returnsMembers = try buffer.readFlag()
            let count = try buffer.readCount(countMax: CollectionChange.editsMax, elementBytesMin: 2)
            for _ in 0..<count { change.edits.append(try MemberEdit(decoding: &buffer)) }
            self = .change(change)
        default: throw .invalid(field: "key operation")
        }
    }
}

/// Each edit starts with its type and a counted name. Some have further fields:
///
/// - 1 add
/// - 2 put: counted value, optional varint expiry in ms since 1970
/// - 3 increment: i64
/// - 4 score: u64 with the bits of an IEEE 754 double, which must not be NaN
/// - 5 push: flag front
/// - 6 remove
/// - 7 remove the fields that start with the name
extension MemberEdit {
    private enum Kind {
        // On the wire; never renumber.
        static let add: UInt8 = 1
        static let put: UInt8 = 2
        static let increment: UInt8 = 3
        static let score: UInt8 = 4
        static let push: UInt8 = 5
        static let remove: UInt8 = 6
        static let removeFields: UInt8 = 7
    }

    /// Appends the kind, the name, and then the other fields of that kind.
    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .add(let member):
            buffer.writeInteger(Kind.add)
            buffer.writeCounted(member)
        case .put(let field, let value, let expiry):
            buffer.writeInteger(Kind.put)
            buffer.writeCounted(field)
            buffer.writeCounted(value)
            buffer.writeFlag(expiry != nil)
            if let expiry { buffer.writeVarint(expiry) }
        case .increment(let field, let amount):
            buffer.writeInteger(Kind.increment)
            buffer.writeCounted(field)
            buffer.writeSigned(amount)
        case .score(let member, let score):
            guard !score.isNaN else { throw .invalid(field: "score") }
            buffer.writeInteger(Kind.score)
            buffer.writeCounted(member)
            buffer.writeInteger(score.bitPattern)
        case .push(let element, let isFront):
            buffer.writeInteger(Kind.push)
            buffer.writeCounted(element)
            buffer.writeFlag(isFront)
        case .remove(let name):
            buffer.writeInteger(Kind.remove)
            buffer.writeCounted(name)
        case .removeFields(let prefix):
            buffer.writeInteger(Kind.removeFields)
            buffer.writeCounted(prefix)
        }
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let kind = try buffer.readFixed(as: UInt8.self)
        let name = try buffer.readCounted(bytesMax: WireLimits.requestFrameBytesMax)
        switch kind {
        case Kind.add: self = .add(name)
        case Kind.put:
            let value = try buffer.readCounted(bytesMax: WireLimits.requestFrameBytesMax)
            var expiry: UInt64?
            if try buffer.readFlag() { expiry = try buffer.readVarint() }
            self = .put(field: name, value: value, expiry: expiry)
        case Kind.increment: self = .increment(field: name, by: try buffer.readSigned())
        case Kind.score:
            let score = Double(bitPattern: try buffer.readFixed(as: UInt64.self))
            guard !score.isNaN else { throw .invalid(field: "score") }
            self = .score(member: name, score)
        case Kind.push: self = .push(name, isFront: try buffer.readFlag())
        case Kind.remove: self = .remove(name)
        case Kind.removeFields: self = .removeFields(prefix: name)
        default: throw .invalid(field: "member edit")
        }
    }
}

/// On the wire, by type:
///
/// - 1 incremented: i64 sum
/// - 2 changed: context, optional member listing
/// - 3 the read timed out, and nothing was written
///
/// A member listing is a u8 collection type and a list of (counted name, counted value, flag is a number).
extension KeyOutcome {
    private enum Kind {
        // On the wire; never renumber.
        static let incremented: UInt8 = 1
        static let changed: UInt8 = 2
        static let readTimedOut: UInt8 = 3
    }

    /// Appends the kind, then the sum, or the context and the optional members.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .incremented(let sum):
            buffer.writeInteger(Kind.incremented)
            buffer.writeSigned(sum)
        case .changed(let context, let members):
            buffer.writeInteger(Kind.changed)
            context.encode(into: &buffer)
            buffer.writeFlag(members != nil)
            try members?.encode(into: &buffer)
        case .readTimedOut: buffer.writeInteger(Kind.readTimedOut)
        }
    }

    /// Reads what `encode` wrote. Names and values are slices of the buffer.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.incremented: self = .incremented(sum: try buffer.readSigned())
        case Kind.changed:
            let context = try VersionVector(decoding: &buffer)
            var members: MemberListing?
            if try buffer.readFlag() { members = try MemberListing(decoding: &buffer) }
            self = .changed(context: context, members: members)
        case Kind.readTimedOut: self = .readTimedOut
        default: throw .invalid(field: "key outcome")
        }
    }
}

extension MemberListing {
    /// The minimum encoded size of a member: the lengths of its name and value, and a flag.
    private static let memberBytesMin = 3
    /// Only the frame size limits the number of members, because merges can grow a collection beyond the size limit for
    /// writes.
    private static let membersMax = WireLimits.recordFrameBytesMax / Self.memberBytesMin

    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.kind.rawValue)
        try buffer.writeCount(self.members.count, countMax: Self.membersMax)
        for member in self.members {
            buffer.writeCounted(member.name)
            buffer.writeCounted(member.value)
            buffer.writeFlag(member.isNumber)
        }
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let kind = try buffer.readCollectionKind()
        let count = try buffer.readCount(countMax: Self.membersMax, elementBytesMin: Self.memberBytesMin)
        var members: [Member] = []
        for _ in 0..<count {
            let name = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
            let value = try buffer.readCounted(bytesMax: WireLimits.recordFrameBytesMax)
            members.append(Member(name: name, value: value, isNumber: try buffer.readFlag()))
        }
        self.init(kind: kind, members: members)
    }
}

extension ByteWriter {
    /// Appends eight bytes in two's complement.
    fileprivate mutating func writeSigned(_ number: Int64) { self.writeInteger(UInt64(bitPattern: number)) }
}

extension ByteReader {
    fileprivate mutating func readSigned() throws(DecodeError) -> Int64 {
        Int64(bitPattern: try self.readFixed(as: UInt64.self))
    }

    fileprivate mutating func readCollectionKind() throws(DecodeError) -> Collection.Kind {
        guard let kind = Collection.Kind(rawValue: try self.readFixed(as: UInt8.self)) else {
            throw .invalid(field: "collection kind")
        }
        return kind
    }
}
