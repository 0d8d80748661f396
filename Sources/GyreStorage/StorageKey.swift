public import GyreBase
public import NIOCore

/// The first byte of every storage key: which table a record belongs to (docs/internals/storage-format.md).
public enum StorageTable: UInt8, Sendable {
    // On disk; never renumber.
    /// The node's own records: counts, lease, identity and documents.
    case node = 0x00
    /// One record per object.
    case objects = 0x01
    /// One hint per target node and object.
    case hints = 0x02
    /// One Merkle tree checkpoint per partition.
    case trees = 0x03
    /// The endings index: one entry per tombstone or object with an expiry, sorted by time.
    case endings = 0x04
    /// One entry per large record, with its location in a value file.
    case values = 0x05
    /// One record per run of journal entries that is stored apart from its object.
    case journals = 0x06
    /// Up to two records per unfinished transaction: its prepared entry and its decision.
    case transactions = 0x07
    /// The change log: one record per commit, with the names that it changed.
    case changes = 0x08
    /// The changes since the checkpoint of the Merkle trees: one record per commit.
    case treeLog = 0x09
    /// The entries of the sorted indexes (`SortedIndex`).
    case indexes = 0x0A
}

/// The storage key of a record: table, token (8 bytes, big-endian), bucket length (1 byte), bucket, key.
///
/// Keys sort by token first, so a partition is one contiguous range. `ObjectName` has the same order.
public enum StorageKey {
    /// The bytes before the bucket: table, token, bucket length.
    public static let headBytes = 10
    /// The bytes of the target in the storage key of a hint.
    public static let targetBytes = 8
    /// The longest storage key.
    public static let bytesMax =
        Self.headBytes + Self.targetBytes + ObjectName.bucketBytesMax + ObjectName.keyBytesMax

    /// Appends the storage key of the object `name`.
    public static func write(_ name: ObjectName, into buffer: inout ByteWriter) {
        buffer.writeInteger(StorageTable.objects.rawValue)
        self.writeRest(name, into: &buffer)
    }

    /// Appends the storage key of a hint: table, target (8 bytes, big-endian), then the token, bucket and key as for an
    /// object.
    public static func writeHint(for target: NodeID, _ name: ObjectName, into buffer: inout ByteWriter) {
        buffer.writeInteger(StorageTable.hints.rawValue)
        buffer.writeInteger(target.rawValue)
        self.writeRest(name, into: &buffer)
    }

    private static func writeRest(_ name: ObjectName, into buffer: inout ByteWriter) {
        buffer.writeInteger(name.token.rawValue)
        // An `ObjectName` has a bucket of at most 255 bytes by construction.
        buffer.writeInteger(UInt8(truncatingIfNeeded: name.bucket.readableBytes))
        buffer.writeImmutableBuffer(name.bucket)
        buffer.writeImmutableBuffer(name.key)
    }

    /// The storage key of the object `name`.
    public static func bytes(of name: ObjectName) -> ByteBuffer {
        var writer = ByteWriter(capacity: self.headBytes + name.bucket.readableBytes + name.key.readableBytes)
        self.write(name, into: &writer)
        return writer.finish()
    }

    /// The storage key at which a scan of the objects from `token` on starts.
    public static func lowerBound(of token: Token) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(StorageTable.objects.rawValue)
        buffer.writeInteger(token.rawValue)
        return buffer.finish()
    }

    /// Appends the key of an entry in the endings index: table, ending (8 bytes, big-endian), then the token, bucket
    /// and key as for an object.
    public static func writeEnding(_ ending: Ending, _ name: ObjectName, into buffer: inout ByteWriter) {
        buffer.writeInteger(StorageTable.endings.rawValue)
        buffer.writeInteger(ending.rawValue)
        self.writeRest(name, into: &buffer)
    }

    /// The storage key at which a scan of the endings index starts, given an ending and optionally a token.
    public static func lowerBound(of ending: Ending, from token: Token? = nil) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(StorageTable.endings.rawValue)
        buffer.writeInteger(ending.rawValue)
        if let token { buffer.writeInteger(token.rawValue) }
        return buffer.finish()
    }

    /// The key of the run of journal entries that ends at `end`: table, key length (2 bytes), the token, bucket and key
    /// as for an object, and `end` (4 bytes). A larger `end` is written as 0xFFFFFFFF and 8 more bytes, which preserves
    /// the order.
    public static func run(of name: ObjectName, end: Int) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(StorageTable.journals.rawValue)
        buffer.writeInteger(UInt16(clamping: name.key.readableBytes))
        self.writeRest(name, into: &buffer)
        buffer.writeInteger(UInt32(clamping: end))
        if end >= UInt32.max { buffer.writeInteger(UInt64(end)) }
        return buffer.finish()
    }

    /// The storage key of a transaction record: table, then the key that the node chose.
    public static func transaction(_ key: ByteBuffer) -> ByteBuffer {
        var writer = ByteWriter()
        writer.writeInteger(StorageTable.transactions.rawValue)
        writer.writeImmutableBuffer(key)
        return writer.finish()
    }

    /// The storage key of a Merkle tree checkpoint: table, `number` (4 bytes, big-endian).
    public static func checkpoint(_ number: UInt32) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(StorageTable.trees.rawValue)
        buffer.writeInteger(number)
        return buffer.finish()
    }

    /// Where a scan of the hints for `target` starts.
    public static func lowerBound(ofHintsFor target: NodeID) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(StorageTable.hints.rawValue)
        buffer.writeInteger(target.rawValue)
        return buffer.finish()
    }

    /// Decodes the storage key of an object. Throws for a wrong table, a wrong token or an invalid length.
    public static func name(from key: ByteBuffer) throws(DecodeError) -> ObjectName {
        var rest = ByteReader(key)
        guard try rest.readFixed(as: UInt8.self) == StorageTable.objects.rawValue else {
            throw .invalid(field: "storage table")
        }
        return try self.readRest(&rest)
    }

    /// Decodes the storage key of a hint for `target`. Throws like `name(from:)`, and also for another target.
    public static func hintName(from key: ByteBuffer, target: NodeID) throws(DecodeError) -> ObjectName {
        var rest = ByteReader(key)
        guard try rest.readFixed(as: UInt8.self) == StorageTable.hints.rawValue,
            try rest.readFixed(as: UInt64.self) == target.rawValue
        else { throw .invalid(field: "storage table") }
        return try self.readRest(&rest)
    }

    /// Decodes a key written by `writeEnding`. Throws like `name(from:)`.
    public static func ending(from key: ByteBuffer) throws(DecodeError) -> (ending: Ending, name: ObjectName) {
        var rest = ByteReader(key)
        guard try rest.readFixed(as: UInt8.self) == StorageTable.endings.rawValue else {
            throw .invalid(field: "storage table")
        }
        let ending = Ending(rawValue: try rest.readFixed(as: UInt64.self))
        return (ending, try self.readRest(&rest))
    }

    private static func readRest(_ rest: inout ByteReader) throws(DecodeError) -> ObjectName {
        let token = Token(rawValue: try rest.readFixed(as: UInt64.self))
        let bucketBytes = Int(try rest.readFixed(as: UInt8.self))
        guard let bucket = rest.readSlice(length: bucketBytes), let key = rest.readSlice(length: rest.readableBytes)
        else { throw .truncated }
        let name: ObjectName
        do { name = try ObjectName(bucket: bucket, key: key) } catch { throw .invalid(field: "object name") }
        guard name.token == token else { throw .invalid(field: "storage token") }
        return name
    }
}
