package import GyreBase

/// Faults of particular nodes and links.
extension RedisCluster {
    /// The nodes that own a key, in the order of its preference list.
    package func owners(of name: ObjectName) -> [Int] { self.world.owners(of: name) }

    /// Delays the messages that one node sends to another until `span` has passed.
    package func delayMessages(from sender: Int, to receiver: Int, for span: TimeSpan) {
        self.world.links.clog(from: sender, to: receiver, until: self.now.advanced(by: span))
    }

    /// Drops the messages that one node sends to another, or lets them pass again. The connection stays open.
    package func dropMessages(from sender: Int, to receiver: Int, _ drops: Bool) {
        self.world.links.setCut(drops, from: sender, to: receiver)
    }

    /// Adds `delay` to every message to or from a node.
    package func setLinkDelay(_ delay: TimeSpan, of node: Int) { self.world.links.setDelay(delay, of: node) }

    /// Stops the process of a node for a while. Its connections stay open.
    package func pause(_ node: Int, for span: TimeSpan) { self.world.pause(node, for: span) }

    /// Closes the connection between two nodes at both ends. They dial each other again.
    package func closeLink(_ first: Int, _ second: Int) throws {
        for (node, other) in [(first, second), (second, first)] {
            let connection = self.world.connections.number(at: node, to: other)
            precondition(connection != 0, "node \(node) has no connection to node \(other)")
            try self.world.take(.disconnect(at: node, from: other, connection: connection))
        }
    }

    /// Runs until a node is connected to all other running nodes.
    package func awaitLinks(of node: Int) throws {
        let peers = self.world.nodes.filter { $0.incarnation != nil && $0.index != node }.map(\.index)
        let isLinked = { peers.allSatisfy { self.world.connections.isWhole(node, $0) } }
        try self.wait(.seconds(30), until: isLinked)
        guard isLinked() else { throw Violation("membership", "node \(node) is not connected to all peers after 30 s") }
    }

    /// Starts a spare machine.
    package func beginJoin() throws {
        guard try self.world.join() != nil else { preconditionFailure("the cluster has no spare machine") }
        self.splitWork(false)
    }

    /// Whether all nodes are connected and agree on a ring that includes them all.
    package var isSettled: Bool { self.world.isAgreed }
}
