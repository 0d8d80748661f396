#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The last backup that a node was told of. As JSON it is the file `last-backup.json`, so a field that is added must be optional.
package struct NotedBackup: Codable, Hashable, Sendable {
    /// When it ended by the cluster's clock, in milliseconds since 1970.
    package let ended: UInt64
    /// What it said of itself.
    package let backup: BackupEnded

    /// Joins the two.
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
