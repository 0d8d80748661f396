import GyreBase

/// A node to which Redis Cluster clients are sent.
struct SlotHolder: Equatable {
    let node: NodeID
    let address: RedisAddress
    /// The cluster time in milliseconds since which the node has held slots without interruption.
    let since: UInt64
}

extension [Offer] {
    /// The nodes that hold slots, ordered by `since`. The first one is the listing node (see `ClusterMode`).
    var slotHolders: [SlotHolder] {
        let holders = self.compactMap { offer -> SlotHolder? in
            guard case .holdsSlots(let since) = offer.clusterRole else { return nil }
            return SlotHolder(node: offer.node, address: offer.address, since: since)
        }
        return holders.sorted { ($0.since, $0.node.rawValue) < ($1.since, $1.node.rawValue) }
    }
}

/// Assigns the hash slots of Redis Cluster to nodes (docs/internals/messaging.md#cluster-mode).
///
/// Blocks of slots are assigned by rendezvous hashing, so nodes that know the same holders compute the same map, and a
/// node that comes or goes moves only its own slots.
struct SlotMap {
    /// Consecutive slots of one node.
    struct Run {
        var slots: ClosedRange<Int>
        let holder: SlotHolder
    }

    /// Slots are assigned in this many blocks. More would balance the nodes better, but make `CLUSTER SLOTS` longer.
    static let blockCount = 512
    static let slotsPerBlock = ClusterShard.slotCount / SlotMap.blockCount

    /// The holder of each block. Empty if there are no holders.
    private let blocks: [SlotHolder]

    /// The first of `holders` is the listing node, which gets the first block.
    init(_ holders: [SlotHolder]) {
        let blocks = 0..<(holders.isEmpty ? 0 : Self.blockCount)
        self.blocks = blocks.map { $0 == 0 ? holders[0] : Self.holder(ofBlock: $0, among: holders) }
    }

    /// The runs of consecutive slots, in slot order.
    var runs: [Run] {
        var runs: [Run] = []
        for (block, holder) in self.blocks.enumerated() {
            let first = block * Self.slotsPerBlock
            let last = first + Self.slotsPerBlock - 1
            if let previous = runs.last, previous.holder == holder {
                runs[runs.count - 1].slots = previous.slots.lowerBound...last
            } else {
                runs.append(Run(slots: first...last, holder: holder))
            }
        }
        return runs
    }

    func node(ofBlock block: Int) -> NodeID? { self.blocks.isEmpty ? nil : self.blocks[block].node }

    func slots(of node: NodeID) -> [ClosedRange<Int>] { self.runs.filter { $0.holder.node == node }.map(\.slots) }

    private static func holder(ofBlock block: Int, among holders: [SlotHolder]) -> SlotHolder {
        func weight(_ holder: SlotHolder) -> UInt64 { StableHash.xxh3(UInt64(block), seed: holder.node.rawValue) }
        return holders.dropFirst().reduce(holders[0]) { weight($1) > weight($0) ? $1 : $0 }
    }
}
