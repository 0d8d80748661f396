package import GyreBase
import GyreData
package import GyreMessages
import GyreRedis
package import NIOCore

/// Simulated nodes that Redis clients talk to, in virtual time and without faults but those that are asked for: for tests of commands.
package final class RedisCluster {
    private let world: SimWorld

    /// Starts the nodes. With three or more, N is 3, and R and W are 2.
    package init(nodes: Int = 1, seed: UInt64 = 1) throws {
        var plan = SimulationPlan(nodeCount: nodes)
        (plan.replicas, plan.reads, plan.writes) = nodes < 3 ? (1, 1, 1) : (3, 2, 2)
        plan.speaksRedis = true
        self.world = SimWorld(
            options: try SimulationOptions(seed: seed, nodes: nodes, faults: []), plan: plan, keys: [],
            bucketRandom: SeededRandom(seed: seed))
        self.world.told = Told()
        try self.world.boot()
        // A node grants no locks until those of an earlier life have run out.
        try self.wait(.seconds(4))
    }

    private func host(_ node: Int) -> SimRedisHost {
        guard let host = self.world.nodes[node].life?.redis else { preconditionFailure("node \(node) is down") }
        return host
    }

    /// A new client of a node that runs.
    package func connect(_ node: Int = 0) -> SimConnection { self.host(node).connect() }

    /// Sends commands in one piece, and returns what has come when all have their replies, or after a minute.
    @discardableResult
    package func ask(_ connection: SimConnection, _ commands: [String]) throws -> String {
        connection.send(commands)
        try self.world.run(until: self.now.advanced(by: .seconds(60))) { connection.isAnswered }
        return connection.take()
    }

    /// Asks a node as clients of other protocols do.
    package func ask(_ request: ClientRequest, at node: Int = 0) throws -> ClientResponse {
        var response: ClientResponse?
        self.host(node).ask(request, timeout: .seconds(3)) { response = $0 }
        try self.world.run(until: self.now.advanced(by: .seconds(60))) { response != nil }
        return response ?? .failed(.timeout)
    }

    /// Lets time pass.
    package func wait(_ span: TimeSpan) throws { try self.world.run(until: self.now.advanced(by: span)) }

    /// The virtual time.
    package var now: Instant { self.world.queue.now }
    /// What the cluster's clocks show.
    package var clusterTime: WallTime { self.host(0).clusterTime }
    /// The bytes that Redis clients make a node keep.
    package func memory(of node: Int) -> Int { self.host(node).memory.bytes }

    /// What nodes were asked for Redis clients since the last call, and when.
    package func takeRequests() -> [(at: Instant, request: ClientRequest)] { self.world.told?.requests.takeAll() ?? [] }
    /// What nodes have sent each other for Redis clients since the last call.
    package func takePublished() -> [(node: Int, channel: ByteBuffer, message: ByteBuffer)] {
        self.world.told?.published.takeAll() ?? []
    }
    /// Hands a node a message as if another had sent it.
    package func receive(_ message: ByteBuffer, on channel: ByteBuffer, at node: Int) {
        self.host(node).service.receive(message, on: channel)
    }

    /// Ends a node at once.
    package func kill(_ node: Int) throws { try self.world.stop(node, losingPower: false) }
    /// Starts it again.
    package func start(_ node: Int) throws { try self.world.start(node) }
}
