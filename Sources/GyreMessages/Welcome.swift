public import GyreBase

/// What a node tells the peer or client whose handshake it accepts.
public struct Welcome: Hashable, Sendable {
    /// The protocol version that both sides use.
    public var protocolVersion: UInt16
    /// The name of the accepting node's cluster.
    public var cluster: String
    /// The accepting node.
    public var node: NodeID
    /// The accepting node's region. It is sent only to peers.
    public var region: String?
    /// The accepting node's cluster ID; nil if it has none yet.
    public var clusterID: ClusterID?
    /// The name of an unreachable owner that had the same address as the connecting peer. If the peer's disk was wiped,
    /// this tells it that it was a member of this cluster.
    public var missingOwner: String?

    public init(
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

extension Hello {
    /// Whether messages to the sender must be translated for the previous release.
    public var isOfPreviousRelease: Bool { self.protocolVersion < FormatVersion.current.rawValue }

    /// The reason for refusing a node or client that is older than the previous release; nil for any other.
    public var versionObjection: String? {
        guard self.protocolVersion < FormatVersion.previous.rawValue else { return nil }
        return "Gyre \(FormatVersion.currentRelease) does not accept nodes or clients before "
            + "\(FormatVersion.previousRelease); upgrade the program that connects"
    }
}

extension Welcome {
    /// Whether messages on the connection must be translated for the previous release.
    public var isOfPreviousRelease: Bool { self.protocolVersion < FormatVersion.current.rawValue }

    /// Why this program cannot talk to the accepting node, as a predicate with a remedy; nil if it can.
    public var versionObjection: String? {
        let format = FormatVersion(rawValue: self.protocolVersion)
        if format > .current { return "uses protocol version \(format), which this version does not support" }
        guard format < .previous else { return nil }
        return "runs a version before \(FormatVersion.previousRelease), which Gyre \(FormatVersion.currentRelease) "
            + "cannot talk to; upgrade its cluster"
    }
}

extension HelloReply {
    /// Creates the reply for `welcome`. It uses the shortest case that can carry the fields that are set.
    public init(_ welcome: Welcome) {
        if welcome.clusterID != nil || welcome.missingOwner != nil {
            self = .welcomeWithID(welcome)
        } else if let region = welcome.region {
            self = .welcomeInRegion(
                protocolVersion: welcome.protocolVersion, cluster: welcome.cluster, node: welcome.node, region: region)
        } else {
            self = .welcome(protocolVersion: welcome.protocolVersion, cluster: welcome.cluster, node: welcome.node)
        }
    }

    /// The content of any kind of welcome; nil for a refusal.
    public var accepted: Welcome? {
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
