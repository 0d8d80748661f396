public import GyreBase
import GyreCausality
public import NIOCore

/// An object's record in its stored form: the canonical encoding of its `Siblings`, and their digest.
///
/// It is built only from bytes that this node has encoded or decoded, so every stored record can be read back.
public struct ObjectRecord: Sendable {
    /// The size to which a put may grow a record with several siblings. A single value has its own limit. Merges ignore
    /// this limit, so concurrent coordinators can each contribute this much.
    public static let siblingBytesMax = 9 << 20
    /// A record may always be this much larger than its longest string value. Otherwise a put of a very large string
    /// would fail because of one small sibling.
    static let besideStringBytesMax = 1 << 20
    /// A record above this size may be stored in a value file instead of in LevelDB.
    public static let largeBytes = 16 << 10

    /// Canonical `Siblings` bytes; possibly a slice.
    public let body: ByteBuffer
    /// The digest of `body`, seeded with the object's token.
    public let digest: RecordDigest
    /// The number of versions. Zero for a tombstone.
    public let versionCount: Int
    /// Whether any version has an expiry.
    public let hasExpiry: Bool
    /// False if no version has `VersionOutline.hasIndexedMetadata`. This saves each write two scans of `body`.
    public let mayHaveIndexedMetadata: Bool

    /// The caller must ensure that the other arguments match `body`.
    public init(
        body: ByteBuffer, digest: RecordDigest, versionCount: Int, hasExpiry: Bool, mayHaveIndexedMetadata: Bool = true
    ) {
        self.body = body
        self.digest = digest
        self.versionCount = versionCount
        self.hasExpiry = hasExpiry
        self.mayHaveIndexedMetadata = mayHaveIndexedMetadata
    }

    /// The record whose only version is `version`.
    init(body: ByteBuffer, digest: RecordDigest, of version: VersionOutline) {
        self.init(
            body: body, digest: digest, versionCount: 1, hasExpiry: version.hasExpiry,
            mayHaveIndexedMetadata: version.hasIndexedMetadata)
    }

    /// Whether the record counts as a key rather than as a tombstone.
    var isLive: Bool { self.versionCount > 0 && !(self.hasExpiry && Siblings.isEnded(self.body)) }

    /// Whether the record's only version has expired by `moment`. Always false for a record with siblings.
    func isOver(by moment: WallTime) -> Bool {
        self.versionCount == 1 && self.hasExpiry && Siblings.earliestExpiry(of: self.body).map { $0 <= moment } ?? false
    }
}

/// The result of looking up a record.
public enum StoredRecord: Sendable {
    case absent
    /// A record with a valid digest.
    case present(ObjectRecord)
    /// The stored bytes are unreadable, or are not a valid record for this name.
    case corrupt
}

/// The stored value of an object: version byte 0x01, digest (8 bytes, big-endian), canonical `Siblings` bytes. The
/// format is frozen (docs/internals/storage-format.md).
///
/// The digest is seeded with the key's token, so a valid record under the wrong key is detected too.
public enum RecordFormat {
    /// The version byte.
    public static let version: UInt8 = 0x01
    /// The size of the header: the version byte and the digest.
    public static let headBytes = 9

    /// Appends the value bytes of `record`.
    public static func write(_ record: ObjectRecord, into buffer: inout ByteWriter) {
        self.writeHead(of: record, into: &buffer)
        buffer.writeImmutableBuffer(record.body)
    }

    /// Appends the version byte and the digest.
    public static func writeHead(of record: ObjectRecord, into buffer: inout ByteWriter) {
        buffer.writeInteger(self.version)
        buffer.writeInteger(record.digest.rawValue)
    }

    /// Decodes the value stored under `name`. The record's body is a slice of `value`. Verifies the version byte and
    /// the digest, but does not validate the whole body.
    public static func read(_ value: ByteBuffer, name: ObjectName) -> StoredRecord {
        var reader = ByteReader(value)
        guard (try? reader.readFixed(as: UInt8.self)) == self.version,
            let digest = try? reader.readFixed(as: UInt64.self),
            let body = reader.readSlice(length: reader.readableBytes), let summary = try? Siblings.peek(body),
            digest == Siblings.hash(body, seed: name.token.rawValue)
        else { return .corrupt }
        // A journal's digest covers only its end mark, so the entries must be verified against that mark.
        if summary.hasJournal, let version = Siblings(journal: body)?.versions.first, version.bytesMissing <= 0,
            version.entries(after: .start) == nil
        {
            return .corrupt
        }
        let record = ObjectRecord(
            body: body, digest: RecordDigest(rawValue: digest), versionCount: summary.versionCount,
            hasExpiry: summary.hasExpiry)
        return .present(record)
    }
}

