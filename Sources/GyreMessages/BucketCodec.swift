public import GyreBase
import NIOCore

/// The encoding of bucket properties, on the wire and on disk. See docs/internals/storage-format.md for the layout.
extension BucketProperties {
    private enum Flag {
        // On the wire and on disk; never renumber.
        static let reads: UInt8 = 0x01
        static let writes: UInt8 = 0x02
        static let primaryReads: UInt8 = 0x04
        static let primaryWrites: UInt8 = 0x08
        static let siblings: UInt8 = 0x10
        static let timeToLive: UInt8 = 0x20
        static let sloppy: UInt8 = 0x40
        static let home: UInt8 = 0x80
    }

    /// Appends a flag byte with one bit for each property that is set, followed by those properties in bit order.
    public func encode(into buffer: inout ByteWriter) {
        var flags: UInt8 = 0
        if self.reads != .standard { flags |= Flag.reads }
        if self.writes != .standard { flags |= Flag.writes }
        if self.primaryReads != .standard { flags |= Flag.primaryReads }
        if self.primaryWrites != .standard { flags |= Flag.primaryWrites }
        if self.siblings != nil { flags |= Flag.siblings }
        if self.timeToLiveMilliseconds != nil { flags |= Flag.timeToLive }
        if self.sloppy != nil { flags |= Flag.sloppy }
        if self.home != nil { flags |= Flag.home }
        buffer.writeInteger(flags)
        for size in [self.reads, self.writes, self.primaryReads, self.primaryWrites] where size != .standard {
            size.encode(into: &buffer)
        }
        if let rule = self.siblings { buffer.writeInteger(rule.rawValue) }
        if let milliseconds = self.timeToLiveMilliseconds { buffer.writeVarint(milliseconds) }
        if let isSloppy = self.sloppy { buffer.writeInteger(isSloppy ? UInt8(1) : 0) }
        self.home?.encode(into: &buffer)
    }

    /// Reads what `encode` wrote. Throws on any other encoding.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        self.init()
        let flags = try buffer.readFixed(as: UInt8.self)
        if flags & Flag.reads != 0 { self.reads = try Self.size(decoding: &buffer) }
        if flags & Flag.writes != 0 { self.writes = try Self.size(decoding: &buffer) }
        if flags & Flag.primaryReads != 0 { self.primaryReads = try Self.size(decoding: &buffer) }
        if flags & Flag.primaryWrites != 0 { self.primaryWrites = try Self.size(decoding: &buffer) }
        if flags & Flag.siblings != 0 {
            guard let rule = SiblingRule(rawValue: try buffer.readFixed()) else { throw .invalid(field: "conflicts") }
            self.siblings = rule
        }
        if flags & Flag.timeToLive != 0 {
            let milliseconds = try buffer.readVarint()
            guard milliseconds > 0 else { throw .invalid(field: "time to live") }
            self.timeToLiveMilliseconds = milliseconds
        }
        if flags & Flag.sloppy != 0 {
            switch try buffer.readFixed(as: UInt8.self) {
            case 0: self.sloppy = false
            case 1: self.sloppy = true
            default: throw .invalid(field: "sloppy")
            }
        }
        if flags & Flag.home != 0 { self.home = try BucketHome(decoding: &buffer) }
    }

    private static func size(decoding buffer: inout ByteReader) throws(DecodeError) -> QuorumSize {
        let size = try QuorumSize(decoding: &buffer)
        guard size != .standard, size != .count(0) else { throw .invalid(field: "quorum") }
        return size
    }
}

extension BucketName {
    /// Appends the name with a length prefix.
    public func encode(into buffer: inout ByteWriter) { buffer.writeCounted(self.bytes) }

    /// Reads what `encode` wrote; refuses an empty or too long name.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bytes = try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax)
        do { try self.init(bytes) } catch { throw .invalid(field: "bucket name") }
    }
}

extension BucketRecord: GossipedRecord {
    /// The minimum encoded size of a record: a one-byte name, the counter, the node and the flags.
    public static let encodedBytesMin = 2 + 1 + 8 + 1
    /// The error for records that are not sorted by name.
    public static let disorder = DecodeError.invalid(field: "bucket order")

    /// Appends the name, the version and the properties. If `hasPropertyVersions` is true, an empty name is written
    /// first to mark the longer layout. No real bucket has an empty name.
    public func encode(into buffer: inout ByteWriter) {
        if self.hasPropertyVersions {
            buffer.writeVarint(0)
            self.name.encode(into: &buffer)
            for version in self.versions { version.encode(into: &buffer) }
        } else {
            self.name.encode(into: &buffer)
            self.version.encode(into: &buffer)
        }
        self.properties.encode(into: &buffer)
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bytes = try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax)
        if bytes.readableBytes == 0 {
            self = try Self.withPropertyVersions(decoding: &buffer)
            return
        }
        let name: BucketName
        do { name = try BucketName(bytes) } catch { throw .invalid(field: "bucket name") }
        let version = try BucketVersion(decoding: &buffer)
        self = BucketRecord(name: name, properties: try BucketProperties(decoding: &buffer), version: version)
    }

    private static func withPropertyVersions(decoding buffer: inout ByteReader) throws(DecodeError) -> BucketRecord {
        let name = try BucketName(decoding: &buffer)
        var versions: [BucketVersion] = []
        for _ in BucketProperties.Key.allCases { versions.append(try BucketVersion(decoding: &buffer)) }
        let record = BucketRecord(name: name, properties: try BucketProperties(decoding: &buffer), versions: versions)
        // A record whose versions are all equal must use the short form, so that each record has only one encoding.
        guard record.hasPropertyVersions else { throw .invalid(field: "property versions") }
        return record
    }
}

extension BucketVersion {
    fileprivate func encode(into buffer: inout ByteWriter) {
        buffer.writeVarint(self.counter)
        buffer.writeInteger(self.node.rawValue)
    }

    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let counter = try buffer.readVarint()
        let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
        guard node.rawValue != 0 else { throw .invalid(field: "node") }
        self.init(counter: counter, node: node)
    }
}

extension QuorumSize {
    private enum Kind {
        // On the wire and on disk; never renumber.
        static let standard: UInt8 = 0
        static let one: UInt8 = 1
        static let quorum: UInt8 = 2
        static let all: UInt8 = 3
        static let count: UInt8 = 4
        static let matching: UInt8 = 5
    }

    /// Appends the kind, followed by the number for `count`.
    public func encode(into buffer: inout ByteWriter) {
        switch self {
        case .standard: buffer.writeInteger(Kind.standard)
        case .one: buffer.writeInteger(Kind.one)
        case .quorum: buffer.writeInteger(Kind.quorum)
        case .all: buffer.writeInteger(Kind.all)
        case .matching: buffer.writeInteger(Kind.matching)
        case .count(let count):
            buffer.writeInteger(Kind.count)
            buffer.writeInteger(count)
        }
    }

    /// Reads what `encode` wrote. The node validates the count later.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.standard: self = .standard
        case Kind.one: self = .one
        case Kind.quorum: self = .quorum
        case Kind.all: self = .all
        case Kind.matching: self = .matching
        case Kind.count: self = .count(try buffer.readFixed(as: UInt8.self))
        default: throw .invalid(field: "quorum")
        }
    }
}
