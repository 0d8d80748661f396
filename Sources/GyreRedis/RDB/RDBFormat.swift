public import NIOCore

/// The RDB versions that introduced features relevant to Gyre's types.
public enum RDBVersion {
    /// The first version with `DUMP`: Redis 2.6.
    public static let oldest = 6
    /// Auxiliary fields: Redis 3.2.
    static let properties = 7
    /// Scores as doubles: Redis 4.
    static let scores = 8
    /// Streams: Redis 5 and 6.
    public static let streams = 9
    /// Functions, and the counters from which the lag of a consumer group is computed: Redis 7.0.
    public static let streamCounters = 10
    /// TTLs of hash fields: Redis 7.4.
    public static let fieldExpiry = 12
    /// Valkey 9. From this version on, type numbers above 21 have different meanings than in Redis.
    public static let valkey = 80
}

/// The byte before a value, which identifies its type and encoding.
enum RDBType: UInt8 {
    case string = 0
    case list, set, sortedWithTexts, hash, sorted
    case module = 7
    case listZiplist = 10
    case intset, sortedZiplist, hashZiplist, listOfZiplists, stream, hashListpack, sortedListpack, listOfListpacks
    case streamWithCounters, setListpack, streamWithActivity, valkeyExpiringHash
    case expiringHash = 24
    case expiringHashListpack, streamWithProducers, streamWithReleases, array
}

/// The byte before any item of a file that is not a value.
enum RDBOpcode: UInt8 {
    case keyMetadata = 243
    case slotSizes, library
    case moduleData = 247
    case idleTime, frequency, property, tableSizes, expiry, expirySeconds, database, end
}

/// Bytes that cannot be read as RDB.
public struct RDBError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A human-readable description of the problem.
    public let description: String

    init(_ description: String) { self.description = description }

    static let truncated = RDBError("the data is truncated")
    static let checksum = RDBError("the checksum does not match")
    /// The file is only the first part of an append-only file.
    public static let appendOnly = RDBError(
        "it is the base snapshot of an append-only file and does not contain later writes; "
            + "import from the running server, or from a file created with 'redis-cli --rdb'")
    static func damaged(_ part: String) -> RDBError { RDBError("\(part) is damaged") }
}

/// The checksum of RDB: CRC-64 with the Jones polynomial, reflected.
public struct CRC64: Sendable {
    private static let table: [UInt64] = (0..<256).map { (byte: UInt64) in
        (0..<8).reduce(byte) { (sum: UInt64, _: Int) in sum & 1 == 0 ? sum >> 1 : sum >> 1 ^ 0x95AC_9329_AC4B_C9B5 }
    }

    /// The checksum of all bytes added so far.
    public private(set) var value: UInt64 = 0

    public init(_ bytes: ByteBuffer = ByteBuffer()) { self.add(bytes) }

    /// Adds bytes to the checksum.
    public mutating func add(_ bytes: ByteBuffer) {
        var sum = self.value
        Self.table.withUnsafeBufferPointer { table in
            bytes.withUnsafeReadableBytes { bytes in
                var index = 0
                while index < bytes.count {
                    sum = table[Int(UInt8(truncatingIfNeeded: sum) ^ bytes[index])] ^ sum &>> 8
                    index += 1
                }
            }
        }
        self.value = sum
    }
}
