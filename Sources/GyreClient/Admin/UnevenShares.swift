import GyreBase
import GyreMembership
import GyreMessages

/// Finds nodes that own far more of the ring than their weights ask for. Distinct owners and distinct zones take
/// priority over weights, so a single node with its own zone can receive every key.
package struct UnevenShares: Sendable {
    /// One owner.
    struct Owner {
        let name: String
        let zone: String
        let weight: Int
        /// The number of partition replicas that the node owns.
        let owned: Int
    }

    /// A node is reported above this multiple of its share, plus `tolerance` partitions for the rounding in a cluster
    /// with few partitions per node.
    private static let factor = 1.5
    private static let tolerance = 2.0

    /// One sentence about the node with the largest excess; nil if the shares are even enough.
    package let text: String?

    /// Judges the current ring.
    package init(_ status: ClusterStatus) {
        let owners = (status.reports.first?.members ?? []).filter { $0.ownedSlots > 0 }
        self.init(
            owners.map {
                Owner(
                    name: $0.record.name, zone: $0.record.zone, weight: $0.record.weight,
                    owned: Int(clamping: $0.ownedSlots))
            }, verb: "stores")
    }

    init(_ owners: [Owner], verb: String) {
        let total = owners.reduce(0) { $0 + Double($1.owned) }
        let weights = owners.reduce(0) { $0 + Double($1.weight) }
        func due(_ owner: Owner) -> Double { total * Double(owner.weight) / weights }
        let overloaded = owners.filter { Double($0.owned) > Self.factor * due($0) + Self.tolerance }
        guard
            let worst = overloaded.max(by: {
                (Double($0.owned) / due($0), $1.name) < (Double($1.owned) / due($1), $0.name)
            })
        else {
            self.text = nil
            return
        }
        func percent(_ replicas: Double) -> Int { Int((replicas * 100 / total).rounded()) }
        let zoneWeight = owners.filter { $0.zone == worst.zone }.reduce(0) { $0 + $1.weight }
        let zone = worst.zone.isEmpty ? "the nodes without a zone have" : "its zone '\(worst.zone)' has"
        let cause =
            Double(zoneWeight * Set(owners.map(\.zone)).count) < weights
            ? "\(zone) too few nodes. Give every node a --zone, and make the zones equally large"
            : "another node has a higher --weight than one replica of every key can satisfy. Make the weights more similar"
        self.text =
            "\(worst.name) \(verb) \(percent(Double(worst.owned)))% of all replicas instead of "
            + "\(percent(due(worst)))%, because \(cause)"
    }
}
