public import GyreBase
public import GyreCausality

/// Asks a *holder*, an owner that has granted locks to a transaction, to vote on the transaction. The holder first
/// checks that its records match those that the coordinator read from another holder.
public struct VoteRequest: Hashable, Sendable {
    /// A strict key that the coordinator has read from another holder.
    public struct Read: Hashable, Sendable {
        /// The position of the key among the locks of the receiver.
        public let position: UInt32
        /// The digest of the record that was read, or 0 if there was none.
        public let digest: UInt64
        /// The ballot that the receiver must promise before it compares.
        public let ballot: WriteBallot

        public init(position: UInt32, digest: UInt64, ballot: WriteBallot) {
            self.position = position
            self.digest = digest
            self.ballot = ballot
        }
    }

    /// What the receiver stores if all its records match.
    public struct Preparation: Hashable, Sendable {
        /// The nodes of the transaction.
        public let parties: Parties
        /// The records that a commit merges.
        public let records: [NamedRecord]
        /// How much of a full disk's reserve the records may use.
        public let need: DiskNeed
        /// Whether the coordinator has already prepared its own replica, so that the receiver's vote completes the
        /// quorum. The receiver then prepares and accepts the commit in one disk write.
        public let completesQuorum: Bool

        /// Creates the preparation for one holder.
        public init(parties: Parties, records: [NamedRecord], need: DiskNeed, completesQuorum: Bool) {
            self.parties = parties
            self.records = records
            self.need = need
            self.completesQuorum = completesQuorum
        }
    }

    /// The number under which the receiver granted its locks.
    public let grant: UInt64
    /// The keys to compare.
    public let reads: [Read]
    /// What the receiver stores if its records match; nil for a transaction that writes nothing.
    public let preparation: Preparation?

    /// Creates the request for one holder.
    public init(grant: UInt64, reads: [Read], preparation: Preparation?) {
        self.grant = grant
        self.reads = reads
        self.preparation = preparation
    }
}
