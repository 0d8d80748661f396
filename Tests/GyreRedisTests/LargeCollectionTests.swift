import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

/// Collections on simulated nodes that become large at 2,000 bytes, and are full at 8,000.
@Suite("Large collections")
struct LargeCollectionTests {
    private static let limits = CollectionLimits(largeAboveBytes: 2_000, bytesMax: 8_000)

    private func cluster(nodes: Int = 5, spares: Int = 0) throws -> RedisCluster {
        try RedisCluster(nodes: nodes, spares: spares, isStrict: nodes > 3, limits: Self.limits)
    }

    /// Gives the hash `h` 100 fields of about 30 bytes.
    private func fill(_ cluster: RedisCluster) throws {
        try converse("HSET h " + (0..<100).map { "f\($0) value:\($0)" }.joined(separator: " "), in: cluster)
    }

    private func churn(_ cluster: RedisCluster, at node: Int = 0, count: Int = 80) throws {
        let connection = cluster.connect(node)
        for number in 0..<count { try converse("HSET h hot \(number)", in: cluster, on: connection) }
    }

    private func stored(_ key: String = "h", in cluster: RedisCluster) throws -> Version {
        try cluster.wait(.milliseconds(100))
        let records = cluster.records(of: try name(key))
        #expect(Set(records.map(\.versions)).count == 1)
        return try #require(records[0].versions.first)
    }

