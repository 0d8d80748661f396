import GyreBase
import GyreSimulator
import Testing

@Suite("Pipelined GETs of cached keys")
struct ReadRoundTests {
    private static let reads = ["GET a", "GET b", "GET missing", "GET c"]
    private static let values = "$1 1 $1 2 $-1 $1 3"

    private func filledCluster(nodes: Int = 3) throws -> RedisCluster {
        let cluster = try RedisCluster.strict(nodes: nodes)
        cluster.cacheAllRecords()
        try cluster.run("MSET a 1 b 2 c 3", at: 0)
        try cluster.pass(.milliseconds(500))
        _ = cluster.takeRequests()
        return cluster
    }

    /// The peer that node 0 asks, and the other one.
    private func peers(in cluster: RedisCluster) throws -> (partner: Int, other: Int) {
        let peers = cluster.owners(of: try name("a")).filter { $0 != 0 }
        return (peers[0], peers[1])
    }

    @Test(arguments: [1, 3])
    func needOneRoundTripAndNoOtherRequest(nodes: Int) throws {
        let cluster = try self.filledCluster(nodes: nodes)
        cluster.setLatency(.milliseconds(10))
        let began = cluster.now
        #expect(try cluster.ask(cluster.connect(), Self.reads) == Self.values)
        #expect(cluster.now.since(began) < .milliseconds(30))
        #expect(cluster.takeRequests().isEmpty)
    }

    @Test(arguments: [1, 3])
    func alsoServeAnMGET(nodes: Int) throws {
        let cluster = try self.filledCluster(nodes: nodes)
        #expect(try cluster.ask(cluster.connect(), ["MGET a b missing c a"]) == "*5 \(Self.values) $1 1")
        #expect(cluster.takeRequests().isEmpty)
    }

    @Test(arguments: [1, 3, 5])
    func leaveAnMGETOfOtherValuesToSingleReads(nodes: Int) throws {
        let cluster = try self.filledCluster(nodes: nodes)
        try cluster.ask(cluster.connect(), ["PEXPIRE b 100", "HSET h f v"])
        try cluster.pass(.milliseconds(200))
        try converse("MGET a b c -> *3 $1 1 $-1 $1 3\nMGET a h c -> *3 $1 1 $-1 $1 3", in: cluster)
    }

    /// The partner misses the write, so only the second look at the local record can notice it.
    @Test func seeAWriteThatCompletesBeforeThePartnerLooks() throws {
        let cluster = try self.filledCluster()
        let (partner, other) = try self.peers(in: cluster)
        cluster.setLatency(.milliseconds(1))
        cluster.delayMessages(from: 0, to: partner, for: .milliseconds(45))
        cluster.delayMessages(from: other, to: partner, for: .milliseconds(500))
        let reader = cluster.connect()
        reader.send(Self.reads)
        try cluster.pass(.milliseconds(1))
        let writer = cluster.connect(other)
        writer.send(["SET b 9"])
        try cluster.pass(.milliseconds(40))
        try #require(writer.take() == "+OK" && !reader.isAnswered)
        #expect(try cluster.ask(reader, []) == "$1 1 $1 9 $-1 $1 3")
    }

    @Test func seeAWriteThatTheNodeHasMissed() throws {
        let cluster = try self.filledCluster()
        let (partner, other) = try self.peers(in: cluster)
        cluster.dropMessages(from: partner, to: 0, true)
        cluster.dropMessages(from: other, to: 0, true)
        try cluster.run("SET b 9", at: other)
        cluster.dropMessages(from: partner, to: 0, false)
        cluster.dropMessages(from: other, to: 0, false)
        #expect(try cluster.ask(cluster.connect(), Self.reads) == "$1 1 $1 9 $-1 $1 3")
    }

    @Test func passByAPartnerThatHasStopped() throws {
        let cluster = try self.filledCluster()
        cluster.pause(try self.peers(in: cluster).partner, for: .seconds(5))
        let began = cluster.now
        #expect(try cluster.ask(cluster.connect(), Self.reads) == Self.values)
        #expect(cluster.now.since(began) < .milliseconds(500))
        _ = cluster.takeRequests()
        #expect(try cluster.ask(cluster.connect(), Self.reads) == Self.values)
        #expect(cluster.takeRequests().isEmpty)
    }

    @Test(arguments: [1, 3, 5])
    func replyAsSingleCommandsDo(nodes: Int) throws {
        let cluster = try self.filledCluster(nodes: nodes)
        try cluster.ask(cluster.connect(), ["DEL a", "PEXPIRE b 100", "EXPIRE c 100", "HSET h f v"])
        try cluster.pass(.milliseconds(200))
        let reads = ["GET c", "GET a", "GET b", "GET h", "GET c"]
        let singly = try reads.map { try cluster.ask(cluster.connect(), [$0]) }.joined(separator: " ")
        #expect(singly.hasPrefix("$1 3 $-1 $-1 -WRONGTYPE"))
        #expect(try cluster.ask(cluster.connect(), reads) == singly)
    }
}
