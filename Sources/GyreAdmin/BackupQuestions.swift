package import GyreMessages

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

    package static let topic = Inquiry.Topic.backups
    /// The name of a status counter that is present if the node has recorded a backup. Only such nodes need to be
    /// asked.
    package static let counter = "backups_recorded"

    package init() {}
}

/// Gives a node's ledger to another node, which merges it and answers with the result.
package struct BackupExchange: Question {
    package typealias Answer = BackupLedger

    package static let topic = Inquiry.Topic.backupExchange

    /// The sender's ledger.
    package let ledger: BackupLedger

    package init(_ ledger: BackupLedger) { self.ledger = ledger }
}
