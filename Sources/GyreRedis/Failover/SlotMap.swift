import GyreBase

/// A node to which Redis Cluster clients are sent. Pure value.
struct SlotHolder: Equatable {
    let node: NodeID
    let address: RedisAddress
    /// The cluster time in milliseconds since which the node has held slots without interruption.
    let since: UInt64
}

extension [Offer] {
    /// The nodes that hold slots, ordered by `since`. The first one is the listing node.
    var slotHolders: [SlotHolder] {
        let holders = self.compactMap { offer -> SlotHolder? in
            guard case .holdsSlots(let since) = offer.clusterRole else { return nil }
            return SlotHolder(node: offer.node, address: offer.address, since: since)
        }
        return holders.sorted { ($0.since, $0.node.rawValue) < ($1.since, $1.node.rawValue) }
    }
}

/// Assigns the hash slots of Redis Cluster to nodes (docs/internals/cluster-mode.md). Pure value.
///
/// Blocks of slots are assigned by rendezvous hashing, so nodes that know the same holders compute the same map, and a
/// node that comes or goes moves only its own slots.
struct SlotMap {
    /// Consecutive slots of one node.
    struct Run {
        var slots: ClosedRange<Int>
        let holder: SlotHolder
    }

    /// Smaller blocks would balance the nodes better, but make `CLUSTER SLOTS` longer.
    private static let slotsPerBlock = 32

    /// In the order of the slots. They cover all slots, unless there are no holders.
    private(set) var runs: [Run] = []

    /// The first of `holders` is the listing node.
    init(_ holders: [SlotHolder]) {
        guard let listingNode = holders.first else { return }
        for first in stride(from: 0, to: ClusterShard.slotCount, by: Self.slotsPerBlock) {
            // A client that scans slot by slot must visit a new listing node, even if it has visited that node before.
            let holder = first == 0 ? listingNode : Self.holder(ofBlockAt: first, among: holders)
            let last = first + Self.slotsPerBlock - 1
            if let previous = self.runs.last, previous.holder == holder {
                self.runs[self.runs.count - 1].slots = previous.slots.lowerBound...last
            } else {
                self.runs.append(Run(slots: first...last, holder: holder))
            }
        }
    }

    func slots(of node: NodeID) -> [ClosedRange<Int>] { self.runs.filter { $0.holder.node == node }.map(\.slots) }

    private static func holder(ofBlockAt slot: Int, among holders: [SlotHolder]) -> SlotHolder {
        func weight(_ holder: SlotHolder) -> UInt64 { StableHash.xxh3(UInt64(slot), seed: holder.node.rawValue) }
        return holders.dropFirst().reduce(holders[0]) { weight($1) > weight($0) ? $1 : $0 }
    }
}
