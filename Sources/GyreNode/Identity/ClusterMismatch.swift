package import GyreBase

/// Why a node sends nothing to a peer that it has dialled.
package enum ClusterMismatch: Hashable, Sendable, CustomStringConvertible {
    /// The two belong to different clusters.
    case different(own: ClusterID, peer: ClusterID)
    /// The peer has no ID. This is normal for a moment while it joins.
    case peerHasNone(own: ClusterID)
    /// The peer runs a program that knows no IDs.
    case peerIsOlder(own: ClusterID)
    /// This node has no ID, and may not take that of the peer.
    case notAdopted(peer: ClusterID)

    /// For the log and for `gyre status`.
    package var description: String {
        switch self {
        case .different(let own, let peer):
            "it belongs to another cluster: its cluster ID is \(peer) instead of \(own)"
        case .peerHasNone(let own):
            "it has no cluster ID; to join cluster \(own), it needs one of the members as a seed"
        case .peerIsOlder(let own):
            "it runs a version without cluster IDs, so it cannot be part of cluster \(own)"
        case .notAdopted(let peer):
            "it has cluster ID \(peer), and this node has none; a node takes an ID only from an owner in its ring, or from"
                + " a seed while it is new"
        }
    }
}
