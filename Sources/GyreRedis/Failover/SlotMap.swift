import GyreBase
import NIOCore

/// A node to which Redis Cluster clients are sent.
struct SlotHolder: Equatable {
    let node: NodeID
    let address: RedisAddress
    /// The cluster time in milliseconds since which the node has held slots without interruption.
    let since: UInt64
}

extension [Offer] {
    /// The nodes that hold slots, ordered by `since`.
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
/// Nodes that know the same holders and members compute the same map, and a node that stops or returns moves only its
/// own slots.
struct SlotMap: Equatable {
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

    /// Creates a map without holders.
    init() { self.blocks = [] }

    /// Gives each of the sorted `members` one range, its *home*. The holders share the homes of the other members.
    init(_ holders: [SlotHolder], homesOf members: [NodeID]) {
        precondition(!holders.isEmpty, "a map needs a holder")
        let holders = holders.sorted { $0.node.rawValue < $1.node.rawValue }
        self.blocks = members.indices.flatMap { index -> [SlotHolder] in
            let count = Self.home(at: index, of: members.count).count
            if let holder = holders.first(where: { $0.node == members[index] }) {
                return Array(repeating: holder, count: count)
            }
            return (0..<count).map { holders[(index + $0 * holders.count / count) % holders.count] }
        }
    }

    /// The blocks that belong to a member while it holds slots.
    static func home(at index: Int, of memberCount: Int) -> Range<Int> {
        (index * Self.blockCount / memberCount)..<((index + 1) * Self.blockCount / memberCount)
    }

    static func block(of key: ByteBuffer) -> Int { ClusterShard.slot(of: key) / Self.slotsPerBlock }

    /// Equal for maps that assign all blocks to the same nodes.
    var digest: UInt64 { self.blocks.reduce(0) { StableHash.xxh3($1.node.rawValue, seed: $0) } }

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

    func holder(ofBlock block: Int) -> SlotHolder? { self.blocks.isEmpty ? nil : self.blocks[block] }

    func slots(of node: NodeID) -> [ClosedRange<Int>] { self.runs.filter { $0.holder.node == node }.map(\.slots) }
}
