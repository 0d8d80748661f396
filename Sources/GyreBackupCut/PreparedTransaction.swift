import GyreBase
import GyreMessages

/// The records of one transaction that were found in the nodes' backup snapshots (*views*).
struct PreparedTransaction {
    /// How a backup treats the transaction.
    enum Resolution: Equatable {
        case commit
        case abort
        /// Too few of the nodes that decide the transaction have a view. The cluster may have committed it.
        case unknown
    }

    /// The prepared records, by the node whose view has them.
    private(set) var entries: [(holder: NodeID, records: [NamedRecord])] = []
    private var deciders: [NodeID] = []
    private var highest: Proposal?
    private var learned: TransactionOutcome?

    mutating func add(_ record: TransactionRecord, from node: NodeID) {
        switch record {
        case .entry(let parties, _, let records):
            self.deciders = parties.deciders
            self.entries.append((node, records))
        case .decision(let parties, _, let accepted, let outcome):
            self.deciders = parties.deciders
            if let accepted, accepted.ballot >= self.highest?.ballot ?? .zero { self.highest = accepted }
            // A commit takes precedence, because a late recovery reports `abort` once the commit's records are removed.
            if let outcome, self.learned != .commit { self.learned = outcome }
        }
    }

    /// Decides the outcome as transaction recovery would if exactly the nodes in `surveyed` had answered it.
    func resolution(surveyed: Set<NodeID>) -> Resolution {
        if let learned = self.learned { return learned == .commit ? .commit : .abort }
        guard self.deciders.count(where: { surveyed.contains($0) }) * 2 > self.deciders.count else { return .unknown }
        return self.highest?.outcome == .commit ? .commit : .abort
    }
}
