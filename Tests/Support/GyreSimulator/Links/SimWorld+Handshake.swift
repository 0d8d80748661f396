import GyreBase
import GyreMessages
import GyreNode

/// The check of cluster IDs when two nodes connect.
extension SimWorld {
    /// Exchanges welcomes between two nodes, and returns whether each accepts the other's cluster ID. One simulated
    /// connection represents the real connections in both directions.
    func compareClusterIDs(_ from: Int, _ to: Int) throws(Violation) -> Bool {
        for (dialler, listener) in [(from, to), (to, from)] {
            guard let welcome = self.welcome(of: listener, for: dialler) else { return false }
            try self.feed(dialler, .welcomed(self.nodes[listener].address, welcome))
        }
        return self.accepts(from, welcomeOf: to) && self.accepts(to, welcomeOf: from)
    }

    /// Stores a node's cluster ID, and closes its connections to all nodes except `peers`.
    func keepClusterID(_ id: ClusterID?, peers: [NodeID], at index: Int) {
        self.nodes[index].clusterID = id
        for other in self.nodes where !peers.contains(other.id) {
            let number = self.connections.number(at: index, to: other.index)
            guard number != 0 else { continue }
            // The connection closes immediately, but the node is notified only after its current step.
            self.connections.close(at: index, to: other.index)
            self.queue.schedule(
                .closed(at: index, to: other.index, incarnation: self.nodes[index].incarnationNumber), after: .zero)
            self.queue.schedule(
                .disconnect(at: other.index, from: index, connection: number), after: self.links.drawLatency())
        }
    }

    /// Tells a node that its connection to `other` has closed, unless it has restarted or reconnected since.
    func onClosed(at index: Int, to other: Int, incarnation: UInt64) throws(Violation) {
        guard self.nodes[index].incarnationNumber == incarnation, self.connections.number(at: index, to: other) == 0
        else { return }
        try self.feed(index, .peerDown(self.nodes[other].id))
    }

    private func accepts(_ dialler: Int, welcomeOf listener: Int) -> Bool {
        guard let welcome = self.welcome(of: listener, for: dialler), let incarnation = self.nodes[dialler].incarnation
        else {
            return false
        }
        return incarnation.node.mismatch(with: welcome) == nil
    }

    /// The welcome that the dialling node receives from the listener, or nil if the listener is down.
    private func welcome(of listener: Int, for dialler: Int) -> Welcome? {
        let machine = self.nodes[listener]
        let peer = self.nodes[dialler]
        guard let incarnation = machine.incarnation else { return nil }
        let welcome = Welcome(
            protocolVersion: min(machine.format, peer.format).rawValue, cluster: "simulated", node: machine.id,
            clusterID: incarnation.node.clusterID,
            missingOwner: incarnation.node.missingOwner(at: peer.address, for: peer.id))
        return HelloReply(welcome).accepted
    }
}
