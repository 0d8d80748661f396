import GyreMembership
import GyreNode
import GyreRedis
import Logging
import NIOCore

/// Reacts to changes in the node's health.
extension NodeShell {
    /// Logs the change, and disconnects the Redis clients when the node begins to direct clients to other nodes.
    func onHealthChange(_ health: NodeHealth) {
        let wasShedding = self.loggedHealth?.shedsClients ?? false
        self.logHealth(health)
        self.loggedHealth = health
        let closesConnections = health.shedsClients && !wasShedding
        // Defer this, because the event arrives within a step of the node, which a Redis command may have caused.
        self.loop.assumeIsolated().execute {
            guard !self.isOver else { return }
            self.readClock()
            // Notify Sentinel clients first, so that they learn their new node before their connections close.
            self.redis.onHealthChange()
            if closesConnections { self.shedRedisClients() }
        }
    }

    private func logHealth(_ health: NodeHealth) {
        guard let fault = health.fault else {
            if self.loggedHealth?.fault != nil { self.log.notice("node \(self.name) is healthy again") }
            return
        }
        let clients =
            health.shedsClients ? "Clients are directed to other nodes" : "Clients are not directed to other nodes"
        self.log.log(
            level: fault == .recovering ? .notice : .warning,
            "node \(fault.sentence(about: self.name)). \(fault.advice). \(clients)",
            metadata: ["fault": "\(fault.rawValue)", "sheds_clients": "\(health.shedsClients)"])
    }

    private func shedRedisClients() {
        var count = 0
        for case .resp(let connection) in self.connections.all where !connection.isClosing {
            connection.dismiss()
            count += 1
        }
        guard count > 0 else { return }
        self.log.notice(
            "closing the Redis connections of node \(self.name), because it is degraded",
            metadata: ["connections": "\(count)"])
    }
}