/// The node's own small records. They are in table 0x00, under a two-byte key: the table and the raw value.
///
/// Their values have the same layout as an object's. The digest is seeded with the raw value, which detects swapped
/// records.
public enum NodeRecord: UInt8, Sendable, CaseIterable {
    // On disk; never renumber. Documents follow at 0x10 + `StorageRequest.Document`.
    /// The numbers of keys and of tombstones: 8 bytes each, big-endian.
    case counts = 0x01
    /// The highest dot counter that the node has reserved: 8 bytes, big-endian.
    case lease = 0x02
    /// The node that owns the store: 8 bytes, big-endian.
    case owner = 0x03
    /// The hint backlogs, encoded as `HintTotals.body`.
    case hintTotals = 0x04
    /// Present while the stored Merkle trees are valid (`TreeLog`): 4 bytes, big-endian.
    case checkpoint = 0x05
    /// An empty record that exists while a node runs without syncing each write. Only a clean shutdown deletes it.
    case unsynced = 0x06
    /// The approximate size of the live data in the store: 8 bytes, big-endian.
    case liveBytes = 0x07
    /// The `LogExtent` of the change log.
    case changes = 0x08
    /// How many changes were not synced when a write began: 8 bytes, big-endian. It is read only from the write-ahead log.
    case unsyncedMarker = 0x09
    /// The number of transaction records: 8 bytes, big-endian. It shows a salvage whether any of them is lost.
    case transactionCount = 0x0A
    /// A number that each salvage draws anew: 4 bytes. Only index entries with this number have valid copies of records.
    case entryEpoch = 0x0B
    /// The last known member records.
    case members = 0x11
    /// The properties of the buckets.
    case buckets = 0x12
    /// Present once the rebuild of a lost disk has finished: one byte.
    case refilled = 0x13
    /// The author ID under which dots are issued, if it differs from the node ID: 8 bytes, big-endian.
    case author = 0x14
    /// The ring state.
    case ring = 0x15
    /// When the node last took part in its cluster.
    case presence = 0x16
    /// An empty record that exists once the index of tombstones and expiries (`Ending`) is complete.
    case endings = 0x17
    /// The Merkle leaves in which each bucket has keys.
    case bucketLeaves = 0x18
    /// The users and their permissions.
    case access = 0x19
    /// The number of keys and bytes in each bucket.
    case usage = 0x1A
    /// The linked regions, and each region's position in the change log.
    case regions = 0x1B
    /// The owners that have missed writes for which no hint exists.
    case missedWrites = 0x1C
    /// The highest ballot number that the node has reserved.
    case ballots = 0x1D
    /// The `strict-redis` setting and the list of strict buckets.
    case strictness = 0x1E
    /// The history of the change log across restarts (`LogRuns`).
    case logRuns = 0x1F
    /// What the store has lost (`GapDocument`).
    case gaps = 0x20
    /// The lease numbers that the members have published.
    case leases = 0x21
    /// Where the scrub continues.
    case scrub = 0x22

    /// The record that stores `document`.
    public init(_ document: StorageRequest.Document) {
        switch document {
        case .members: self = .members
        case .buckets: self = .buckets
        case .refilled: self = .refilled
        case .author: self = .author
        case .ring: self = .ring
        case .presence: self = .presence
        case .endings: self = .endings
        case .bucketLeaves: self = .bucketLeaves
        case .strictness: self = .strictness
        case .access: self = .access
        case .usage: self = .usage
        case .regions: self = .regions
        case .missedWrites: self = .missedWrites
        case .ballots: self = .ballots
        case .logRuns: self = .logRuns
        case .gaps: self = .gaps
        case .leases: self = .leases
        case .scrub: self = .scrub
        }
    }

    /// The storage key.
    public var key: ByteBuffer { ByteBuffer(bytes: [StorageTable.node.rawValue, self.rawValue]) }

    /// Encodes `body` as a stored value, with the version byte and the digest.
    public func value(_ body: ByteBuffer) -> ByteBuffer {
        var value = ByteWriter()
        value.writeInteger(RecordFormat.version)
        value.writeInteger(StableHash.xxh3(body, seed: UInt64(self.rawValue)))
        value.writeImmutableBuffer(body)
        return value.finish()
    }

    /// Extracts the body from a stored value. Throws for an unknown version or a wrong digest.
    public func body(_ value: ByteBuffer) throws(DecodeError) -> ByteBuffer {
        var reader = ByteReader(value)
        guard try reader.readFixed(as: UInt8.self) == RecordFormat.version else {
            throw .invalid(field: "record version")
        }
        guard try reader.readFixed(as: UInt64.self) == reader.xxh3OfRest(seed: UInt64(self.rawValue)),
            let body = reader.readSlice(length: reader.readableBytes)
        else { throw .checksumMismatch }
        return body
    }
}

/// The numbers of live keys and of tombstones in a store.
public struct ObjectCounts: Hashable, Sendable {
    /// Objects with at least one sibling.
    public var keys: UInt64 = 0
    /// Objects with no versions, or with only delete markers and long-expired versions (`Version.isEnded`).
    public var tombstones: UInt64 = 0

    public init() {}

    /// Updates the counts when `record` replaces `stored`.
    ///
    /// If `stored` is corrupt, it is unknown whether it counted as a key or as a tombstone, so the counts stay
    /// unchanged.
    public mutating func replace(_ stored: StoredRecord, with record: ObjectRecord) {
        switch stored {
        case .corrupt: return
        case .absent: break
        case .present(let old):
            if old.isLive { self.keys &-= 1 } else { self.tombstones &-= 1 }
        }
        if record.isLive { self.keys &+= 1 } else { self.tombstones &+= 1 }
    }

    /// Updates the counts when `stored` is removed. A corrupt record stays counted, because its kind is unknown.
    public mutating func remove(_ stored: StoredRecord) {
        guard case .present(let old) = stored else { return }
        if old.isLive { self.keys &-= 1 } else { self.tombstones &-= 1 }
    }

    /// The body of the counts record.
    public var body: ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(self.keys)
        buffer.writeInteger(self.tombstones)
        return buffer.finish()
    }

    /// Reads what `body` wrote.
    public init(decoding body: ByteBuffer) throws(DecodeError) {
        var rest = ByteReader(body)
        self.keys = try rest.readFixed(as: UInt64.self)
        self.tombstones = try rest.readFixed(as: UInt64.self)
        try rest.requireEnd()
    }
}
