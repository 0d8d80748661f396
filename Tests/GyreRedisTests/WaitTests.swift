import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("WAIT counts no copy that may not exist")
struct WaitTests {
    private let cluster: RedisCluster

    init() throws { self.cluster = try RedisCluster(nodes: 3) }

    @Test(arguments: [
        ("SET k v", 2), ("MSET a 1 b 2", 2), ("SELECT 2 | INCR n | SELECT 0", 1),
        ("SELECT 1 | GET k | SELECT 0 | SET k v", 2),
        ("SET k v | COPY k j DB 1", 0), ("MULTI | SELECT 1 | SET k v | SELECT 0 | EXEC", 0),
        ("EVAL \"SELECT 1;SET k v\" 0", 0),
        ("GYRE.PUT other k v", 1), ("GYRE.PUT other k v W 1", 0),
    ])
    func theLeastQuorumOfWhatWasWrittenCounts(commands: String, replicas: Int) throws {
        for (bucket, size) in [("redis", QuorumSize.all), ("redis:1", .one)] {
            _ = try self.cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: bucket)), [.writes(size)])))
        }
        let lines = commands.split(separator: " | ").map(String.init) + ["WAIT 0 0"]
        #expect(try self.cluster.ask(self.cluster.connect(), lines).hasSuffix(" :\(replicas)"))
    }

    @Test func aWriteOfUnknownOutcomeHasNoCopy() throws {
        let client = self.cluster.connect()
        self.cluster.isolate([0])
        let reply = try self.cluster.ask(client, ["CLIENT REPLY SKIP", "SET k v", "WAIT 1 0"])
        #expect(reply == "-ERR cannot wait for the copies of a write whose outcome is unknown")
        self.cluster.isolate([])
        try converse(
            "wait 10000\nSET k v | WAIT 1 0 | MULTI | SET k w | WAIT 1 0 | EXEC -> +OK :1 +OK +QUEUED +QUEUED *2 +OK :1",
            in: self.cluster, on: client)
    }

    @Test(arguments: ["SET k v", "MSET j v k v", "RPUSH k e", "EVAL 'SET k v' 0"])
    func waitsForTheLastCopy(write: String) throws {
        let client = self.cluster.connect()
        self.cluster.isolate([2])
        #expect(try self.cluster.ask(client, [write, "WAIT 2 300"]).hasSuffix(" :1"))
        client.send(["WAIT 2 0", "SET later v"])
        try converse("wait 4000\nEXISTS later -> :0", in: self.cluster)
        self.cluster.isolate([])
        #expect(try self.cluster.ask(client, []) == ":2 +OK")
        #expect(try self.cluster.records(of: name("k")).count == 3)
    }

    @Test func endsWhenItsClientHasGone() throws {
        let client = self.cluster.connect()
        try self.cluster.kill(2)
        client.send(["SET k v", "WAIT 2 0"])
        try self.cluster.wait(.seconds(5))
        client.close()
        try self.cluster.wait(.seconds(5))
        #expect(client.client.outliving == 0 && self.cluster.memory(of: 0) == 0)
    }

    @Test func failsIfTheCopiesCannotBeCounted() throws {
        let key = String(repeating: "k", count: 1_000)
        let repeated = Array(repeating: "SET \(key) v", count: 100)
        #expect(try self.cluster.ask(self.cluster.connect(), repeated + ["WAIT 2 0"]).hasSuffix("+OK :2"))
        for writes in [["FLUSHDB"], ["GYRE.PUT other k v"], (0..<100).map { "SET \(key)\($0) v" }] {
            let replies = try self.cluster.ask(self.cluster.connect(), writes + ["WAIT 1 0", "WAIT 2 0"])
            #expect(replies.contains(" :1 -ERR cannot count more than 2 copies"))
        }
        #expect(try self.cluster.ask(self.cluster.connect(), ["WAIT 3 0"]).hasPrefix("-ERR this command would wait"))
        try converse("SET k v | WAIT 3 100 -> +OK :2", in: self.cluster)
    }

    @Test func failsAfterAWriteToALongList() throws {
        self.cluster.sealLists(from: 300, every: 100)
        let fill = "RPUSH l " + (0..<40).map { "e\($0)" }.joined(separator: " ")
        let replies = try self.cluster.ask(self.cluster.connect(), [fill, "WAIT 1 0", "WAIT 2 0"])
        #expect(replies.hasPrefix(":40 :1 -ERR cannot count more than 2 copies") && replies.contains("a long list"))
        _ = try self.cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [.writes(.all)])))
        #expect(try self.cluster.ask(self.cluster.connect(), [fill, "WAIT 2 0"]) == ":80 :2")
    }

    @Test(arguments: [(3, ":1 :1"), (2, ":1 :1"), (1, ":1 :0")])
    func waitaofLeavesOutNodesThatDoNotSync(syncing: Int, reply: String) throws {
        for node in 0..<3 { self.cluster.beginSentinel(node, syncs: node < syncing) }
        try converse("wait 1000\nSET k v | WAITAOF 1 1 100 -> +OK *2 \(reply)", in: self.cluster)
    }
}
