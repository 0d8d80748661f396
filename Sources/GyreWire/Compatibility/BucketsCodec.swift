import GyreBase
import GyreMessages
import NIOCore

/// On the wire, by type:
///
/// - 1 `n`: u8
/// - 2, 3, 4, 5 `r`, `w`, `pr`, `pw`: quorum
/// - 6 `conflicts`: u8: 0 unset, 1 siblings, 2 lww
/// - 7 `ttl`: varint in ms, 0 to unset
/// - 8 `sloppy`: u8: 0 unset, 1 on, 2 off
/// - 9 `home`: optional (text region, flag moving)
extension BucketChange {
    private enum Kind {
        // On the wire; never renumber.
        static let replicas: UInt8 = 1
        static let reads: UInt8 = 2
        static let writes: UInt8 = 3
        static let primaryReads: UInt8 = 4
        static let primaryWrites: UInt8 = 5
        static let siblings: UInt8 = 6
        static let timeToLive: UInt8 = 7
        static let sloppy: UInt8 = 8
        static let home: UInt8 = 9
    }

    private enum Sloppy {
        // On the wire; never renumber.
        static let unset: UInt8 = 0
        static let on: UInt8 = 1
        static let off: UInt8 = 2
    }

    /// Appends the property, then its value. An unset value is encoded as 0.
    private func encode(into buffer: inout ByteWriter) {
        func write(_ kind: UInt8, _ size: QuorumSize) {
            buffer.writeInteger(kind)
            size.encode(into: &buffer)
        }
        switch self {
        case .replicas(let count):
            buffer.writeInteger(Kind.replicas)
            buffer.writeInteger(count)
        case .reads(let size): write(Kind.reads, size)
        case .writes(let size): write(Kind.writes, size)
        case .primaryReads(let size): write(Kind.primaryReads, size)
        case .primaryWrites(let size): write(Kind.primaryWrites, size)
        case .siblings(let rule):
            buffer.writeInteger(Kind.siblings)
            buffer.writeInteger(rule?.rawValue ?? 0)
        case .timeToLive(let milliseconds):
            buffer.writeInteger(Kind.timeToLive)
            buffer.writeVarint(milliseconds ?? 0)
        case .home(let home):
            buffer.writeInteger(Kind.home)
            buffer.write(home)
        case .sloppy(let isSloppy):
            buffer.writeInteger(Kind.sloppy)
            buffer.writeInteger(isSloppy.map { $0 ? Sloppy.on : Sloppy.off } ?? Sloppy.unset)
        }
    }

    /// Reads what `encode` wrote.
    private init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.replicas: self = .replicas(try buffer.readFixed(as: UInt8.self))
        case Kind.reads: self = .reads(try QuorumSize(decoding: &buffer))
        case Kind.writes: self = .writes(try QuorumSize(decoding: &buffer))
        case Kind.primaryReads: self = .primaryReads(try QuorumSize(decoding: &buffer))
        case Kind.primaryWrites: self = .primaryWrites(try QuorumSize(decoding: &buffer))
        case Kind.siblings:
            let number = try buffer.readFixed(as: UInt8.self)
            let rule = SiblingRule(rawValue: number)
            guard number == 0 || rule != nil else { throw .invalid(field: "conflicts") }
            self = .siblings(rule)
        case Kind.timeToLive:
            let milliseconds = try buffer.readVarint()
            self = .timeToLive(milliseconds == 0 ? nil : milliseconds)
        case Kind.home: self = .home(try buffer.read())
        case Kind.sloppy:
            switch try buffer.readFixed(as: UInt8.self) {
            case Sloppy.unset: self = .sloppy(nil)
            case Sloppy.on: self = .sloppy(true)
            case Sloppy.off: self = .sloppy(false)
            default: throw .invalid(field: "sloppy")
            }
        default: throw .invalid(field: "bucket change")
        }
    }

    /// Appends the count, then the changes in order.
    static func encode(_ changes: [BucketChange], into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(changes.count, countMax: Self.countMax)
        for change in changes { change.encode(into: &buffer) }
    }

    /// Reads what `encode(_:into:)` wrote.
    static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [BucketChange] {
        let count = try buffer.readCount(countMax: Self.countMax, elementBytesMin: 2)
        var changes: [BucketChange] = []
        changes.reserveCapacity(count)
        for _ in 0..<count { changes.append(try BucketChange(decoding: &buffer)) }
        return changes
    }
}

extension BucketReport {
    /// Appends N, R, W, the records, and then the strictness of each, if any. A report is the last part of its frame.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.replicas)
        buffer.writeInteger(self.reads)
        buffer.writeInteger(self.writes)
        try BucketRecord.encode(self.buckets, into: &buffer)
        guard self.strictness.isEmpty || self.strictness.count == self.buckets.count else {
            throw .invalid(field: "bucket strictness")
        }
        for entry in self.strictness { entry.encode(into: &buffer) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let replicas = try buffer.readFixed(as: UInt8.self)
        let reads = try buffer.readFixed(as: UInt8.self)
        let writes = try buffer.readFixed(as: UInt8.self)
        self.init(
            replicas: replicas, reads: reads, writes: writes, buckets: try BucketRecord.list(decoding: &buffer))
        guard buffer.readableBytes > 0 else { return }
        for _ in self.buckets { self.strictness.append(try BucketStrictness(decoding: &buffer)) }
    }
}

extension BucketStrictness {
    /// Appends `isSloppy` and `guarantee`.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeFlag(self.isSloppy)
        buffer.writeInteger(self.guarantee.rawValue)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let isSloppy = try buffer.readFlag()
        guard let guarantee = StrictGuarantee(rawValue: try buffer.readFixed()) else {
            throw .invalid(field: "strict guarantee")
        }
        self.init(isSloppy: isSloppy, guarantee: guarantee)
    }
}
