import GyreBase
import GyreMessages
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
        let lines = commands.split(separator: " | ").map(String.init) + ["WAIT 5 0"]
        #expect(try self.cluster.ask(self.cluster.connect(), lines).hasSuffix(" :\(replicas)"))
    }

    @Test func aWriteOfUnknownOutcomeHasNoCopy() throws {
        let client = self.cluster.connect()
        self.cluster.isolate([0])
        #expect(try self.cluster.ask(client, ["CLIENT REPLY SKIP", "SET k v", "WAIT 1 0"]) == ":0")
        self.cluster.isolate([])
        try converse(
            "wait 10000\nSET k v | WAIT 1 0 | MULTI | SET k w | WAIT 1 0 | EXEC -> +OK :1 +OK +QUEUED +QUEUED *2 +OK :1",
            in: self.cluster, on: client)
    }

    @Test(arguments: [(3, ":1 :1"), (2, ":1 :0"), (1, ":0 :0")])
    func waitaofLeavesOutNodesThatDoNotSync(syncing: Int, reply: String) throws {
        for node in 0..<3 { self.cluster.beginSentinel(node, syncs: node < syncing) }
        try converse("wait 1000\nSET k v | WAITAOF 1 1 0 -> +OK *2 \(reply)", in: self.cluster)
    }
}
