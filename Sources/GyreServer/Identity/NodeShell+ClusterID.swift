import GyreAdmin
import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreNode
import GyreWire
import Logging

/// Sends, checks and stores the cluster ID. `Node` decides which ID to use and which peers match it.
extension NodeShell {
    /// The first frame of a connection to a peer.
    var hello: Hello {
        Hello(
            protocolVersion: WireLimits.protocolVersion, cluster: self.identity.cluster,
            role: .peer(
                node: self.identity.node, address: self.identity.address, partitionCount: self.identity.partitionCount,
                replicas: self.node.handshakeReplicas))
    }

    /// The reply to a handshake that is accepted.
    func welcome(_ hello: Hello) -> HelloReply {
        var welcome = Welcome(
            protocolVersion: min(hello.protocolVersion, WireLimits.protocolVersion), cluster: self.identity.cluster,
            node: self.identity.node)
        switch hello.role {
        case .client: welcome.clusterID = self.node.clusterID
        case .peer(let node, let address, _, _):
            welcome.clusterID = self.node.clusterID
            welcome.region = self.memberRegion
            welcome.missingOwner = self.node.missingOwner(at: address, for: node)
        // Each region has its own cluster ID, and links check the identity of the region.
        case .region: break
        }
        return HelloReply(welcome)
    }

    /// Whether a link may be opened to the node that answered at `address`. If not, the reason is logged and kept for status.
    func isOfThisCluster(_ welcome: Welcome, at address: PeerAddress) -> Bool {
        self.deliver(.welcomed(address, welcome))
        // The node has stopped if the cluster ID from this welcome could not be synced to disk.
        if self.isOver { return false }
        guard let mismatch = self.node.mismatch(with: welcome) else { return true }
        self.foreignNodes.insert(welcome.node)
        let isRepeated = self.dialFaults[address]?.reason == mismatch.description
        // If a node of another cluster answers at a member's address, the member is reported as absent.
        let isReplaced =
            self.member(welcome.node) == nil && self.members.contains { $0.address == address && $0.state != .removed }
        // Every new node briefly has no cluster ID, so a seed without one is treated as not yet started.
        let isNew = if case .peerHasNone = mismatch { true } else { false }
        if isNew { self.closeConnectionsBeforeID(of: welcome.node) }
        let isAbsent = isReplaced || isNew && self.member(welcome.node) == nil
        self.noteFault(at: address, isAbsent ? .absent : .refused, mismatch.description)
        self.dialFaults[address]?.foreignNode = welcome.node.rawValue
        let level: Logger.Level = isNew ? .info : .warning
        if !isNew { self.counters.handshakesRefused += 1 }
        if !isRepeated {
            self.notice(
                "peer is not in this cluster", about: address, ["reason": "\(mismatch)"], level: level)
        }
        return false
    }

    /// Syncs the cluster ID to disk, and disconnects all nodes except `peers`. This blocks to write one small file.
    func keepClusterID(_ id: ClusterID?, peers: [NodeID]) {
        do { try self.notes?.identity { $0.clusterID = id } } catch { return self.end("\(error)") }
        if let id {
            self.log.notice("stored the cluster ID", metadata: ["cluster_id": "\(id)"])
        } else {
            self.log.notice("node is leaving its empty cluster to rejoin a cluster that has no ID yet")
        }
        for link in self.linksByAddress.values { link.disconnect(unlessTo: peers) }
        for (connection, claim) in self.peerClaims where !peers.contains(claim.node) {
            self.connections[connection]?.close()
        }
        self.connectionsBeforeID = Set(self.peerClaims.keys)
    }

    /// Makes a peer without a cluster ID reconnect. A peer learns the ID only from the reply to its handshake, and this
    /// node sends it nothing else until then.
    private func closeConnectionsBeforeID(of node: NodeID) {
        for connection in self.connectionsBeforeID where self.peerClaims[connection]?.node == node {
            self.connections[connection]?.close()
        }
    }
}
