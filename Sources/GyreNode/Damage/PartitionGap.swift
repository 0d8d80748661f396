import GyreBase
import GyreMerkle
import GyreStorage

/// The leaves of one partition from which records may be missing.
struct PartitionGap {
    var open = LeafSet()
    /// The sums that open leaves had before the loss, where they are known.
    var sums: [Int: UInt64] = [:]
    /// The leaves for which the Merkle tree still includes any lost records. If a scan finds such a leaf correct, it has
    /// lost nothing.
    var unverified = LeafSet()
    /// The records that a salvage has removed from each leaf.
    var suspects: [Int: [SuspectRecord]] = [:]
    /// The suspects that wait to be written back, and the number of those that the disk has not stored yet.
    var restorable: [SuspectRecord] = []
    var restoresInFlight = 0
    /// The leaves that close once their suspects are stored.
    var settled = LeafSet()
    /// The leaves that every owner lacked in the last round.
    var lost = LeafSet()
    var round: GapRound?
    /// The number of rounds that have ended with leaves still open.
    var failures = 0
    var retryAt = Instant.start
    /// Whether an operator has accepted the loss of what the reachable owners do not have.
    var acceptsLoss = false

    var isRestoring: Bool { !self.restorable.isEmpty || self.restoresInFlight > 0 }

    mutating func close(_ leaf: Int) {
        self.open.remove(leaf)
        self.sums[leaf] = nil
        self.suspects[leaf] = nil
    }

    /// Queues the suspects of a leaf to be written back.
    mutating func restoreSuspects(of leaf: Int) { self.restorable += self.suspects.removeValue(forKey: leaf) ?? [] }
}

/// One attempt to fetch the open leaves of a partition from the other owners, one owner after another.
struct GapRound {
    /// The step with the current owner. It is asked for its own gaps twice, because the fetch may reveal some.
    enum Step: Equatable {
        case askingBefore(tag: UInt64)
        case fetching
        case askingAfter(tag: UInt64)
    }

    let leaves: LeafSet
    let generation: UInt64
    /// Whether the loss had been accepted when the round began.
    let acceptsLoss: Bool
    /// The owners that remain. The current one is last.
    var peers: [NodeID]
    var step = Step.fetching
    var deadline = Instant.distantFuture
    /// The leaves that the current owner has vouched for so far.
    var current = LeafSet()
    /// The leaves that every owner has vouched for.
    var vouchedByAll: LeafSet
    /// The leaves that every owner has reported as incomplete.
    var lackedByAll: LeafSet
    /// The leaves that the current owner has reported as incomplete.
    var lacked = LeafSet()
    /// The leaves that at least one owner has vouched for.
    var vouchedByAny = LeafSet()
    /// Whether a reachable owner could not be fetched from.
    var hasFailed = false

    /// Ends the work with the current owner.
    mutating func finishPeer(vouching leaves: LeafSet) {
        self.vouchedByAll.formIntersection(leaves)
        self.vouchedByAny.formUnion(leaves)
        self.lackedByAll.formIntersection(self.lacked)
        self.lacked = LeafSet()
        self.peers.removeLast()
        self.deadline = .distantFuture
    }
}
