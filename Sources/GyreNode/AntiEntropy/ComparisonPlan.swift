import GyreBase
import GyreMessages

/// Why this node compares partitions with other owners.
enum ExchangePurpose: Hashable {
    /// In turn, all the time; nobody asks for it.
    case round
    /// An operator wants it.
    case repair(RepairRequest)
    /// The peer has missed writes that no hint covers.
    case missedWrites
    /// Buckets are switching to strict keys; by the number of the plan.
    case strictSwitch(number: UInt64)
    /// This node has forgotten its promises, and fetches the records that were proposed under them.
    case openFloor(plan: UInt64)
    /// The disk of this node was lost and is filled again.
    case rebuild
    /// A change of the ring gives this node partitions; by the number of the plan, as a later plan needs comparisons of its own.
    case ringChange(plan: UInt64)
    /// This node owns the partition no longer and only sends what it has, to the owners of that generation.
    case handover(generation: UInt64)
    /// The peer is of that other region. What differs is left to the link.
    case region(UInt64, isDue: Bool)

    /// That region, if so.
    var region: UInt64? { if case .region(let region, _) = self { region } else { nil } }

    /// Whether a node that is behind or a guarantee depends on it, so that it is tried until it succeeds.
    var isVital: Bool {
        switch self {
        case .rebuild, .ringChange, .strictSwitch, .openFloor: true
        case .round, .repair, .missedWrites, .handover, .region: false
        }
    }

    /// Whether it fetches what a change of the ring gives this node.
    var isRingChange: Bool { if case .ringChange = self { true } else { false } }

    /// Whether it fails unless the peer has stored all that was sent.
    var needsFullDelivery: Bool {
        switch self {
        case .repair, .missedWrites, .strictSwitch: true
        case .round, .rebuild, .ringChange, .handover, .region, .openFloor: false
        }
    }

    /// Whether it is for an open floor.
    var closesFloor: Bool { if case .openFloor = self { true } else { false } }

    /// Whether it only sends.
    var isHandover: Bool { if case .handover = self { true } else { false } }

    /// What an operator has asked for, if that is why.
    var repair: RepairRequest? { if case .repair(let request) = self { request } else { nil } }
}

/// Comparisons that this node leads, one after another: its part of a repair, or all of its own rebuild or of a change of the ring.
struct ComparisonPlan {
    /// How often a repair repeats a comparison that has left records out, which gives locks and heals five seconds.
    static let repeatsMax = 25
    static let retryPause = TimeSpan.milliseconds(200)

    let purpose: ExchangePurpose
    /// Who wants to hear how far it is.
    let coordinator: NodeID
    /// Comparisons not begun yet, last first.
    var pairs: [(partition: Int, peer: NodeID)]
    /// How often comparisons were repeated because they left records out, by partition and peer.
    var repeats: [Int: [NodeID: Int]] = [:]
    /// Comparisons under way.
    var active = 0
    var counts = RepairCounts()
    /// Whether what the node's rebuild brings back counts as this repair's too.
    var countsRebuild = false
    /// Trees that are still being built are waited for until then.
    let retryUntil: Instant
    /// Nodes that cannot be reached are waited for until then.
    var absenceUntil = Instant.start
    /// Nothing is begun before this, after a tree was found unbuilt.
    var retryAt = Instant.start
    /// When the coordinator is told next.
    var reportAt = Instant.start

    /// Whether nothing is left to do.
    var isOver: Bool { self.pairs.isEmpty && self.active == 0 }

    /// Orders the comparisons of each partition with its `waiting` owners, last first.
    ///
    /// Every partition is compared with one owner before any is compared with a second, which then usually has nothing
    /// new. At the same time, both would send everything. The first comparisons are spread over all owners.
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

/// A repair as the node knows it that it was started on.
struct RepairRun {
    /// The most repairs remembered.
    static let runsMax = 16
    /// A node that says nothing for so long is asked again: it may have been restarted, or its last words were lost.
    static let reminderInterval = TimeSpan.seconds(2)
    /// A node that cannot be reached is waited for as long as it takes to notice that one is back: people start a repair right
    /// after they have started the node that needs it.
    static let absence = TimeSpan.seconds(3)

    let request: RepairRequest
    /// One node's part as it was last heard of.
    struct Part {
        let node: NodeID
        var counts = RepairCounts()
        var isOver = false
        /// When the node last said something about it, or was asked to begin.
        var heardAt: Instant
    }

    /// All parts.
    var parts: [Part]
    /// When it was started.
    let began: Instant

    /// When the last part ended or was given up. It is meaningful only once the repair is over.
    var ended: Instant {
        self.parts.map { $0.isOver ? $0.heardAt : $0.heardAt.advanced(by: Self.absence) }.max() ?? self.began
    }

    /// All parts together.
    var counts: RepairCounts {
        self.parts.reduce(into: RepairCounts()) { $0.add($1.counts) }
    }
}
