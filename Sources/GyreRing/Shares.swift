/// The number of partition replicas that each node should own.
///
/// A node owns at most one replica of a partition, and so at most Q in total. If there are at least N zones, a zone
/// owns at most one replica of a partition. With fewer zones, every zone owns at least one. Within these bounds, shares
/// are proportional to weight. The computation uses only IEEE arithmetic in a fixed order, so that every machine gets
/// the same result.
struct Shares {
    /// The share of each node, in partition replicas.
    private(set) var places: [Double]
    /// The maximum number of partition replicas of each node: 1.05 times its share. It is rounded up unless that
    /// exceeds 1.06 times the share.
    ///
    /// As the cluster shrinks from 30 nodes to 10, the factor falls from 1.05 to 1.005. In a small cluster, tight caps
    /// move little data and also keep any node from being underloaded. The factor is also lower for a node with more
    /// than the mean share, because its load naturally varies less.
    let caps: [Int]

    init(weights: [Int], zones: [Int], zoneCount: Int, partitionCount: Int, replicas: Int) {
        let all = Double(partitionCount)
        var zoneWeights = [Double](repeating: 0, count: zoneCount)
        var zoneSizes = [Double](repeating: 0, count: zoneCount)
        for (node, zone) in zones.enumerated() {
            zoneWeights[zone] += Double(weights[node])
            zoneSizes[zone] += 1
        }
        let extra = Double(max(0, replicas - zoneCount))
        let zoneShares = Shares.filled(
            total: all * Double(replicas),
            weights: zoneWeights,
            least: zoneCount <= replicas ? all : 0,
            most: zoneSizes.map { min($0, 1 + extra) * all }
        )
        var places = [Double](repeating: 0, count: weights.count)
        for zone in 0..<zoneCount {
            let nodes = zones.indices.filter { zones[$0] == zone }
            let shares = Shares.filled(
                total: zoneShares[zone],
                weights: nodes.map { Double(weights[$0]) },
                least: 0,
                most: nodes.map { _ in all }
            )
            for (node, share) in zip(nodes, shares) { places[node] = share }
        }
        self.places = places
        let slack = 0.005 + 0.045 * Double(min(30, max(10, weights.count)) - 10) / 20
        let mean = all * Double(replicas) / Double(weights.count)
        self.caps = places.map { share in
            let excess = slack * min(1, mean / share)
            let bounded = min((share * (1 + excess)).rounded(.up), (share * (1.01 + excess)).rounded(.down))
            return min(partitionCount, max(Int(bounded), Int(share.rounded(.up))))
        }
    }

    /// Divides `total` in proportion to `weights`, keeping each part within its bounds. Uses bisection to find the
    /// level λ at which Σ clamp(λ × weight, least, most) reaches `total`.
    private static func filled(total: Double, weights: [Double], least: Double, most: [Double]) -> [Double] {
        func parts(_ level: Double) -> [Double] {
            weights.indices.map { max(least, min(most[$0], level * weights[$0])) }
        }
        var low = 0.0
        var high = total
        for _ in 0..<100 {
            let middle = (low + high) / 2
            if parts(middle).reduce(0, +) < total { low = middle } else { high = middle }
        }
        return parts(high)
    }
}