    private func setSloppy(_ isSloppy: Bool?, in cluster: RedisCluster) throws {
        _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [.sloppy(isSloppy)])))
        try cluster.wait(.seconds(3))
    }

    /// The same commands run in a cluster with the default limits, which rewrites the journals of these collections.
    @Test(arguments: TestSize.choose(short: UInt64(1)..<2, long: 0..<10))
    func randomCommandsGiveTheSameRepliesAsWithoutTrimming(seed: UInt64) throws {
        let clusters = try [self.cluster(), RedisCluster(nodes: 5, isStrict: true)]
        var random = SeededRandom(seed: seed)
        let members = (0..<130).map { "m\($0)" }
        // Each round makes the one before obsolete, so that trimming is under way when the random commands begin.
        for round in 1...5 {
            let scores = members.joined(separator: " \(round) ")
            let fill = [
                "SADD s \(members.joined(separator: " "))", "HSET h \(scores) \(round)", "ZADD z \(round) \(scores)",
            ]
            for cluster in clusters { try cluster.ask(cluster.connect(), fill) }
        }
        let entries = (1...60).map { "XADD x \($0) field some-longer-value" }
        for cluster in clusters { try cluster.ask(cluster.connect(), entries + ["XGROUP CREATE x g 0"]) }
        for number in 61..<TestSize.choose(short: 180, long: 400) {
            let member = "m\(random.below(150))"
            let all = [
                "SADD s \(member)", "SREM s \(member)", "SMOVE s t \(member)", "HINCRBY h \(member) 3",
                "HDEL h \(member)",
                "HSET h \(member) 7", "ZINCRBY z 2 \(member)", "ZREM z \(member)", "ZRANK z \(member)", "HSCAN h 0",
                "XADD x MAXLEN 60 \(number) field some-longer-value", "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS x >",
                "EXPIREAT s \(4_000_000_000 + number)", "PERSIST s", "TYPE h", "GET z", "COPY z y REPLACE",
            ]
            let commands = (0...random.below(3)).map { _ in all[Int(random.below(UInt64(all.count)))] }
            let sent = random.chance(1, in: 3) ? ["MULTI"] + commands + ["EXEC"] : commands
            let node = Int(random.below(5))
            let replies = try clusters.map { try $0.ask($0.connect(node), sent) }
            #expect(replies[0] == replies[1], "\(sent)")
        }
        let reads = ["SMEMBERS s", "HGETALL h", "ZRANGE z 0 -1 WITHSCORES", "ZRANGE y 0 -1", "XRANGE x - +"]
        for node in 0..<5 {
            let replies = try clusters.map { try $0.ask($0.connect(node), reads) }
            #expect(replies[0] == replies[1])
        }
        for key in ["s", "h", "z", "x"] {
            let version = try self.stored(key, in: clusters[0])
            #expect(version.isLargeJournal && (version.journalStart.length > 0 || key == "s" || key == "x"), "\(key)")
            #expect(try !self.stored(key, in: clusters[1]).isLargeJournal)
        }
    }

    @Test func theJournalStaysShortAndIsNeverRewritten() throws {
        let cluster = try self.cluster()
        try self.fill(cluster)
        let first = try self.stored(in: cluster)
        for node in 0..<5 {
            try self.churn(cluster, at: node, count: 40)
            let version = try self.stored(in: cluster)
            #expect(version.journal?.name == first.journal?.name && version.journalBytes < 5_000)
        }
        #expect(try self.stored(in: cluster).journalStart.length > 3 * first.journalBytes)
        try cluster.restart()
        try cluster.wait(.seconds(10))
        for node in 0..<5 {
            try converse(
                "HINCRBY h n 1 | HLEN h | HGET h f0 -> :\(node + 1) :102 $7 value:0", in: cluster,
                on: cluster.connect(node))
        }
    }

    @Test func aNodeLoadsTheCollectionOnceAndWithoutALock() throws {
        let cluster = try self.cluster()
        try self.fill(cluster)
        let connections = (0..<3).map { _ in cluster.connect(4) }
        _ = cluster.takeRequests()
        let commands = [["HSET h a 1"], ["HGET h f1"], ["MULTI", "HSET h b 1", "INCR n", "EXEC"]]
        for (connection, sent) in zip(connections, commands) { connection.send(sent) }
        try cluster.wait(.seconds(1))
        #expect(connections.map { $0.take() } == [":1", "$7 value:1", "+OK +QUEUED +QUEUED *2 :1 :1"])
        var loads: [GetRequest] = []
        for case (_, .get(let get)) in cluster.takeRequests() where get.journal?.isPage == true || get.journal == .whole
        { loads.append(get) }
        #expect(loads.count == 1 && loads.allSatisfy { $0.lock == nil && $0.journal != .whole })
    }

    @Test func aTransactionOnOneKeyWaitsForTheLoad() throws {
        let cluster = try self.cluster()
        try self.fill(cluster)
        try converse("MULTI | HSET h a 1 | HLEN h | EXEC -> +OK +QUEUED +QUEUED *2 :1 :101", in: cluster)
    }

    /// The owner misses either a few tails, or all entries up to the new start.
    @Test(arguments: [3, 150], [false, true])
    func anOwnerThatMissedTailsCatchesUp(count: Int, isAskedFirst: Bool) throws {
        let cluster = try self.cluster()
        try self.fill(cluster)
        try self.churn(cluster)
        let owners = cluster.owners(of: try name("h"))
        let missed = try #require(try self.stored(in: cluster).journal)
        try cluster.kill(owners[2])
        try cluster.wait(.seconds(10))
        try self.churn(cluster, at: owners[0], count: count)
        let start = cluster.records(of: try name("h"))[0].versions[0].journalStart
        #expect((start.length > missed.length) == (count > 100))
        try cluster.start(owners[2])
        if isAskedFirst {
            try cluster.awaitLinks(of: owners[2])
            try converse(
                "HGET h hot -> $\("\(count - 1)".count) \(count - 1)", in: cluster, on: cluster.connect(owners[2]))
        }
        try cluster.wait(.seconds(20))
        #expect(try Collection(self.stored(in: cluster))?.count(at: 0) == 101)
    }

    @Test func aFullCollectionRefusesAdditionsAndBecomesOrdinaryWhenItShrinks() throws {
        let cluster = try self.cluster()
        try self.fill(cluster)
        let long = String(repeating: "x", count: 3_000)
        try converse("HSET h a \(long) -> :1", in: cluster)
        #expect(
            try cluster.ask(cluster.connect(), ["HSET h b \(long)"]).hasPrefix("-TOOLARGE the collection would exceed"))
        try converse("HLEN h | HDEL h a -> :101 :1", in: cluster)
        #expect(try self.stored(in: cluster).isLargeJournal)
        try converse("HDEL h \((0..<60).map { "f\($0)" }.joined(separator: " ")) | HLEN h -> :60 :40", in: cluster)
        #expect(try !self.stored(in: cluster).isLargeJournal)
    }

    /// Early releases stored collections of any size without marking them as large.
    @Test func aStoredJournalBecomesLargeWithoutARewrite() throws {
        let cluster = try RedisCluster(nodes: 3)
        try self.fill(cluster)
        try self.churn(cluster, count: 5)
        #expect(try !self.stored(in: cluster).isLargeJournal)
        let before = try self.stored(in: cluster).journal
        cluster.limitCollections(to: Self.limits)
        try cluster.restart()
        try cluster.wait(.seconds(10))
        try self.churn(cluster)
        let version = try self.stored(in: cluster)
        #expect(version.journal?.name == before?.name && version.journalStart.length > 0)
        try converse("HLEN h -> :101", in: cluster, on: cluster.connect(1))
    }

    @Test func inAvailableModeALargeCollectionCanOnlyBeReadOrDeleted() throws {
        let cluster = try self.cluster()
        try self.fill(cluster)
        try converse("COPY h other -> :1", in: cluster)
        try self.setSloppy(true, in: cluster)
        for node in 0..<5 {
            let reply = try cluster.ask(cluster.connect(node), ["HSET h a 1"])
            #expect(reply.hasPrefix("-TOOLARGE") && reply.contains("strict bucket"))
            try converse("HLEN h -> :100", in: cluster, on: cluster.connect(node))
        }
        try converse("DEL other | COPY h new | HSET new a 1 -> :1 :1 :1", in: cluster)
        #expect(try !self.stored("new", in: cluster).isLargeJournal)
        try self.setSloppy(nil, in: cluster)
        try converse("HSET h a 1 -> :1", in: cluster)
    }

    @Test func aPlainGetIsRefusedAndARestoredValueBecomesLarge() throws {
        let cluster = try self.cluster()
        var hash = Collection(.hash)
        for number in 0..<100 { hash.put(ByteBuffer(string: "f\(number)"), ByteBuffer(string: "value")) }
        var put = PutRequest(
            id: RequestID(client: 9, sequence: 1), name: try name("h"), seen: .overwrite, value: hash.encoded,
            metadata: Collection.Kind.hash.metadata)
        put.skipsClientLimits = true
        guard case .stored = try cluster.ask(.put(put)) else { return #expect(Bool(false), "the put is stored") }
        #expect(try self.stored(in: cluster).journalWindow?.liveBytes ?? 0 >= hash.bytes)
        #expect(try cluster.ask(.get(GetRequest(name: try name("h")))) == .failed(.longList))
        try converse("HSET h a 1 | HLEN h -> :1 :101", in: cluster)
    }

    @Test func aJoiningNodeGetsTheTrimmedJournal() throws {
        let cluster = try self.cluster(nodes: 4, spares: 1)
        let keys = (0..<6).map { "h\($0)" }
        try self.fill(cluster)
        for key in keys { try converse("COPY h \(key)", in: cluster) }
        try cluster.beginJoin()
        let fields = (0..<20).map { "f\($0) value" }.joined(separator: " ")
        for number in 25..<40 {
            for key in keys { try converse("HSET \(key) hot \(number) \(fields)", in: cluster) }
        }
        try cluster.wait(.seconds(60))
        #expect(try keys.contains { try cluster.owners(of: name($0)).contains(4) })
        for key in keys {
            #expect(try self.stored(key, in: cluster).journalStart.length > 0)
            try converse("HLEN \(key) | HGET \(key) hot -> :101 $2 39", in: cluster, on: cluster.connect(4))
        }
    }
}
