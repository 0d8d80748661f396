public import GyreBase

/// A difference in cluster IDs that prevents a node from sending messages to a peer that it has dialed.
public enum ClusterMismatch: Hashable, Sendable, CustomStringConvertible {
    /// The two nodes belong to different clusters.
    case different(own: ClusterID, peer: ClusterID)
    /// The peer has no cluster ID. This is briefly normal while it joins.
    case peerHasNone(own: ClusterID)
    /// This node has no cluster ID, and may not adopt the peer's.
    case notAdopted(peer: ClusterID)

    /// An explanation for the log and for `gyre status`.
    public var description: String {
        switch self {
        case .different(let own, let peer):
            "the peer belongs to another cluster: its cluster ID is \(peer) instead of \(own)"
        case .peerHasNone(let own):
            "the peer has no cluster ID yet; to join cluster \(own), it needs a member of that cluster as a seed"
        case .notAdopted(let peer):
            "the peer has cluster ID \(peer), but this node has none; an existing node accepts an ID only from an "
                + "owner in its ring, and a new node only from a seed"
        }
    }
}
