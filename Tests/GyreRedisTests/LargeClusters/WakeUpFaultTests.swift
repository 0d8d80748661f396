import GyreBase
import GyreSimulator
import Testing

@Suite("Blocked clients in a large cluster with faults")
struct WakeUpFaultTests {
    /// Far less than the 10 s after which a blocked client looks again by itself.
    private static let soon = TimeSpan.milliseconds(800)

    private let cluster: RedisCluster

    init() throws { self.cluster = try .large(spares: 1) }

    private func expect(
        _ client: SimConnection, toPop key: String, pushedAt node: Int,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        try self.cluster.run("RPUSH \(key) job", at: node, sourceLocation: sourceLocation)
        let reply = try self.cluster.receive(on: client, within: Self.soon)
        #expect(reply == popped("job", from: key), sourceLocation: sourceLocation)
    }

    @Test func areWokenWhenNodesOrLinksFail() throws {
        try self.checkPausedWaiter()
        try self.checkKilledWaiter()
        try self.checkClosedLinks()
        try self.checkPausedOwner()
        try self.checkKilledAndRestartedOwner()
    }

    private func checkPausedWaiter() throws {
        let nodes = try self.cluster.nonOwners(of: "jobs")
        let paused = try self.cluster.block("BLPOP jobs 0", at: nodes[0])
        let next = try self.cluster.block("BLPOP jobs 0", at: nodes[1])
        self.cluster.pause(nodes[0], for: .seconds(1))
        try self.expect(next, toPop: "jobs", pushedAt: nodes[2])
        try self.cluster.pass(.seconds(1))
        try self.expect(paused, toPop: "jobs", pushedAt: nodes[2])
    }

    private func checkKilledWaiter() throws {
        let nodes = try self.cluster.nonOwners(of: "jobs")
        _ = try self.cluster.block("BLPOP jobs 0", at: nodes[3])
        let next = try self.cluster.block("BLPOP jobs 0", at: nodes[4])
        // The node is killed after the owner has woken it.
        self.cluster.pause(nodes[3], for: .seconds(1))
        try self.cluster.run("RPUSH jobs job", at: nodes[5])
        try self.cluster.pass(.milliseconds(10))
        try self.cluster.kill(nodes[3])
        #expect(try self.cluster.receive(on: next, within: Self.soon) == popped("job", from: "jobs"))
    }

    /// One element is pushed while the waiter's node has no link to any owner, and one after the links are back.
    private func checkClosedLinks() throws {
        let keys = try self.cluster.keys(2, ownedLike: "jobs")
        let nodes = try self.cluster.nonOwners(of: "jobs")
        let clients = try keys.map { try self.cluster.block("BLPOP \($0) 0", at: nodes[6]) }
        for owner in self.cluster.owners(of: try name("jobs")) { try self.cluster.closeLink(nodes[6], owner) }
        try self.cluster.run("RPUSH \(keys[0]) job", at: nodes[7])
        try self.cluster.awaitLinks(of: nodes[6])
        #expect(try self.cluster.receive(on: clients[0], within: Self.soon) == popped("job", from: keys[0]))
        try self.expect(clients[1], toPop: keys[1], pushedAt: nodes[7])
    }

    /// A sick node must not delay the clients of other nodes from one second after its fault.
    private func checkPausedOwner() throws {
        let nodes = try self.cluster.nonOwners(of: "jobs")
        let client = try self.cluster.block("BLPOP jobs 0", at: nodes[0])
        let resumesAt = self.cluster.now.advanced(by: .milliseconds(2_500))
        self.cluster.pause(self.cluster.owners(of: try name("jobs"))[0], for: resumesAt.since(self.cluster.now))
        try self.cluster.pass(.seconds(1))
        try self.expect(client, toPop: "jobs", pushedAt: nodes[1])
        try self.cluster.pass(resumesAt.since(self.cluster.now))
    }

    /// All clients wait from before the fault. The owner loses their registrations with its memory.
    private func checkKilledAndRestartedOwner() throws {
        let keys = try self.cluster.keys(4, ownedLike: "jobs")
        let owner = self.cluster.owners(of: try name("jobs"))[0]
        let nodes = try self.cluster.nonOwners(of: "jobs")
        let clients = try keys.map { try self.cluster.block("BLPOP \($0) 0", at: nodes[4]) }
        // The owner is killed before it can pass on the push.
        self.cluster.dropMessages(from: owner, to: nodes[4], true)
        try self.cluster.run("RPUSH \(keys[0]) job", at: nodes[5])
        try self.cluster.pass(.milliseconds(5))
        self.cluster.dropMessages(from: owner, to: nodes[4], false)
        try self.cluster.kill(owner)
        #expect(try self.cluster.receive(on: clients[0], within: Self.soon) == popped("job", from: keys[0]))
        try self.expect(clients[1], toPop: keys[1], pushedAt: nodes[5])
        try self.cluster.start(owner)
        try self.cluster.awaitLinks(of: owner)
        try self.expect(clients[2], toPop: keys[2], pushedAt: nodes[5])
        try self.cluster.pass(.milliseconds(300))
        try self.expect(clients[3], toPop: keys[3], pushedAt: owner)
    }

    @Test func areWokenThroughANodeThatHasJoined() throws {
        let keys = (0..<32).map { "queue\($0)" }
        let clients = keys.enumerated().map { self.cluster.begin("BLPOP \($1) 0", at: $0 % 12) }
        try self.cluster.pass(.milliseconds(100))
        try self.cluster.beginJoin()
        try self.cluster.wait(.seconds(60)) { self.cluster.isSettled }
        try #require(self.cluster.isSettled)
        let newcomer = RedisCluster.largeNodes.count
        var moved = 0
        for (key, client) in zip(keys, clients) where self.cluster.owners(of: try name(key)).contains(newcomer) {
            try self.expect(client, toPop: key, pushedAt: moved % 2 == 0 ? newcomer : moved)
            moved += 1
        }
        #expect(moved >= 2)
    }
}
