package import GyreBase

/// What a node tells the peer or client whose handshake it accepts.
package struct Welcome: Hashable, Sendable {
    /// The protocol version that both sides use.
    package var protocolVersion: UInt16
    /// The name of the accepting node's cluster.
    package var cluster: String
    /// The accepting node.
    package var node: NodeID
    /// The accepting node's region. It is sent only to peers.
    package var region: String?
    /// The accepting node's cluster ID; nil if it has none yet, or if either side is older than
    /// `FormatVersion.clusterIdentity`.
    package var clusterID: ClusterID?
    /// The name of an unreachable owner that had the same address as the connecting peer. If the peer's disk was wiped,
    /// this tells it that it was a member of this cluster.
    package var missingOwner: String?

    package init(
        protocolVersion: UInt16, cluster: String, node: NodeID, region: String? = nil, clusterID: ClusterID? = nil,
        missingOwner: String? = nil
    ) {
        self.protocolVersion = protocolVersion
        self.cluster = cluster
        self.node = node
        self.region = region
        self.clusterID = clusterID
        self.missingOwner = missingOwner
    }
}

extension HelloReply {
    /// Creates the reply for `welcome`. It uses the oldest case that can carry the fields that are set, and omits
    /// fields that the negotiated protocol version does not support.
    package init(_ welcome: Welcome) {
        let format = FormatVersion(rawValue: welcome.protocolVersion)
        if format >= .clusterIdentity, welcome.clusterID != nil || welcome.missingOwner != nil {
            self = .welcomeWithID(welcome)
        } else if format >= .regions, let region = welcome.region {
            self = .welcomeInRegion(
                protocolVersion: welcome.protocolVersion, cluster: welcome.cluster, node: welcome.node, region: region)
        } else {
            self = .welcome(protocolVersion: welcome.protocolVersion, cluster: welcome.cluster, node: welcome.node)
        }
    }

    /// The content of any kind of welcome; nil for a refusal.
    package var accepted: Welcome? {
        switch self {
        case .welcome(let version, let cluster, let node):
            Welcome(protocolVersion: version, cluster: cluster, node: node)
        case .welcomeInRegion(let version, let cluster, let node, let region):
            Welcome(protocolVersion: version, cluster: cluster, node: node, region: region)
        case .welcomeWithID(let welcome): welcome
        case .refused: nil
        }
    }
}
