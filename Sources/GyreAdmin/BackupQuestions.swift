import GyreMessages

/// Asks a node what it knows about the backups of its cluster.
package struct BackupsQuestion: Question {
    package struct Answer: Codable, Sendable {
        package let ledger: BackupLedger
        /// The cluster time, in milliseconds since 1970.
        package let now: UInt64

        package init(_ ledger: BackupLedger, now: UInt64) {
            self.ledger = ledger
            self.now = now
        }
    }

    package static let topic: UInt8 = 29
    package var use: RequestUse { RequestUse("status", needs: .status) }

    package init() {}
}

/// Gives a node's ledger to another node, which merges it and answers with the result.
package struct BackupExchange: Question {
    package typealias Answer = BackupLedger

    package static let topic: UInt8 = 30
    package var use: RequestUse { RequestUse("backup") }

    /// The sender's ledger.
    package let ledger: BackupLedger

    package init(_ ledger: BackupLedger) { self.ledger = ledger }
}
