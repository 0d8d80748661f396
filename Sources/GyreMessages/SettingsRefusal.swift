package import GyreBase
package import GyreMembership

/// Why one node refuses the handshake of another: they belong to different clusters, divide the ring differently, or one of them cannot
/// read what the other has on its disk. Both logs show the
/// words, and whoever is refused knows by their beginning that there is a cluster which it is not part of. Pure value.
package struct SettingsRefusal: Hashable, Sendable {
    private static let beginning = "settings differ: "

    /// What a node says for N in a handshake once its ring has it: then the settings of two nodes need not be equal.
    package static let replicasOfRing: UInt8 = 0

    /// The words on the wire.
    package let reason: String

    /// What differs between the one who refuses, at `address`, and the one who is refused; nil when nothing does.
    package init?(
        address: PeerAddress, mine: (cluster: String, partitions: UInt32, replicas: UInt8),
        yours: (cluster: String, partitions: UInt32, replicas: UInt8)
    ) {
        let me = "the node at \(address)"
        let difference: String
        if mine.cluster != yours.cluster {
            difference =
                "\(me) belongs to cluster '\(mine.cluster)', but the node that contacted it belongs to "
                + "'\(yours.cluster)'; check --cluster on both"
        } else if mine.partitions != yours.partitions {
            difference =
                "\(me) has \(mine.partitions) partitions, but the node that contacted it has \(yours.partitions)"
        } else if mine.replicas != yours.replicas, ![mine.replicas, yours.replicas].contains(Self.replicasOfRing) {
            difference =
                "\(me) uses --replicas \(mine.replicas), but the node that contacted it uses "
                + "--replicas \(yours.replicas)"
        } else {
            return nil
        }
        self.reason = Self.beginning + difference
    }

    /// The node at `address` belongs to another region.
    package init(address: PeerAddress, region: String, yours: String) {
        self.reason =
            Self.beginning
            + "the node at \(address) is in region \(region), but the node that contacted it is in region \(yours); "
            + "a seed must be in the same region"
    }

    /// The one who refuses has forms of records that a program must read `needed` for.
    package init(needed: FormatVersion, yours: FormatVersion) {
        self.reason =
            Self.beginning
            + "this cluster uses format \(needed), but the connecting node supports only format \(yours); "
            + "upgrade that node"
    }

    /// Whether a node that gave this reason refuses for its settings.
    package static func isOne(_ reason: String) -> Bool { reason.hasPrefix(Self.beginning) }
}
