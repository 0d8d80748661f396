import GyreBase
import GyreCausality
import GyreMessages
import GyreRing

/// The *floor*: one ballot that stands in for all promises that a node has forgotten. It counts as an open promise for
/// every key of a partition until the node has fetched the records proposed under them from all other owners
/// (docs/internals/strict-keys.md).
struct OpenFloor {
    /// The pause after a comparison has failed midway, as it does repeatedly on a full disk.
    static let failurePause = TimeSpan.seconds(2)

    /// An upper bound on the forgotten promises.
    let ballot: WriteBallot
    /// The comparisons in progress, and the ring generation for which they were planned.
    fileprivate var plan: (purpose: ExchangePurpose, generation: UInt64)?
    /// For each open partition, the owners that remain to be compared. All partitions are open before the first plan.
    fileprivate var waiting: [Int: [NodeID]] = [:]

    init(ballot: WriteBallot) { self.ballot = ballot }

    fileprivate func isOpen(in partition: Int) -> Bool { self.plan == nil || self.waiting[partition] != nil }
}

extension Node {
    /// Returns the `OpenFloor` ballot if it still applies to the partition of `token`, and otherwise zero.
    func openFloor(at token: Token) -> WriteBallot {
        guard let floor = self.ballots.openFloor, floor.isOpen(in: self.ring.partition(of: token).index) else {
            return .zero
        }
        return floor.ballot
    }

    /// Plans the comparisons that close the floor. They start again after a ring change, which moves records between
    /// owners.
    mutating func planFloorComparisons() {
        guard var floor = self.ballots.openFloor, floor.plan?.generation != self.ringChange.generation else { return }
        self.repairs.abandonPlans { $0.closesFloor }
        guard !self.hasOtherRing else { return }
        var waiting: [Int: [NodeID]] = [:]
        for partition in 0..<self.options.partitionCount where floor.isOpen(in: partition) {
            let owners = self.ring.owners(of: PartitionID(index: partition))
            if owners.count > 1, owners.contains(self.me) { waiting[partition] = owners.filter { $0 != self.me } }
        }
        let purpose = ExchangePurpose.openFloor(plan: self.transactions.nextTag())
        floor.plan = (purpose, self.ringChange.generation)
        floor.waiting = waiting
        self.ballots.openFloor = waiting.isEmpty ? nil : floor
        guard !waiting.isEmpty, self.options.trees.isOn, self.options.exchange.comparesMissedWrites else { return }
        let pairs = ComparisonPlan.pairs(waiting, ownersMost: waiting.values.map(\.count).max() ?? 0)
        self.repairs.add(
            ComparisonPlan(purpose: purpose, coordinator: self.me, pairs: pairs, retryUntil: .distantFuture))
    }

    /// Records that this node has merged all of one owner's strict keys in a partition.
    mutating func noteComparedForFloor(_ exchange: ExchangeOperation) {
        guard let plan = self.ballots.openFloor?.plan, plan == (exchange.purpose, self.ringChange.generation),
            var floor = self.ballots.openFloor.take()
        else { return }
        let others = floor.waiting[exchange.partition, default: []].filter { $0 != exchange.peer }
        floor.waiting[exchange.partition] = others.isEmpty ? nil : others
        self.ballots.openFloor = floor.waiting.isEmpty ? nil : floor
    }
}
