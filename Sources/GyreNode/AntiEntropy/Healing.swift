import GyreBase
import GyreMessages

/// What makes replicas equal again: comparisons with other owners and what they are for, the rebuild of a lost disk, and corrupt records
/// being replaced. A value inside the node.
struct Healing: ~Copyable {
    /// Comparisons that this node leads, and questions of those that others lead.
    var exchanges: SlotTable<ExchangeOperation>
    var served: SlotTable<ServedExchange>
    /// Merges of other nodes' exchanges that the disk has not answered.
    var mergesServed = 0
    /// Bytes that exchanges may send and receive now; less than none when they had more than their share.
    var budget: Int64
    /// How long clients wait on average, of late.
    var foreground = TimeSpan.zero
    var throttle = TransferThrottle()
    /// Requests of other nodes that wait for the throttle, oldest first; at most `ExchangeOptions.servedMax`.
    var delayedPages: [DelayedPage] = []
    /// When the rounds that nobody asks for go on, and where.
    var roundAt = Instant.start
    var roundPartition = 0
    var plans: [ComparisonPlan] = []
    /// Repairs that were started on this node.
    var repairRuns: [RepairRun] = []
    /// Parts that are over, in case their coordinator did not hear of it.
    var repairsDone: [(id: UInt64, counts: RepairCounts)] = []
    /// Whether the disk of an earlier identity is to be made up for, and how far that is.
    var mustRebuild: Bool
    var rebuild: Rebuild?
    /// Corrupt records.
    var heals: SlotTable<HealOperation>
    /// The keys whose healed records are being written. A second heal could renew the author ID needlessly.
    var replacing: Set<ObjectName> = []

    init(life: UInt64, budget: Int64, mustRebuild: Bool) {
        self.exchanges = SlotTable(kind: .exchange, life: life)
        self.served = SlotTable(kind: .served, life: life)
        self.heals = SlotTable(kind: .heal, life: life)
        self.budget = budget
        self.mustRebuild = mustRebuild
    }
}
