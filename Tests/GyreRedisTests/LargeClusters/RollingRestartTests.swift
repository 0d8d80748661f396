import GyreBase
import GyreSimulator
import Testing

@Suite("Subscribers and blocked clients during a rolling restart")
struct RollingRestartTests {
    private let cluster: RedisCluster
    /// One list for each node. They have the same owners, so that only three restarts delay locks.
    private let keys: [String]
    private var subscribers: [SimConnection] = []
    private var workers: [SimConnection] = []

    init() throws {
        self.cluster = try .large()
        self.keys = try self.cluster.keys(RedisCluster.largeNodes.count, ownedLike: "jobs")
        for node in RedisCluster.largeNodes {
            self.subscribers.append(try self.subscribe(at: node))
            self.workers.append(self.cluster.begin("BLPOP \(self.keys[node]) 0", at: node))
        }
        // Let every worker block before the first restart, which could otherwise interrupt its lock request.
        try self.cluster.pass(.milliseconds(200))
    }

    @Test mutating func missNothing() throws {
        // The owners are far apart in the order, because a restarted node grants no locks for some seconds.
        let owners = self.cluster.owners(of: try name("jobs"))
        let others = try self.cluster.nonOwners(of: "jobs")
        let order = [owners[0]] + others[..<4] + [owners[1]] + others[4..<8] + [owners[2], others[8]]
        for (step, node) in order.enumerated() {
            if owners.dropFirst().contains(node) { try self.cluster.pass(.seconds(3)) }
            try self.restart(node)
            // Most workers keep waiting through several restarts, and all of them through the last one.
            try self.expectJobs(for: step + 1 < order.count ? [node, order[step + 1], order[step / 2]] : order)
        }
        try self.restart(others[0])
        try self.expectJobs(for: order, pushedAt: others[0])
    }

    private func subscribe(at node: Int) throws -> SimConnection {
        let subscriber = self.cluster.begin("SUBSCRIBE news", at: node)
        #expect(try self.cluster.receive(on: subscriber, within: .milliseconds(100)).hasSuffix(" :1"))
        return subscriber
    }

    private mutating func restart(_ node: Int) throws {
        try self.cluster.kill(node)
        try self.cluster.start(node)
        try self.cluster.awaitLinks(of: node)
        self.subscribers[node] = try self.subscribe(at: node)
        try self.cluster.expectDelivery(to: self.subscribers) { "PUBLISH news \($0)" }
        self.workers[node] = try self.cluster.block("BLPOP \(self.keys[node]) 0", at: node)
    }

    /// Pushes a job for the worker of each of these nodes, by default through the node that follows it.
    private func expectJobs(for nodes: [Int], pushedAt pusher: Int? = nil) throws {
        for node in nodes {
            let key = self.keys[node]
            try self.cluster.run("RPUSH \(key) job", at: pusher ?? (node + 1) % self.keys.count)
            let reply = try self.cluster.receive(on: self.workers[node], within: .milliseconds(500))
            #expect(reply == popped("job", from: key), "the worker of node \(node)")
            self.workers[node].send(["BLPOP \(key) 0"])
        }
        try self.cluster.pass(.milliseconds(25))
    }
}
