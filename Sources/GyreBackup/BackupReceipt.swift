import FoundationEssentials
import GyreBase
package import GyreReports
import NIOCore

/// What a backup says of itself. Pure value.
package struct BackupReceipt: Codable, Hashable, Sendable {
    /// The newest format that this code writes and reads. 2 has records that merge by the rules, which older programs would restore wrongly.
    static let formatVersion = 2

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

    private enum CodingKeys: String, CodingKey {
        case format, backup, cluster, nodes, keys, bytes, silent
        case beganMilliseconds = "began_ms"
        case endedMilliseconds = "ended_ms"
        case keysFetched = "keys_fetched"
        case bytesWritten = "bytes_written"
        case bucketsHash = "buckets_hash"
    }

    /// For programs, and for the directory of the backup.
    package var json: JSONText {
        .object(
            [
                ("format", .unsigned(UInt64(self.format))), ("backup", .text(self.backup)),
                ("cluster", .text(self.cluster)), ("nodes", .list(self.nodes.map(JSONText.text))),
                ("began_ms", .unsigned(self.beganMilliseconds)), ("ended_ms", .unsigned(self.endedMilliseconds)),
                ("keys", .unsigned(self.keys)), ("bytes", .unsigned(self.bytes)),
                ("keys_fetched", .unsigned(self.keysFetched)), ("bytes_written", .unsigned(self.bytesWritten)),
                ("silent", .list(self.silent.map(JSONText.text))),
            ] + (self.bucketsHash.map { [("buckets_hash", JSONText.text($0))] } ?? []))
    }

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
        self = receipt
    }
}
