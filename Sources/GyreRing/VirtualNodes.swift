internal import GyreBase

/// The virtual-node ring (Dynamo §4.2), which lists the nodes that follow a token clockwise.
///
/// A node of weight w has `perWeight × w` virtual nodes. The ring is divided into that many equal arcs, and one virtual
/// node is placed at a random point in each. This splits the ring more evenly than independent points do. An even ring
/// needs fewer corrections from the load cap, and those corrections are what moves partitions between otherwise
/// unaffected nodes.
public struct VirtualNodes {
    /// The number of virtual nodes per unit of weight, measured for rings of 3 to 100 nodes. With fewer, loads are
    /// uneven. With many more, arcs become shorter than partitions, and even spacing no longer helps. Changing this
    /// number changes the placement.
    static let perWeight = 192
    /// Limits the work for large weights. Above this total, the counts of all nodes are reduced in proportion.
    static let countMax = 1 << 18

    private struct Point {
        let token: UInt64
        let node: Int
    }

    private let points: [Point]

    /// The number of virtual nodes of a member, given the sum of the weights of all members.
    public static func count(weight: Int, totalWeight: Int) -> Int {
        var scale = 0
        while (totalWeight * Self.perWeight) >> scale > Self.countMax { scale += 1 }
        return max(16, (weight * Self.perWeight) >> scale)
    }

    init(members: [RingMember]) {
        let totalWeight = members.reduce(0) { $0 + $1.weight }
        let counts = members.map { Self.count(weight: $0.weight, totalWeight: totalWeight) }
        var points: [Point] = []
        points.reserveCapacity(counts.reduce(0, +))
        for (index, member) in members.enumerated() {
            let count = UInt64(counts[index])
            let arc = UInt64.max / count
            for number in 0..<count {
                let hash = StableHash.xxh3(number, seed: member.place.rawValue)
                points.append(Point(token: number * arc + hash.multipliedFullWidth(by: arc).high, node: index))
            }
        }
        self.points = points.sorted { ($0.token, $0.node) < ($1.token, $1.node) }
    }

    /// For each partition, the first `length` distinct nodes clockwise from its start, and their distances in units of
    /// 2^16 tokens.
    func walks(partitionCount: Int, length: Int, nodeCount: Int) -> (nodes: [Int], distances: [UInt64]) {
        var nodes: [Int] = []
        var distances: [UInt64] = []
        nodes.reserveCapacity(partitionCount * length)
        distances.reserveCapacity(partitionCount * length)
        var lastSeenBy = [Int](repeating: -1, count: nodeCount)
        let shift = UInt64(64 - partitionCount.trailingZeroBitCount)
        var first = 0
        for partition in 0..<partitionCount {
            let start = UInt64(partition) << shift
            while first < self.points.count, self.points[first].token < start { first += 1 }
            var position = first == self.points.count ? 0 : first
            var found = 0
            while found < length {
                let point = self.points[position]
                if lastSeenBy[point.node] != partition {
                    lastSeenBy[point.node] = partition
                    nodes.append(point.node)
                    distances.append((point.token &- start) >> 16)
                    found += 1
                }
                position = position + 1 == self.points.count ? 0 : position + 1
            }
        }
        return (nodes, distances)
    }
}
