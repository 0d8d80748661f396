import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

extension RedisCluster {
    /// The counters of a node's status.
    fileprivate func status(of node: Int) throws -> NodeStatus? {
        if case .status(let status) = try self.ask(.admin(.status), at: node) { status } else { nil }
    }

    fileprivate func ask(_ node: Int, _ commands: String...) throws -> String {
        try self.ask(self.connect(node), commands)
    }
}

private func numbers(in replies: String) -> [Int] {
    replies.split(separator: " ").compactMap { Int($0.trimmingPrefix(":")) }
}

@Suite("Atomic commits")
struct AtomicCommitTests {
    /// A node that starts later is one that never does as far as the others can tell, who read and change the keys without it.
    @Test(
        "leave an element in one place, at whichever step a node loses its power",
        arguments: TestSize.choose(short: [0, 1], long: [0, 1, 2]), [true, false])
    func sweep(victim: Int, startsAtOnce: Bool) throws {
        let cluster = try RedisCluster(nodes: 3, seed: UInt64(victim + 1))
        let (witness, filler) = ((victim + 1) % 3, String(repeating: "x", count: 200))
        var outcomes: Set<[Int]> = []
        for step in 1... {
            let (a, b, c, d) = ("a\(step)", "b\(step)", "c\(step)", "d\(step)")
            // The source is a journal, so that its record is a tail.
            _ = try cluster.ask(0, "RPUSH \(a) job \(filler)", "SET \(c) v")
            try cluster.wait(.milliseconds(50))
            let client = cluster.connect(0)
            client.send([step.isMultiple(of: 2) == startsAtOnce ? "LMOVE \(a) \(b) LEFT LEFT" : "RENAME \(c) \(d)"])
            guard try cluster.cutPower(of: victim, afterSteps: step, within: .milliseconds(60)) else { break }
            if startsAtOnce { try cluster.start(victim) }
            let look = ["MULTI", "LLEN \(a)", "LLEN \(b)", "EXISTS \(c)", "EXISTS \(d)", "EXEC"]
            let cutAt = cluster.now
            let early = numbers(in: try cluster.ask(cluster.connect(witness), look))
            #expect(cluster.now.since(cutAt) <= .milliseconds(2_200), "step \(step)")
            try cluster.wait(.seconds(1))
            let found = numbers(in: try cluster.ask(cluster.connect(witness), look))
            for seen in [early, found] {
                try #require([[2, 0, 1, 0], [1, 1, 1, 0], [2, 0, 0, 1]].contains(seen), "step \(step): \(seen)")
            }
            let reply = client.take()
            if victim != 0 || !reply.isEmpty {
                #expect(["$3 job", "+OK"].contains(reply) && found != [2, 0, 1, 0], "step \(step): \(reply)")
            }
            outcomes.insert(found)
            _ = try cluster.ask(witness, "RPUSH \(a) later", "DEL \(c) \(d)")
            try cluster.start(victim)
            try cluster.wait(.milliseconds(startsAtOnce ? 1_500 : 2_500))
            #expect(
                numbers(in: try cluster.ask(cluster.connect(victim), look)) == [found[0] + 1, found[1], 0, 0],
                "step \(step)")
        }
        #expect(outcomes.count == (victim == 0 ? 3 : 2))
        try cluster.wait(.seconds(2))
        #expect((0..<3).map(cluster.transactionRecords) == [0, 0, 0])
    }

    @Test func collectEveryIncrementBesideThem() throws {
        let cluster = try RedisCluster(nodes: 3)
        let counters = (0..<3).map(cluster.connect)
        var collected = 0
        for round in 0..<21 {
            if round < 20 {
                for client in counters { client.send(["INCR hits"]) }
            } else {
                try cluster.wait(.seconds(1))
            }
            let found = numbers(in: try cluster.ask(round % 3, "MULTI", "GET hits", "DEL hits", "INCR flushes", "EXEC"))
            if found.count == 3 { collected += found[0] }
        }
        #expect(collected == 60)
    }

    @Test(arguments: ["0", "1 own", "2 own other"])
    func lockKeysThatAScriptHasNotNamed(keys: String) throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("SADD s 0 1 2", in: cluster)
        let clients = (0..<3).map(cluster.connect)
        for (index, client) in clients.enumerated() {
            client.send(["EVAL \"SREM s \(index);SCARD s\" " + keys.replacing(" o", with: " \(index)")])
        }
        try cluster.wait(.seconds(1))
        #expect(clients.map { $0.take() }.sorted() == ["*2 :1 :0", "*2 :1 :1", "*2 :1 :2"])
    }

    @Test func letAPlainWriteGoNext() throws {
        let cluster = try RedisCluster(nodes: 3)
        let (slow, plain) = (cluster.connect(0), cluster.connect(2))
        try cluster.send(slow, "EVAL \"MSET a 1 b 1;SLEEP 1500\" 2 a b")
        try cluster.send(plain, "SET a 2")
        try converse("GET a -> $-1", in: cluster)
        #expect(!plain.isAnswered)
        try converse("wait 1500\nMGET a b -> *2 $1 2 $1 1", in: cluster)
    }

    @Test func areListedAndFlushedOnceTheyAreAcknowledged() throws {
        try converse(
            "MSET a 1 b 1 | DBSIZE | MSET c 1 d 1 | FLUSHDB | EXISTS a b c d -> +OK :2 +OK +OK :0",
            in: RedisCluster(nodes: 3))
    }

    /// The key counts of an owner must include a transaction that it has only prepared.
    @Test func areFoundInASparseDatabaseOnceTheyAreAcknowledged() throws {
        let cluster = try RedisCluster(nodes: 6)
        for number in 0..<6 {
            let keys = "a\(number) b\(number)"
            let write = "MSET a\(number) 1 b\(number) 1"
            let connection = cluster.connect(number)
            #expect(try cluster.ask(connection, [write, "KEYS *"]).hasPrefix("+OK *2 "))
            try converse(
                "DEL \(keys) | \(write) | FLUSHDB | EXISTS \(keys) -> :2 +OK +OK :0", in: cluster, on: connection)
        }
    }

    @Test(arguments: [2, 10])
    func takeTwoRoundTripsOnThreeNodes(count: Int) throws {
        let cluster = try RedisCluster(nodes: 3)
        cluster.setLatency(.milliseconds(25))
        let (keys, began) = ((0..<count).map { "k\($0)" }, cluster.now)
        #expect(try cluster.ask(cluster.connect(), ["MULTI"] + keys.map { "INCR \($0)" } + ["EXEC"]).hasSuffix(":1 :1"))
        #expect(cluster.now.since(began).wholeMilliseconds / 50 == 2)
    }

    @Test func thatWaitForTheSameKeysRunAsOneAndFailAlone() throws {
        let cluster = try RedisCluster(nodes: 3)
        let clients = (0..<24).map { _ in cluster.connect() }
        for client in clients { client.send(["MULTI", "INCR a", "INCR b", "EXEC"]) }
        try cluster.wait(.seconds(1))
        #expect(clients.map { numbers(in: $0.take()) } == (1...24).map { [$0, $0] })
        #expect(try cluster.status(of: 0)?.counters["transactions_committed"] == 1)
        for index in 0..<4 {
            clients[index].send(["MULTI", "INCR a", index == 2 ? "SETRANGE b 40000000 x" : "INCR b", "EXEC"])
        }
        try converse("wait 1000\nMGET a b -> *2 $2 27 $2 27", in: cluster)
        #expect(clients.prefix(4).map { $0.take().contains("-TOOLARGE") } == [false, false, true, false])
    }

    @Test(
        "notice that a watched key was set and deleted, also when its tombstone is gone", arguments: [false, true],
        [(4, 0), (4, 1), (4, 2), (4, 3), (3, 0), (3, 1)])
    func watchOfAMissingKey(collects: Bool, place: (nodes: Int, node: Int)) throws {
        let cluster = try RedisCluster(nodes: place.nodes, collects: collects)
        let (before, after) = (cluster.connect(place.node), cluster.connect(place.node))
        try converse("WATCH k", in: cluster, on: before)
        try converse("SET k v\nDEL k", in: cluster)
        try converse("WATCH k", in: cluster, on: after)
        // An end mark rests for three seconds. It is collected while transactions run.
        if collects { try cluster.wait(.milliseconds(2_900)) }
        let (busy, end) = (cluster.connect(1), cluster.now.advanced(by: .seconds(collects ? 1 : 0)))
        while cluster.now < end { try cluster.ask(busy, ["MSET x 1 y 1"]) }
        #expect((try cluster.ask(.get(GetRequest(name: name("k")))) == .notFound(context: VersionVector())) == collects)
        try converse("MULTI | SET j 1 | EXEC -> +OK +QUEUED *-1", in: cluster, on: before)
        try converse("MULTI | SET j 1 | EXEC -> +OK +QUEUED *1 +OK", in: cluster, on: after)
    }

    @Test(arguments: [1, 4])
    func noticeASiblingWithAnEarlierDate(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        let client = cluster.connect()
        try converse("SET k v | WATCH k", in: cluster, on: client)
        var put = PutRequest(
            id: RequestID(client: 1, sequence: 1), name: try name("k"), seen: .blind, value: ByteBuffer(string: "w"))
        put.time = .zero
        _ = try cluster.ask(.put(put))
        try converse("MULTI | SET k x | EXEC | GET k -> +OK +QUEUED *-1 $1 v", in: cluster, on: client)
    }

    @Test func thatStayOpenAreNamedAndEndWhenTheirDecidersAreBack() throws {
        let cluster = try RedisCluster(nodes: 3)
        cluster.setLatency(.milliseconds(10))
        let client = cluster.connect()
        client.send(["MSET a 1 b 1"])
        try cluster.wait(.seconds(1)) { cluster.transactionRecords(of: 0) > 0 }
        for node in 0..<3 { try cluster.kill(node) }
        try cluster.start(0)
        try cluster.wait(.seconds(3))
        let transactions = try #require(try cluster.status(of: 0)).transactions
        #expect(transactions.open == 1 && transactions.waits.count == 2)
        #expect(try cluster.ask(.get(GetRequest(name: name("a"), reads: .one))) == .notFound(context: VersionVector()))
        try cluster.start(1)
        try converse("wait 3000\nMGET a b -> *2 $-1 $-1", in: cluster)
        #expect(try cluster.status(of: 0)?.transactions.open == 0)
    }

    @Test(arguments: [3, 5])
    func areRefusedWholeWhereOneKeyCannotBeWritten(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        for node in nodes / 2..<nodes { try cluster.kill(node) }
        try cluster.wait(.seconds(10))
        let replies = try (0..<30).map { try cluster.ask(0, "MULTI", "INCR c\($0)", "INCR d\($0)", "EXEC") }
        let refused = replies.count { $0.contains("+QUEUED -UNAVAILABLE") }
        #expect(refused > 0 && refused + replies.count { $0.hasSuffix("*2 :1 :1") } == 30, "\(replies)")
    }

    @Test(arguments: [(true, false), (false, false), (false, true)])
    func aLockHasOneWinnerAcrossAPartitionWithoutFallbacks(isSloppy: Bool, asksOne: Bool) throws {
        let cluster = try RedisCluster(nodes: 5)
        let changes: [BucketChange] = [.sloppy(isSloppy)] + (asksOne ? [.reads(.one), .writes(.one)] : [])
        _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), changes)))
        try cluster.wait(.seconds(1))
        cluster.isolate([0, 1])
        try cluster.wait(.seconds(12))
        func winners(_ command: (Int) -> String) throws -> Set<Int> {
            Set(
                try (0..<20).map { key in
                    try [0, 4].count { ["+OK", ":1"].contains(try cluster.ask($0, command(key))) }
                })
        }
        #expect(try winners { "SET k\($0) v NX" } == (isSloppy ? [1, 2] : [1]))
        #expect(try winners { "MSETNX a\($0) v b\($0) v" }.max() == (isSloppy ? 2 : 1))
        #expect((try cluster.status(of: 0)?.counters["transactions_not_atomic"] != 0) == isSloppy)
    }
}
