package import GyreBase
package import GyreCausality

/// Asks a *holder*, an owner that has granted locks to a transaction, to vote on the transaction. The holder first
/// checks that its records match those that the coordinator read from another holder.
package struct VoteRequest: Hashable, Sendable {
    /// A strict key that the coordinator has read from another holder.
    package struct Read: Hashable, Sendable {
        /// The position of the key among the locks of the receiver.
        package let position: UInt32
        /// The digest of the record that was read, or 0 if there was none.
        package let digest: UInt64
        /// The ballot that the receiver must promise before it compares.
        package let ballot: WriteBallot

        package init(position: UInt32, digest: UInt64, ballot: WriteBallot) {
            self.position = position
            self.digest = digest
            self.ballot = ballot
        }
    }

    /// What the receiver stores if all its records match.
    package struct Preparation: Hashable, Sendable {
        /// The nodes of the transaction.
        package let parties: Parties
        /// The records that a commit merges.
        package let records: [NamedRecord]
        /// How much of a full disk's reserve the records may use.
        package let need: DiskNeed
        /// Whether the coordinator has already prepared its own replica, so that the receiver's vote completes the
        /// quorum. The receiver then prepares and accepts the commit in one disk write.
        package let completesQuorum: Bool

        /// Creates the preparation for one holder.
        package init(parties: Parties, records: [NamedRecord], need: DiskNeed, completesQuorum: Bool) {
            self.parties = parties
            self.records = records
            self.need = need
            self.completesQuorum = completesQuorum
        }
    }

    /// The number under which the receiver granted its locks.
    package let grant: UInt64
    /// The keys to compare.
    package let reads: [Read]
    /// What the receiver stores if its records match; nil for a transaction that writes nothing.
    package let preparation: Preparation?

    /// Creates the request for one holder.
    package init(grant: UInt64, reads: [Read], preparation: Preparation?) {
        self.grant = grant
        self.reads = reads
        self.preparation = preparation
    }
}
