public import GyreBase
public import GyreCausality

/// Identifies one attempt at a transaction.
public struct TransactionID: Hashable, Comparable, Sendable {
    /// The node that received the client's request.
    public let coordinator: NodeID
    /// A sequence number that starts at a different value in each incarnation of the coordinator.
    public let number: UInt64

    public init(coordinator: NodeID, number: UInt64) { (self.coordinator, self.number) = (coordinator, number) }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Dictionary` and `Set` call.
    public func _rawHashValue(seed: Int) -> Int {
        tableHash(self.number, seed: tableHash(self.coordinator.rawValue, seed: seed))
    }

    public static func < (a: Self, b: Self) -> Bool { (a.coordinator, a.number) < (b.coordinator, b.number) }
}

/// How a transaction ends.
public enum TransactionOutcome: UInt8, Sendable {
    // On disk and on the wire; never renumber.
    case commit = 1
    case abort = 2
}

/// The number of a Paxos proposal.
public struct Ballot: Hashable, Comparable, Sendable {
    /// The coordinator's ballot, which skips the prepare phase of Paxos.
    public static let zero = Ballot(round: 0, nonce: 0)

    /// Higher than every round that the proposer has seen.
    public let round: UInt32
    /// A random number, so that different proposers and different incarnations of one proposer never share a ballot.
    public let nonce: UInt64

    public init(round: UInt32, nonce: UInt64) { (self.round, self.nonce) = (round, nonce) }

    public static func < (a: Self, b: Self) -> Bool { (a.round, a.nonce) < (b.round, b.nonce) }
}

/// An outcome that is proposed under a ballot.
public struct Proposal: Hashable, Sendable {
    /// The coordinator's proposal: to commit, under ballot zero.
    public static let first = Proposal(.commit, .zero)

    public let outcome: TransactionOutcome
    public let ballot: Ballot

    public init(_ outcome: TransactionOutcome, _ ballot: Ballot) { (self.outcome, self.ballot) = (outcome, ballot) }
}

/// The nodes of a transaction.
public struct Parties: Hashable, Sendable {
    /// The owners that were asked to prepare.
    public let holders: [NodeID]
    /// The owners of the first written key. A majority of them decides the outcome.
    public let deciders: [NodeID]

    public init(holders: [NodeID], deciders: [NodeID]) { (self.holders, self.deciders) = (holders, deciders) }

    /// Holders and deciders, each once.
    public var all: [NodeID] {
        var all = self.holders
        for node in self.deciders where !self.holders.contains(node) { all.append(node) }
        return all
    }
}

/// What nodes say to each other about a transaction (docs/internals/transactions.md).
public enum TransactionMessage: Hashable, Sendable {
    /// Keep the first `keep` locks that the transaction holds, then lock `names` in order until one is unavailable. If
    /// `waits` is true, wait in the queue for the first of `names`.
    case lock(round: UInt32, keep: UInt32, names: [ObjectName], waits: Bool)
    /// The answer to `lock`. The sender holds `count` locks, which `grant` identifies in later messages. `dot` is the
    /// dot that the transaction's writes to these keys may use. A sender whose disk is full reports its free space in
    /// `fullDisk`.
    case locked(round: UInt32, count: UInt32, grant: UInt64, dot: Dot?, fullDisk: DiskRoom? = nil)
    /// The sender holds no locks for the transaction, and has not prepared it.
    case refused
    /// Renew the locks, because the coordinator is still working.
    case renew
    /// Release the locks, unless the receiver has prepared the transaction.
    case release
    /// Answer `yes` if the locks are still held. Used by a transaction that writes nothing.
    case check(grant: UInt64)
    /// Write the locks and these records to disk, and answer `yes`.
    case prepare(grant: UInt64, Parties, [NamedRecord], need: DiskNeed = .addition)
    /// The answer to `check` and `prepare`.
    case yes
    /// The prepare phase of Paxos: promise not to accept a ballot lower than this one. Answered by `promised`.
    case recover(Parties, Ballot)
    /// The highest ballot that the sender has promised, and the proposal that it has accepted. It answers `recover`,
    /// and also an `accept` whose ballot is too low.
    case promised(Ballot, accepted: Proposal?)
    /// Accept this proposal.
    case accept(Parties, Proposal)
    /// The proposal is on the sender's disk.
    case accepted(Ballot)
    /// The transaction is decided.
    case outcome(TransactionOutcome)
    /// The sender has durably applied the outcome.
    case done
    /// Delete the state of the transaction, because all holders are done or its commit will never be proposed.
    case forget
    /// Asks when a transaction last wrote a key whose token has one of these values in its low 16 bits.
    case probe([UInt16])
    /// The answer to `probe`: a lower bound on the time since that write, or 0 while such a transaction is prepared.
    case probed(microseconds: UInt64)
    /// Compare the digests in the request with the local records, and then prepare if there is something to write. The
    /// answer is `declined`, `validated`, `yes` or `accepted`.
    indirect case vote(VoteRequest)
    /// The answer to a `vote` of a transaction that writes nothing: the records match and the locks are still held.
    case validated
    /// The sender has never prepared the transaction, and never will. Unlike `refused`, this remains true after a
    /// restart.
    case declined(hasOtherRecords: Bool)
}

/// What a node keeps on its disk about a transaction.
public enum TransactionRecord: Hashable, Sendable {
    /// The keys that this node has locked for a prepared transaction, and the records that it merges if the transaction
    /// commits.
    case entry(Parties, names: [ObjectName], records: [NamedRecord])
    /// The node's Paxos state: the ballot that it has promised, the proposal that it has accepted, and the outcome if
    /// known.
    case decision(Parties, promised: Ballot, accepted: Proposal?, outcome: TransactionOutcome?)
}
