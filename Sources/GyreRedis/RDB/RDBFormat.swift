package import NIOCore

/// The versions of the RDB format that have something new for Gyre's types.
package enum RDBVersion {
    /// The first with `DUMP`: Redis 2.6.
    package static let oldest = 6
    /// Scores as doubles: Redis 4.
    static let scores = 8
    /// Redis 5 and 6.
    package static let streams = 9
    /// The counters behind the lag of a consumer group, and functions: Redis 7.0.
    package static let streamCounters = 10
    /// TTLs of hash fields: Redis 7.4.
    package static let fieldExpiry = 12
    /// Valkey 9, from which on the type numbers above 21 mean something else than in Redis.
    package static let valkey = 80
}

/// The byte before a value, which says its type and encoding.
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

/// The byte before anything else in a file.
enum RDBOpcode: UInt8 {
    case keyMetadata = 243
    case slotSizes, library
    case moduleData = 247
    case idleTime, frequency, property, tableSizes, expiry, expirySeconds, database, end
}

/// Bytes that cannot be read as RDB.
package struct RDBError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong, for a person.
    package let description: String

    init(_ description: String) { self.description = description }

    static let truncated = RDBError("the data is truncated")
    static let checksum = RDBError("the checksum does not match")
    /// The file is only the first part of an append-only file.
    package static let appendOnly = RDBError(
        "it is the base snapshot of an append-only file and does not contain later writes; "
            + "import from the running server, or from a file created with 'redis-cli --rdb'")
    static func damaged(_ part: String) -> RDBError { RDBError("\(part) is damaged") }
}

/// The checksum of RDB: CRC-64 with the Jones polynomial, reflected. Pure value.
package struct CRC64: Sendable {
    private static let table: [UInt64] = (0..<256).map { (byte: UInt64) in
        (0..<8).reduce(byte) { (sum: UInt64, _: Int) in sum & 1 == 0 ? sum >> 1 : sum >> 1 ^ 0x95AC_9329_AC4B_C9B5 }
    }

    /// Of all bytes so far.
    package private(set) var value: UInt64 = 0

    /// Begins with these bytes.
    package init(_ bytes: ByteBuffer = ByteBuffer()) { self.add(bytes) }

    /// Goes on with these.
    package mutating func add(_ bytes: ByteBuffer) {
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
