import GyreBase
import GyreMessages

/// Why this node compares partitions with other owners.
enum ExchangePurpose: Hashable {
    /// The periodic background comparison.
    case round
    /// A repair that an operator has requested.
    case repair(RepairRequest)
    /// The peer has missed writes that no hint covers.
    case missedWrites
    /// Buckets are switching to strict mode. `number` identifies the `ComparisonPlan`.
    case strictSwitch(number: UInt64)
    /// This node has forgotten its promises for strict keys, and fetches the records proposed under them (`OpenFloor`).
    case openFloor(plan: UInt64)
    /// This node has lost its disk and is rebuilding it.
    case rebuild
    /// This node has lost records of the partition, and fetches the leaves that contained them (`Gaps`).
    case gap
    /// A ring change assigns partitions to this node. The plan number is included because each new plan needs its own
    /// comparisons.
    case ringChange(plan: UInt64)
    /// This node no longer owns the partition. It sends its records to the owners in ring `generation`, and fetches
    /// none.
    case handover(generation: UInt64)
    /// The peer belongs to the given remote region. The region link transfers the differences.
    case region(UInt64, isDue: Bool)

    /// The peer's region; nil unless this is a comparison between regions.
    var region: UInt64? { if case .region(let region, _) = self { region } else { nil } }

    /// Whether the comparison is retried until it succeeds, because an incomplete replica or a guarantee depends on it.
    var isVital: Bool {
        switch self {
        case .rebuild, .ringChange, .strictSwitch, .openFloor: true
        case .round, .repair, .missedWrites, .handover, .region, .gap: false
        }
    }

    var isRingChange: Bool { if case .ringChange = self { true } else { false } }

    /// Whether the comparison fails unless the peer has stored every record that was sent.
    var needsFullDelivery: Bool {
        switch self {
        case .repair, .missedWrites, .strictSwitch: true
        case .round, .rebuild, .ringChange, .handover, .region, .openFloor, .gap: false
        }
    }

    /// Whether the comparison fetches the records that were proposed under forgotten promises (`OpenFloor`).
    var closesFloor: Bool { if case .openFloor = self { true } else { false } }

    /// Whether this node only sends records and fetches none.
    var isHandover: Bool { if case .handover = self { true } else { false } }

    /// The operator's request; nil unless this is a repair.
    var repair: RepairRequest? { if case .repair(let request) = self { request } else { nil } }
}

/// A queue of comparisons that this node leads, for example for its part of a repair, its rebuild or a ring change.
struct ComparisonPlan {
    /// The maximum number of times that a repair repeats a comparison that skipped records. This allows five seconds
    /// for locks to be released and corrupt records to be healed.
    static let repeatsMax = 25
    static let retryPause = TimeSpan.milliseconds(200)

    let purpose: ExchangePurpose
    /// The node that receives progress reports.
    let coordinator: NodeID
    /// The comparisons that have not begun. The next one is at the end of the array.
    var pairs: [(partition: Int, peer: NodeID)]
    /// How often each comparison was repeated because it skipped records, by partition and peer.
    var repeats: [Int: [NodeID: Int]] = [:]
    /// The number of comparisons in flight.
    var active = 0
    var counts = RepairCounts()
    /// Whether `counts` also includes the keys that the rebuild of this node's lost disk restores.
    var countsRebuild = false
    /// The deadline for retrying postponed comparisons, for example while a Merkle tree is being built.
    let retryUntil: Instant
    /// The deadline for waiting for unreachable peers.
    var absenceUntil = Instant.start
    /// The earliest time for the next comparison after one was postponed.
    var retryAt = Instant.start
    /// When the next progress report is due.
    var reportAt = Instant.start

    var isOver: Bool { self.pairs.isEmpty && self.active == 0 }

    /// Orders the comparisons of each partition with its `waiting` owners. The first to run is at the end of the
    /// result.
    ///
    /// Every partition is compared with one owner before any is compared with a second, which then usually has nothing
    /// new. If both comparisons ran concurrently, both owners would send everything. The first comparisons are spread
    /// over all owners.
    static func pairs(_ waiting: [Int: [NodeID]], ownersMost: Int) -> [(partition: Int, peer: NodeID)] {
        let partitions = waiting.sorted { $0.key < $1.key }
        var pairs: [(partition: Int, peer: NodeID)] = []
        for round in (0..<max(1, ownersMost)).reversed() {
            for (partition, owners) in partitions where round < owners.count {
                pairs.append((partition, owners[(partition + round) % owners.count]))
            }
        }
        return pairs
    }

    /// Plans a comparison again because a replica could not read or store a record, or counts it as failed.
    mutating func repeatOrFail(_ partition: Int, with peer: NodeID, at now: Instant) {
        let count = self.repeats[partition]?[peer] ?? 0
        guard count < Self.repeatsMax else {
            self.counts.failed += 1
            return
        }
        self.repeats[partition, default: [:]][peer] = count + 1
        self.pairs.insert((partition, peer), at: 0)
        self.retryAt = now.advanced(by: Self.retryPause)
    }
}

/// The state of a repair on its coordinator, the node on which it was started.
struct RepairRun {
    /// The maximum number of repairs that a node remembers.
    static let runsMax = 16
    /// The start request is resent to a node that has been silent for this long. The node may have restarted, or its
    /// final report may have been lost.
    static let reminderInterval = TimeSpan.seconds(2)
    /// How long a repair waits for an unreachable node. This is long enough to detect that a node is back, because
    /// operators often start a repair right after starting the node that needs it.
    static let absence = TimeSpan.seconds(3)

    let request: RepairRequest
    /// The last known progress of one node.
    struct Part {
        let node: NodeID
        var counts = RepairCounts()
        var isOver = false
        /// When the node last reported progress or was asked to begin.
        var heardAt: Instant
    }

    var parts: [Part]
    let began: Instant

    /// When the last node finished its part or timed out. It is meaningful only once the repair is over.
    var ended: Instant {
        self.parts.map { $0.isOver ? $0.heardAt : $0.heardAt.advanced(by: Self.absence) }.max() ?? self.began
    }

    /// The sum of the counts of all parts.
    var counts: RepairCounts {
        self.parts.reduce(into: RepairCounts()) { $0.add($1.counts) }
    }
}
