#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The contents of the file `backups.json`. A field that is added must be optional.
package struct BackupState: Codable, Hashable, Sendable {
    /// The starts, results and maximum ages of backups.
    package let ledger: BackupLedger
    /// The run that holds the lease of each destination.
    package let leases: [String: UInt64]

    package init(ledger: BackupLedger, leases: [String: UInt64]) {
        self.ledger = ledger
        self.leases = leases
    }

    /// Reads the file.
    package init(file: [UInt8]) throws { self = try JSONDecoder().decode(Self.self, from: Data(file)) }

    /// The bytes of the file.
    package var file: [UInt8] {
        get throws {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return Array(try encoder.encode(self)) + [UInt8(ascii: "\n")]
        }
    }
}
