#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The last backup that was reported to a node. It is stored as `last-backup.json`, so any new field must be optional.
package struct NotedBackup: Codable, Hashable, Sendable {
    /// When the backup ended, in milliseconds since 1970 by the cluster time.
    package let ended: UInt64
    /// The details that the backup reported.
    package let backup: BackupEnded

    package init(_ backup: BackupEnded, ended: UInt64) { (self.backup, self.ended) = (backup, ended) }

    /// Reads the file; nil when it is damaged.
    package init?(file: [UInt8]) {
        guard let noted = try? JSONDecoder().decode(Self.self, from: Data(file)) else { return nil }
        self = noted
    }

    /// The bytes of the file.
    package var file: [UInt8] {
        get throws {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return Array(try encoder.encode(self)) + [UInt8(ascii: "\n")]
        }
    }
}
