import GyreBase
public import GyreMembership

/// Why a node refuses the handshake of another: they belong to different clusters, partition the ring differently, or
/// one cannot read the other's disk format.
///
/// Both nodes log the reason.
public struct SettingsRefusal: Hashable, Sendable {
    private static let beginning = "settings differ: "

    /// The placeholder for N that a node sends in a handshake once its ring records N. The `--replicas` settings of the
    /// two nodes are then not compared.
    public static let replicasOfRing: UInt8 = 0

    /// The text that is sent on the wire.
    public let reason: String

    /// Describes how the settings of the refusing node, at `address`, differ from those of its peer. Returns nil if
    /// they agree.
    public init?(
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

    /// Creates a refusal for a peer in the region `yours`, because the node at `address` is in a different `region`.
    public init(address: PeerAddress, region: String, yours: String) {
        self.reason =
            Self.beginning
            + "the node at \(address) is in region \(region), but the node that contacted it is in region \(yours); "
            + "a seed must be in the same region"
    }

    /// Creates a refusal for any other difference.
    public init(difference: String) { self.reason = Self.beginning + difference }
}
