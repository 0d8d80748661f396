import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

@Suite("Workers on many nodes of a large cluster")
struct WorkerPoolTests {
    /// If the owner woke the next node whenever a pop is slow, all nodes would queue for the list's lock.
    @Test func aSlowPopKeepsItsTurn() throws {
        let cluster = try RedisCluster.large()
        let workers = try RedisCluster.largeNodes.map { try cluster.block("BLMOVE jobs busy LEFT RIGHT 0", at: $0) }
        try cluster.pass(.milliseconds(100))
        cluster.setLatency(.milliseconds(40))
        for (number, worker) in workers.prefix(4).enumerated() {
            _ = cluster.takeRedisMessages()
            _ = cluster.takeRequests()
            try cluster.run("RPUSH jobs \(number)", at: 11)
            let pushedAt = cluster.now
            #expect(try cluster.receive(on: worker, within: .milliseconds(1_500)) == "$1 \(number)")
            #expect(cluster.now.since(pushedAt) > .milliseconds(200))
            try cluster.pass(.milliseconds(300))
            let wakes = cluster.takeBodies(of: RedisMessage.waiters).count { $0.bytes.first == 3 }
            let locks = cluster.takeRequests().count {
                if case .get(let get) = $0.request { get.lock != nil } else { false }
            }
            // The push locks one key, and the move two.
            #expect(wakes <= 1 && locks <= 3, "\(wakes) wakes, \(locks) locks")
        }
    }

    /// An owner that has just started may be connected to other nodes before it is connected to the other owners.
    @Test func anOwnerThatStartsCausesNoErrors() throws {
        let cluster = try RedisCluster(nodes: RedisCluster.largeNodes.count, isStrict: true)
        let keys = try cluster.keys(3, ownedLike: "jobs")
        let owners = cluster.owners(of: try name("jobs"))
        let nodes = try cluster.nonOwners(of: "jobs")
        try cluster.run("SET \(keys[2]) value", at: nodes[0])
        let reader = try cluster.block("XREAD BLOCK 0 STREAMS \(keys[0]) 0", at: nodes[0])
        let worker = try cluster.block("BRPOP \(keys[1]) 0", at: nodes[1])
        try cluster.pass(.milliseconds(100))
        try cluster.kill(owners[0])
        for other in owners.dropFirst() { cluster.dropMessages(from: owners[0], to: other, true) }
        try cluster.start(owners[0])
        for number in 0..<18 {
            try cluster.pass(.milliseconds(40))
            try converse("GET \(keys[2]) -> $5 value", in: cluster, on: cluster.connect(nodes[number % nodes.count]))
        }
        for other in owners.dropFirst() { cluster.dropMessages(from: owners[0], to: other, false) }
        try cluster.awaitLinks(of: owners[0])
        #expect(reader.take() == "" && worker.take() == "")

        try cluster.run("XADD \(keys[0]) 1-1 f job", at: nodes[2])
        #expect(try cluster.receive(on: reader, within: .milliseconds(800)).hasSuffix("$3 job"))
        try cluster.run("LPUSH \(keys[1]) job", at: nodes[2])
        #expect(try cluster.receive(on: worker, within: .milliseconds(800)) == popped("job", from: keys[1]))
    }

    @Test(arguments: TestSize.choose(short: [1], long: Array(1...20)) as [UInt64])
    func noJobIsLostDuringAJoin(seed: UInt64) throws { try self.checkJobsDuringAJoin(seed: seed, pausesNodes: false) }

    /// On an overloaded machine, nodes are paused for longer than their locks last.
    @Test(arguments: TestSize.choose(short: [1], long: Array(1...20)) as [UInt64])
    func noJobIsLostDuringAJoinOfPausedNodes(seed: UInt64) throws {
        try self.checkJobsDuringAJoin(seed: seed, pausesNodes: true)
    }

    private func checkJobsDuringAJoin(seed: UInt64, pausesNodes: Bool) throws {
        let cluster = try RedisCluster.large(spares: 1, seed: seed)
        var random = SeededRandom(seed: seed)
        // With this many lists, the new node takes over some of them.
        let keys = (0..<8).map { "queue\($0)" }
        let command = "BRPOP \(keys.joined(separator: " ")) 0"
        let workers = [0, 3, 6, 9].map { cluster.begin(command, at: $0) }
        var pushers: [SimConnection] = []
        var replies: [String] = []
        func work() throws {
            try cluster.pass(.milliseconds(random.within(10...60)))
            for worker in workers where worker.replyCount > 0 {
                replies.append(worker.take())
                worker.send([command])
            }
        }
        try cluster.beginJoin()
        let deadline = cluster.now.advanced(by: .seconds(120))
        var pushesAfterTheJoin = 0
        while pushesAfterTheJoin < 10 {
            try #require(cluster.now < deadline)
            let push = "LPUSH \(keys[Int(random.below(8))]) job\(pushers.count)"
            pushers.append(cluster.begin(push, at: Int(random.below(12))))
            if pausesNodes, random.chance(1, in: 8) {
                let span = random.chance(1, in: 5) ? random.within(1_000...3_000) : random.within(20...400)
                cluster.pause(Int(random.below(12)), for: .milliseconds(span))
            }
            try work()
            if cluster.isSettled { pushesAfterTheJoin += 1 }
        }
        // After a lost notification, a worker finds its job with the read that it makes every 10 s.
        let end = cluster.now.advanced(by: pausesNodes ? .seconds(15) : .seconds(1))
        while cluster.now < end { try work() }

        let acknowledged = pushers.indices.filter { pushers[$0].take().hasPrefix(":") }.map { "job\($0)" }
        let delivered = replies.filter { $0.hasPrefix("*2") }.compactMap {
            $0.split(separator: " ").last.map(String.init)
        }
        let missing = acknowledged.filter { !delivered.contains($0) }
        let unknownCount = replies.count { $0.hasPrefix("-UNKNOWN") }
        #expect(acknowledged.count >= 10)
        #expect(pausesNodes || Set(delivered).count == delivered.count)
        #expect(missing.count <= unknownCount, "\(missing)")
    }
}
