import GyreBase
import GyreSimulator
import TestSize
import Testing

/// In a small cluster, every node wakes a client for a push. The later clients must leave the element to the first.
@Suite("The order of blocked clients in a small cluster")
struct BlockingOrderTests {
    /// The nodes of the clients, in the order in which they block.
    private static let nodes = [2, 1, 0, 3, 1, 1, 0, 2]

    /// Each node in turn is the slowest, so that the later clients often read the key before the first one does.
    /// The intervals make pushes arrive shortly before, at, and after the end of the turn for an earlier element.
    @Test(arguments: [false, true])
    func theTurnForOneElementDoesNotCountAgainstTheNext(isStrict: Bool) throws {
        let cluster = try RedisCluster(nodes: 4, isStrict: isStrict)
        let intervals: [Int64] = TestSize.choose(short: [66, 97, 190, 198], long: Array(60...220))
        for interval in intervals {
            let key = "turns\(interval)"
            let clients = try Self.nodes.map { try cluster.block("BLPOP \(key) 0", at: $0) }
            for (number, client) in clients.enumerated() {
                let node = Self.nodes[number]
                let pusher = (node + 1) % 4
                for peer in 0..<4 where peer != node {
                    cluster.delayMessages(from: node, to: peer, for: .milliseconds(30))
                }
                _ = cluster.begin("RPUSH \(key) \(number)", at: pusher)
                try cluster.pass(.milliseconds(interval))
                let reply = try cluster.receive(on: client, within: .seconds(1))
                try #require(reply == popped("\(number)", from: key), "pushes every \(interval) ms")
            }
        }
    }

    /// The node of the last client hears neither of the first pop nor of the second push before the turn ends.
    @Test func aChangedKeyBeginsANewTurn() throws {
        let cluster = try RedisCluster(nodes: 6)
        let owners = cluster.owners(of: try name("jobs"))
        let nodes = (0..<6).filter { !owners.contains($0) }
        let first = try cluster.block("BLPOP jobs 0", at: nodes[0])
        let second = try cluster.block("BLPOP jobs 0", at: nodes[0])
        let last = try cluster.block("BLPOP jobs 0", at: nodes[1])
        cluster.pause(nodes[0], for: .milliseconds(50))
        cluster.delayMessages(from: nodes[0], to: nodes[1], for: .milliseconds(300))
        _ = cluster.begin("RPUSH jobs a", at: nodes[2])
        try cluster.pass(.milliseconds(150))
        #expect(first.take() == popped("a", from: "jobs"))

        cluster.pause(nodes[0], for: .milliseconds(120))
        cluster.delayMessages(from: nodes[2], to: nodes[1], for: .milliseconds(150))
        _ = cluster.begin("RPUSH jobs b", at: nodes[2])
        try cluster.pass(.milliseconds(500))
        #expect([second.take(), last.take()] == [popped("b", from: "jobs"), ""])
    }

    /// The second client is also late, but the time that the first has used up does not count against it.
    @Test func aMissedTurnPassesToTheNextClient() throws {
        let cluster = try RedisCluster(nodes: 6)
        let owners = cluster.owners(of: try name("jobs"))
        let nodes = (0..<6).filter { !owners.contains($0) }
        let clients = try nodes.map { try cluster.block("BLPOP jobs 0", at: $0) }
        try cluster.kill(nodes[0])
        try cluster.run("RPUSH jobs a", at: owners[0])
        try cluster.pass(.milliseconds(150))
        cluster.pause(nodes[1], for: .milliseconds(120))
        try cluster.pass(.milliseconds(500))
        #expect([clients[1].take(), clients[2].take()] == [popped("a", from: "jobs"), ""])
    }

    @Test func aFailedNodeCannotHoldUpAKeyThatKeepsChanging() throws {
        let cluster = try RedisCluster(nodes: 3)
        _ = try cluster.block("BZPOPMIN jobs 0", at: 0)
        let client = try cluster.block("BZPOPMIN jobs 0", at: 1)
        try cluster.kill(0)
        for _ in 0..<12 {
            _ = cluster.begin("ZINCRBY jobs 1 member", at: 2)
            try cluster.pass(.milliseconds(100))
        }
        #expect(client.take().hasPrefix("*3 $4 jobs $6 member"))
    }

    /// The client is still reading its second key when the turn on the first key ends.
    @Test func aTurnThatEndsDuringALookIsNotForgotten() throws {
        let cluster = try RedisCluster(nodes: 4)
        _ = try cluster.block("BLPOP high 0", at: 0)
        _ = try cluster.block("BLPOP low 0", at: 0)
        try cluster.pass(.milliseconds(100))
        cluster.pause(0, for: .seconds(8))
        try cluster.run("RPUSH high a", at: 1)
        try cluster.run("RPUSH low b", at: 1)
        cluster.setLatency(.milliseconds(60))
        let client = cluster.begin("BLPOP high low 0", at: 2)
        #expect(try cluster.receive(on: client, within: .seconds(5)) == popped("a", from: "high"))
    }

    @Test func aClientTakesAnElementInsteadOfTimingOut() throws {
        let cluster = try RedisCluster(nodes: 3)
        _ = try cluster.block("BLPOP jobs 0", at: 0)
        try cluster.kill(0)
        try converse("RPUSH jobs a | BLPOP jobs 0.05 -> :1 *2 $4 jobs $1 a", in: cluster, on: cluster.connect(1))
    }

    @Test func aRestartedNodeLearnsWhoIsWaiting() throws {
        let cluster = try RedisCluster(nodes: 4)
        let owners = cluster.owners(of: try name("jobs"))
        let restarted = try #require((0..<4).first { !owners.contains($0) })
        let early = try cluster.block("BLPOP jobs 0", at: owners[0])
        try cluster.kill(restarted)
        try cluster.start(restarted)
        try cluster.awaitLinks(of: restarted)
        try cluster.pass(.seconds(4))
        let late = try cluster.block("BLPOP jobs 0", at: restarted)
        cluster.delayMessages(from: restarted, to: owners[0], for: .milliseconds(100))
        cluster.pause(owners[0], for: .milliseconds(100))
        try cluster.run("RPUSH jobs a", at: owners[1])
        try cluster.pass(.milliseconds(500))
        #expect([early.take(), late.take()] == [popped("a", from: "jobs"), ""])
    }
}
