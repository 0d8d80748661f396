import FoundationEssentials
import GyreBase
import GyreMessages
package import GyreReports
import NIOCore

/// What a backup says of itself. Pure value.
package struct BackupReceipt: Codable, Hashable, Sendable {
    /// The format that this code writes, and the newest that it reads. docs/internals/storage-format.md lists the formats.
    static let formatVersion = 7
    /// The first format in which partitions share files.
    private static let firstFormatWithManifest = 7

    /// The version of the format.
    package var format = 1
    /// The name of the backup: when it began.
    package var backup: String
    /// The cluster that it is of.
    package var cluster: String
    /// Its nodes, also those that were removed.
    package var nodes: [String]
    /// When it began and ended, in milliseconds since 1970-01-01T00:00Z. What was acknowledged before the first is in it.
    package var beganMilliseconds: UInt64
    /// See `beganMilliseconds`.
    package var endedMilliseconds: UInt64 = 0
    /// Keys, and the bytes of their records.
    package var keys: UInt64 = 0
    /// See `keys`.
    package var bytes: UInt64 = 0
    /// Records that came from nodes, and bytes that were written: what this backup has cost.
    package var keysFetched: UInt64 = 0
    /// See `keysFetched`.
    package var bytesWritten: UInt64 = 0
    /// Nodes that did not answer. More than half of the owners of each key did.
    package var silent: [String] = []
    /// XXH128 of the file `buckets`; older programs wrote none.
    var bucketsHash: String?
    /// Keys that were seen to change while it ran; 0 for a consistent backup, and nil if that is unknown.
    package var keysChanged: UInt64?
    /// Whether the cluster asked for logins: `off`, `audit` or `on`; nil where nobody has asked.
    package var auth: String?
    /// How many users it has, and XXH128 of the file `users`; nil when it was made without them.
    package var users: UInt64?
    /// See `users`.
    var usersHash: String?
    /// The cluster's ID; nil before format 7, and for a cluster that has none.
    var clusterID: String?
    /// XXH128 of the manifest; nil before format 7.
    var manifestHash: String?
    /// The longest time for which a node held back writes, rounded up; nil before format 7.
    package var pauseMilliseconds: UInt64?
    /// How many attempts the cut took; 0 without a cut, and nil before format 7.
    package var cutAttempts: UInt64?
    private var consistent: Bool?
    /// The older backups that `--keep` has deleted after this one. They are not stored.
    package var deletedBackups: [String] = []

    /// Whether the backup is proven to be a consistent cut.
    package var isConsistent: Bool {
        get { self.consistent ?? false }
        set { self.consistent = newValue }
    }

    var hasManifest: Bool { self.format >= Self.firstFormatWithManifest }
    /// What the names of its files begin with.
    var owner: String { self.clusterID ?? BackupNames.noOwner }

    /// What `auth` says. A word of a later version is taken for the strictest.
    var mode: AccessMode? { self.auth.map { AccessMode(text: $0) ?? .on } }

    private enum CodingKeys: String, CodingKey {
        case format, backup, cluster, nodes, keys, bytes, silent, auth, users, consistent
        case beganMilliseconds = "began_ms"
        case endedMilliseconds = "ended_ms"
        case keysFetched = "keys_fetched"
        case bytesWritten = "bytes_written"
        case bucketsHash = "buckets_hash"
        case keysChanged = "keys_changed"
        case usersHash = "users_hash"
        case clusterID = "cluster_id"
        case manifestHash = "manifest_hash"
        case pauseMilliseconds = "pause_ms"
        case cutAttempts = "cut_attempts"
    }

    /// For programs, and for the directory of the backup.
    package var json: JSONText {
        let later: [(String, JSONText?)] = [
            ("buckets_hash", self.bucketsHash.map(JSONText.text)),
            ("keys_changed", self.keysChanged.map(JSONText.unsigned) ?? (self.hasManifest ? JSONText.null : nil)),
            ("auth", self.auth.map(JSONText.text)), ("users", self.users.map(JSONText.unsigned)),
            ("users_hash", self.usersHash.map(JSONText.text)),
            ("consistent", .bool(self.isConsistent)),
            ("pause_ms", self.pauseMilliseconds.map(JSONText.unsigned)),
            ("cut_attempts", self.cutAttempts.map(JSONText.unsigned)),
            ("cluster_id", self.clusterID.map(JSONText.text)),
            ("manifest_hash", self.manifestHash.map(JSONText.text)),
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

    /// Whether most of its keys are gone in a later backup that has so many.
    func hasLostMost(by keys: UInt64) -> Bool { self.keys - min(self.keys, keys) > keys }

    /// Whether it is of that cluster. The name does not tell, since many have the default; the identity of a node does.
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

    /// Reads the document; nil when it is none.
    init?(_ document: ByteBuffer) {
        guard let receipt = try? JSONDecoder().decode(Self.self, from: Data(document.readableBytesView)) else {
            return nil
        }
        // The ID becomes part of file names.
        if let id = receipt.clusterID, ClusterID(hexadecimal: id) == nil { return nil }
        self = receipt
    }
}
