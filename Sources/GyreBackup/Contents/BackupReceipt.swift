import FoundationEssentials
import GyreBase
import GyreMessages
package import GyreReports
import NIOCore

/// The metadata of a backup, stored as `receipt.json`.
package struct BackupReceipt: Codable, Hashable, Sendable {
    /// The newest format, which a backup has if it records expiries. docs/internals/storage-format.md lists the formats.
    static let formatVersion = 8
    /// The first format in which partitions share files.
    static let firstFormatWithManifest = 7

    /// The version of the format.
    package var format = 1
    /// The name of the backup, which is its start time.
    package var backup: String
    /// The name of the cluster that was backed up.
    package var cluster: String
    /// The IDs of the cluster's nodes, including removed ones.
    package var nodes: [String]
    /// The start time, in milliseconds since 1970-01-01T00:00Z. The backup contains every write acknowledged before it.
    package var beganMilliseconds: UInt64
    /// The end time, in milliseconds since 1970-01-01T00:00Z.
    package var endedMilliseconds: UInt64 = 0
    /// The number of keys that had a value at the start.
    package var keys: UInt64 = 0
    /// The total size of the keys' records.
    package var bytes: UInt64 = 0
    /// The number of records that this backup fetched from nodes.
    package var keysFetched: UInt64 = 0
    /// The number of bytes that this backup wrote.
    package var bytesWritten: UInt64 = 0
    /// The nodes that did not respond. A majority of the owners of each key did respond.
    package var silent: [String] = []
    /// XXH128 of the file `buckets`; nil if an older version wrote the backup.
    var bucketsHash: String?
    /// The cluster's authentication mode (`off`, `audit` or `on`), or nil if it was not queried.
    package var auth: String?
    /// The number of users, or nil if the backup does not include users.
    package var users: UInt64?
    /// XXH128 of the file `users`, or nil if the backup does not include users.
    var usersHash: String?
    /// The cluster's ID; nil before format 7, and for a cluster that has none.
    var clusterID: String?
    /// XXH128 of the manifest; nil before format 7.
    var manifestHash: String?
    /// The longest time for which a node paused writes, in milliseconds, rounded up; nil before format 7.
    package var pauseMilliseconds: UInt64?
    /// The number of attempts needed to take the consistent cut; 0 without a cut, and nil before format 7.
    package var cutAttempts: UInt64?
    private var consistent: Bool?
    /// The cluster's `strict-redis` setting; nil if an older version wrote the backup.
    package var isRedisStrict: Bool?
    /// Whether the Redis databases were strict regardless of that setting. Only 0.26.0 wrote this field.
    var isStrictBySize: Bool?
    /// The KMS key with which the store was asked to encrypt the backup's files.
    var kmsKey: String?
    /// The cluster's backups that existed at the start although their names are later; nil if there were none.
    var takenAfter: [String]?
    /// The latest gap between the cluster's backups to this destination, if there has been one.
    var lastGap: BackupGap?
    /// Nil if 0.26.0 or an earlier version took the backup, or the cluster had not adopted format 30.
    var origin: BackupOrigin?
    /// Whether the users were wanted, but could not be read. This field is not stored in the receipt.
    var omitsUsers = false
    /// The older backups that were deleted after this backup. This field is not stored in the receipt.
    package var deletedBackups: [String] = []

    /// Whether the backup is proven to be a consistent cut.
    package var isConsistent: Bool {
        get { self.consistent ?? false }
        set { self.consistent = newValue }
    }

    /// Why a backup that has just been stored does not count as a success; nil if it does.
    package var shortcoming: String? {
        let faults = [self.isConsistent ? nil : "may not be consistent", self.omitsUsers ? "lacks the users" : nil]
        let text = faults.compactMap { $0 }.joined(separator: " and ")
        return text.isEmpty ? nil : "backup \(self.backup) is stored, but \(text)"
    }

    var hasManifest: Bool { self.format >= Self.firstFormatWithManifest }
    /// The prefix of the names of the backup's data files.
    var owner: String { self.clusterID ?? BackupNames.noOwner }

    /// The parsed `auth`. An unknown mode from a later version is treated as the strictest mode.
    var mode: AccessMode? { self.auth.map { AccessMode(text: $0) ?? .on } }

    private enum CodingKeys: String, CodingKey {
        case format, backup, cluster, nodes, keys, bytes, silent, auth, users, consistent, origin
        case beganMilliseconds = "began_ms"
        case endedMilliseconds = "ended_ms"
        case keysFetched = "keys_fetched"
        case bytesWritten = "bytes_written"
        case bucketsHash = "buckets_hash"
        case usersHash = "users_hash"
        case clusterID = "cluster_id"
        case manifestHash = "manifest_hash"
        case pauseMilliseconds = "pause_ms"
        case cutAttempts = "cut_attempts"
        case isRedisStrict = "strict_redis"
        case isStrictBySize = "strict_by_size"
        case kmsKey = "kms_key"
        case takenAfter = "taken_after"
        case lastGap = "last_gap"
    }

    /// The receipt as JSON, for `--json` and for `receipt.json`.
    package var json: JSONText {
        let later: [(String, JSONText?)] = [
            ("buckets_hash", self.bucketsHash.map(JSONText.text)),
            ("auth", self.auth.map(JSONText.text)), ("users", self.users.map(JSONText.unsigned)),
            ("users_hash", self.usersHash.map(JSONText.text)),
            ("consistent", .bool(self.isConsistent)),
            ("pause_ms", self.pauseMilliseconds.map(JSONText.unsigned)),
            ("cut_attempts", self.cutAttempts.map(JSONText.unsigned)),
            ("cluster_id", self.clusterID.map(JSONText.text)),
            ("manifest_hash", self.manifestHash.map(JSONText.text)),
            ("strict_redis", self.isRedisStrict.map(JSONText.bool)),
            ("strict_by_size", self.isStrictBySize.map(JSONText.bool)),
            ("kms_key", self.kmsKey.map(JSONText.text)),
            ("taken_after", self.takenAfter.map { JSONText.list($0.map(JSONText.text)) }),
            ("last_gap", self.lastGap?.json), ("origin", self.origin?.json),
        ]
        return .object(
            [
                ("format", .unsigned(UInt64(self.format))), ("backup", .text(self.backup)),
                ("cluster", .text(self.cluster)), ("nodes", .list(self.nodes.map(JSONText.text))),
                ("began_ms", .unsigned(self.beganMilliseconds)), ("ended_ms", .unsigned(self.endedMilliseconds)),
                ("keys", .unsigned(self.keys)), ("bytes", .unsigned(self.bytes)),
                ("keys_fetched", .unsigned(self.keysFetched)), ("bytes_written", .unsigned(self.bytesWritten)),
                ("silent", .list(self.silent.map(JSONText.text))),
            ] + later.compactMap { name, value in value.map { (name, $0) } })
    }

    /// Whether `keys`, the key count of a later backup, is less than half of this backup's key count.
    func hasLostMost(by keys: UInt64) -> Bool { self.keys - min(self.keys, keys) > keys }

    /// Whether this backup is of the given cluster. Many clusters use the default name, so a node ID must match as
    /// well.
    func isOf(cluster: String, nodes: [String]) -> Bool {
        self.cluster == cluster && !Set(self.nodes).isDisjoint(with: nodes)
    }
}

extension BackupReceipt {
    init(backup: String, cluster: String, nodes: [String], beganMilliseconds: UInt64) {
        self.backup = backup
        self.cluster = cluster
        self.nodes = nodes
        self.beganMilliseconds = beganMilliseconds
    }

    /// Parses a receipt. Returns nil if the document is invalid.
    init?(_ document: ByteBuffer) {
        guard let receipt = try? JSONDecoder().decode(Self.self, from: Data(document.readableBytesView)) else {
            return nil
        }
        // Validate the cluster ID, because it becomes part of file names.
        if let id = receipt.clusterID, ClusterID(hexadecimal: id) == nil { return nil }
        self = receipt
    }
}
