import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

extension RedisCluster {
    /// The reads of database 0 that nodes were asked for since the last call of `takeRequests`.
    func takeGets() -> [GetRequest] {
        self.takeRequests().compactMap { if case .get(let get) = $0.request { get } else { nil } }
            .filter { $0.name.bucket == ByteBuffer(string: "redis") }
    }
}

@Suite("Reads of strict keys")
struct StrictReadTests {
    /// Each read is answered by the two nodes that are not isolated.
    @Test(arguments: [[2, 0, 1], [1, 0, 2], [0, 1, 0, 2]])
    func doNotGoBackAfterAFailedSet(isolated: [Int]) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("SET k old", in: cluster)
        try cluster.strandWrite(["SET k new"], of: "k")
        cluster.isolate([isolated[0]])
        try cluster.start(0)
        var replies: [String] = []
        for node in isolated {
            cluster.isolate([node])
            try cluster.wait(.seconds(8))
            replies.append(try cluster.ask(cluster.connect((node + 1) % 3), ["GET k"]))
        }
        #expect(replies.drop { $0 == "$3 old" }.allSatisfy { $0 == "$3 new" }, "\(replies)")
        #expect(replies.last == "$3 new")
    }

    /// The first key is created before the last one is deleted, so one of them exists at every moment.
    @Test(arguments: ["MGET", "EXISTS", "EVAL_RO"])
    func ofSeveralKeysShowOneMoment(command: String) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        let keys = try (0..<1_000).map { try (name("k\($0)"), "k\($0)") }.sorted { $0.0 < $1.0 }.map(\.1)
        let list = keys.joined(separator: " ")
        try converse("SET \(keys[999]) last", in: cluster)
        cluster.setLatency(.milliseconds(10))
        let reader = cluster.connect(0)
        reader.send([command == "EVAL_RO" ? "EVAL_RO \"EXISTS \(list)\" 0" : "\(command) \(list)"])
        try cluster.wait(.milliseconds(25))
        try converse("SET \(keys[0]) first\nDEL \(keys[999]) -> :1", in: cluster, on: cluster.connect(1))
        try #require(!reader.isAnswered)
        try cluster.wait(.seconds(10)) { reader.isAnswered }
        let reply = reader.take()
        #expect(
            command == "MGET" ? reply.hasPrefix("*1000 $5 first $-1") : reply.hasSuffix(":1"), "\(reply.prefix(99))")
    }

    @Test func ofUnchangedKeysTakeNoLocksAndRepeatOnlyWhatTheyMust() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("SET a 1 | SET b 2\nwait 100", in: cluster)
        let expected = [
            ("MGET a b -> *2 $1 1 $1 2", [false, false, true, true]),
            ("MGET a a -> *2 $1 1 $1 1", [false]),
            ("EVAL_RO \"GET a;GET b\" 1 a -> *2 $1 1 $1 2", [false, false, true]),
        ]
        for (line, heads) in expected {
            _ = cluster.takeRequests()
            try converse(line, in: cluster)
            let gets = cluster.takeGets()
            #expect(gets.map(\.headOnly) == heads && gets.allSatisfy { $0.lock == nil }, "\(line)")
        }
    }

    @Test(arguments: [false, true])
    func takeLocksIfATombstoneWasCollectedMeanwhile(writes: Bool) throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        let reader = cluster.connect(0)
        try cluster.send(reader, "EVAL_RO \"EXISTS a b;SLEEP 6000\" 2 a b")
        if writes { try converse("SET a 1\nDEL a", in: cluster, on: cluster.connect(1)) }
        try cluster.wait(.milliseconds(5_500))
        try #require(!cluster.storedNames.contains(name("a")))
        _ = cluster.takeRequests()
        try cluster.wait(.seconds(10)) { reader.isAnswered }
        #expect(reader.take() == "*1 :0")
        #expect(cluster.takeGets().contains { $0.lock != nil } == writes)
    }

    /// The lock may have been lost before the second command arrived, which only a write would reveal.
    @Test(arguments: [("LPOP k", "LPOP k", 2), ("SETNX k v", "DEL k", 2), ("INCR k", "INCR k", 1)])
    func serveALaterCommandOnlyIfTheBatchWrites(first: String, second: String, reads: Int) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        cluster.setLatency(.milliseconds(10))
        let clients = [cluster.connect(), cluster.connect()]
        for (client, command) in zip(clients, [first, second]) {
            client.send([command])
            try cluster.wait(.milliseconds(5))
        }
        try cluster.wait(.seconds(1))
        let replies = ["LPOP k": ["$-1", "$-1"], "DEL k": [":1", ":1"], "INCR k": [":1", ":2"]]
        #expect(clients.map { $0.take() } == replies[second])
        #expect(cluster.takeGets().count == reads)
    }

    @Test func aBlockingPopDoesNotTimeOutOnWhatWasKnownBeforeItBegan() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("BLPOP a b 0.01 -> *-1", in: cluster)
        // Node 0 does not hear that the list was filled.
        let owners = [1, 2]
        for node in owners { cluster.delayMessages(from: node, to: 0, for: .milliseconds(600)) }
        try converse("RPUSH b job -> :1", in: cluster, on: cluster.connect(1))
        try converse("BLPOP a b 0.01 -> *2 $1 b $3 job", in: cluster)
    }
}
