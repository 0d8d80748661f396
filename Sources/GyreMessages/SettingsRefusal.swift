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
            difference = "you belong to cluster '\(yours.cluster)', \(me) to '\(mine.cluster)'"
        } else if mine.partitions != yours.partitions {
            difference = "you have \(yours.partitions) partitions, \(me) has \(mine.partitions)"
        } else if mine.replicas != yours.replicas, ![mine.replicas, yours.replicas].contains(Self.replicasOfRing) {
            difference = "you keep \(yours.replicas) replicas, \(me) keeps \(mine.replicas)"
        } else {
            return nil
        }
        self.reason = Self.beginning + difference
    }

    /// The node at `address` belongs to another region.
    package init(address: PeerAddress, region: String, yours: String) {
        self.reason =
            Self.beginning
            + "you are in region \(yours), the node at \(address) in \(region); seeds are nodes of the own region"
    }

    /// The one who refuses has forms of records that a program must read `needed` for.
    package init(needed: FormatVersion, yours: FormatVersion) {
        self.reason =
            Self.beginning + "this cluster uses format \(needed), and your program reads \(yours); start a newer one"
    }

    /// Whether a node that gave this reason refuses for its settings.
    package static func isOne(_ reason: String) -> Bool { reason.hasPrefix(Self.beginning) }
}
