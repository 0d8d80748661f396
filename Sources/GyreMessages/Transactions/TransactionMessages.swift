package import GyreBase
package import GyreCausality

/// Names one attempt at a transaction. Pure value.
package struct TransactionID: Hashable, Comparable, Sendable {
    /// The node that a client has asked.
    package let coordinator: NodeID
    /// Counts on from a place that differs in each life of that node.
    package let number: UInt64

    /// Joins the two.
    package init(coordinator: NodeID, number: UInt64) { (self.coordinator, self.number) = (coordinator, number) }

    /// By coordinator, then by number.
    package static func < (a: Self, b: Self) -> Bool { (a.coordinator, a.number) < (b.coordinator, b.number) }
}

/// How a transaction ends.
package enum TransactionOutcome: UInt8, Sendable {
    // On disk and on the wire; never renumber.
    case commit = 1
    case abort = 2
}

/// The number of a Paxos proposal. Pure value.
package struct Ballot: Hashable, Comparable, Sendable {
    /// The coordinator's, which needs no promises.
    package static let zero = Ballot(round: 0, nonce: 0)

    /// Above every round that its proposer has heard of.
    package let round: UInt32
    /// Drawn at random, so that no two proposers and no two lives of one share a ballot.
    package let nonce: UInt64

    /// Joins the two.
    package init(round: UInt32, nonce: UInt64) { (self.round, self.nonce) = (round, nonce) }

    /// By round, then by nonce.
    package static func < (a: Self, b: Self) -> Bool { (a.round, a.nonce) < (b.round, b.nonce) }
}

/// An outcome under a ballot. Pure value.
package struct Proposal: Hashable, Sendable {
    /// What a coordinator proposes.
    package static let first = Proposal(.commit, .zero)

    package let outcome: TransactionOutcome
    package let ballot: Ballot

    /// Joins the two.
    package init(_ outcome: TransactionOutcome, _ ballot: Ballot) { (self.outcome, self.ballot) = (outcome, ballot) }
}

/// The nodes of a transaction. Pure value.
package struct Parties: Hashable, Sendable {
    /// The owners that were asked to prepare.
    package let holders: [NodeID]
    /// The owners of the first written key, a majority of which decides.
    package let deciders: [NodeID]

    /// Joins the two.
    package init(holders: [NodeID], deciders: [NodeID]) { (self.holders, self.deciders) = (holders, deciders) }

    /// Holders and deciders, each once.
    package var all: [NodeID] { self.holders + self.deciders.filter { !self.holders.contains($0) } }
}

/// What nodes say to each other about a transaction (docs/internals/transactions.md).
package enum TransactionMessage: Hashable, Sendable {
    /// Keep the first `keep` locks, and take these in order until one is taken; with `waits`, stand in line for the first.
    case lock(round: UInt32, keep: UInt32, names: [ObjectName], waits: Bool)
    /// The sender holds `count` locks under the number `grant`. `dot` is for the records of these keys. A sender whose disk is full
    /// says how much room it has left; before format 17 it gives no dot instead.
    case locked(round: UInt32, count: UInt32, grant: UInt64, dot: Dot?, fullDisk: DiskRoom? = nil)
    /// The sender holds no locks for the transaction, and has not prepared it.
    case refused
    /// The coordinator is still at work.
    case renew
    /// End locks that are not prepared.
    case release
    /// Say `yes` if the locks still stand; for a transaction that writes nothing.
    case check(grant: UInt64)
    /// Put the locks and these records on disk, and say `yes`.
    case prepare(grant: UInt64, Parties, [NamedRecord], need: DiskNeed = .addition)
    /// The answer to `check` and `prepare`.
    case yes
    /// Promise to accept no lower ballot.
    case recover(Parties, Ballot)
    /// The highest ballot that the sender has promised, and what it has accepted. Also the answer to an `accept` that comes too late.
    case promised(Ballot, accepted: Proposal?)
    /// Accept this proposal.
    case accept(Parties, Proposal)
    /// The proposal is on the sender's disk.
    case accepted(Ballot)
    /// The transaction is decided.
    case outcome(TransactionOutcome)
    /// The sender's disk has all that follows from the outcome.
    case done
    /// Nobody needs anything of the transaction any more: all holders are done, or its commit will never be proposed.
    case forget
    /// When did a transaction last write a key with one of these lowest bits in its token?
    case probe([UInt16])
    /// So many microseconds ago, at least; 0 while one is prepared.
    case probed(microseconds: UInt64)
    /// Compare these digests, and then prepare if there is something to write. The answer is `declined`, `validated`, `yes`
    /// or `accepted`.
    indirect case vote(VoteRequest)
    /// The records match and the locks stand. This answers a `vote` without a preparation.
    case validated
    /// The sender has never prepared the transaction, and never will. Unlike `refused`, this also holds after a restart.
    case declined(hasOtherRecords: Bool)
}

/// What a node keeps on its disk about a transaction.
package enum TransactionRecord: Hashable, Sendable {
    /// A holder's locks, and what a commit merges.
    case entry(Parties, names: [ObjectName], records: [NamedRecord])
    /// What the node has promised, accepted and learned.
    case decision(Parties, promised: Ballot, accepted: Proposal?, outcome: TransactionOutcome?)
}
