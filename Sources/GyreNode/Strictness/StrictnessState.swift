public import GyreBase
import GyreMessages
import NIOCore

/// The stored strictness records cannot be decoded, although their checksum is valid.
public struct StrictnessDocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong with the bytes.
    public let reason: DecodeError

    /// The error message for the operator.
    public var description: String {
        "cannot read the stored strict-redis setting (\(self.reason)); "
            + "either a newer version of Gyre wrote it or this is a bug"
    }
}

/// What a node knows about the `strict-redis` setting and about the buckets whose strict guarantee is in force.
struct StrictnessState: ~Copyable {
    /// The maximum number of buckets, other than Redis databases, that are or were strict. Their records are never
    /// dropped, and `StrictnessRecord.countMax` must leave room for the buckets that are about to become strict.
    static let bucketsMax = 3_072

    /// The records, which all members of the cluster replicate.
    private(set) var table = RecordTable<StrictnessRecord>()
    /// The cluster's stored setting if there is one, and otherwise this node's option.
    private(set) var isRedisStrict: Bool
    /// The value of `isRedisStrict` that the operator expects: the command-line option, or else the last value logged.
    var announcedSetting: Bool
    /// This node's part in the switch of buckets to strict keys.
    var switchover = Switchover()
    /// The number of writes of the table that are not on disk yet.
    var keepsInFlight = 0
    /// When the next peer is sent the hash of the table.
    var gossipAt = Instant.start
    /// The round-robin index of the peer that receives the hash.
    var gossipTurn = 0

    /// Decodes the output of `document(of:)`. The records are discarded unless they belong to `cluster`.
    init(document: ByteBuffer?, cluster: ClusterID?, option: Bool?) throws(StrictnessDocumentError) {
        self.init(option: option)
        guard var document else { return }
        guard let owner = document.readInteger(as: UInt64.self) else { throw .init(reason: .truncated) }
        guard owner == cluster?.rawValue else { return }
        do {
            self.merge(sorted: try RecordTable<StrictnessRecord>(document: document).records)
        } catch { throw .init(reason: error) }
    }

    /// The state of a node that is new to its cluster.
    init(option: Bool?) {
        self.isRedisStrict = option ?? true
        self.announcedSetting = option ?? true
    }

    /// The bytes on disk: the cluster ID, then the table.
    func document(of cluster: ClusterID) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(cluster.rawValue)
        buffer.writeImmutableBuffer(self.table.document)
        return buffer.finish()
    }

    /// The record of that name, with the counter 0 if it was never written.
    func record(_ name: StrictnessRecord.Name) -> StrictnessRecord {
        self.table[name] ?? StrictnessRecord(name: name, counter: 0)
    }

    /// Whether `bucket` has a record, or could get one without displacing another.
    func hasRoom(for bucket: BucketName) -> Bool {
        if BucketName.isRedisDatabase(bucket.bytes) || self.table[.bucket(bucket)] != nil { return true }
        let count = self.table.records.count { record in
            guard case .bucket(let name) = record.name else { return false }
            return !BucketName.isRedisDatabase(name.bytes)
        }
        return count < Self.bucketsMax
    }

    /// Merges records that are sorted by name, and returns whether the table changed.
    @discardableResult
    mutating func merge(sorted records: [StrictnessRecord]) -> Bool {
        guard self.table.merge(sorted: records) else { return false }
        if let setting = self.table[.redisSetting] { self.isRedisStrict = setting.isOn }
        return true
    }
}
