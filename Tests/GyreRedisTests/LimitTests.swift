import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

/// Simulated nodes have 256 MiB.
@Suite("Limits hold on every route")
struct LimitTests {
    private static let overloaded = "-OVERLOADED the node has reached a resource limit; try again later"

    /// The reply of `EXEC`.
    private func exec(_ commands: [String], in cluster: RedisCluster, on connection: SimConnection? = nil) throws
        -> String
    {
        let connection = connection ?? cluster.connect()
        try cluster.ask(connection, ["MULTI"] + commands)
        return try cluster.ask(connection, ["EXEC"])
    }

    private func letters(_ count: Int) -> String { String(repeating: "a", count: count) }

    // MARK: - Memory

    @Test func repliesOfATransactionCountAsTheyArise() throws {
        let cluster = try RedisCluster()
        try converse("SETRANGE k 1048575 x\nSTRLEN k -> :1048576", in: cluster)
        // The string is a journal, whose cached copy counts as memory too.
        let cached = cluster.memory(of: 0)
        let came = try self.exec(["SET a 1"] + Array(repeating: "GET k", count: 300), in: cluster)
        #expect(came.prefix(100) == Self.overloaded)
        try converse("EXISTS a -> :0", in: cluster)
        #expect(cluster.memory(of: 0) == cached)
    }

    @Test func aWriteIsUndoneWhenItsReplyHasNoRoom() throws {
        let cluster = try RedisCluster()
        for number in 1...2 {
            let value = "\(number)" + self.letters(50_000)
            try converse(
                "RPUSH l \(value) | SADD s \(value) | ZADD z 1 \(value) | XADD x \(number)-1 f \(value)", in: cluster)
        }
        try converse("XGROUP CREATE x g 0", in: cluster)
        cluster.takeMemory(256 << 20, of: 0)
        for command in [
            "LPOP l 2", "SPOP s 2", "ZPOPMIN z 2", "XREADGROUP GROUP g c STREAMS x >", "BLMPOP 0.1 1 l LEFT COUNT 2",
        ] {
            #expect(try cluster.ask(cluster.connect(), [command]).prefix(100) == Self.overloaded, "\(command)")
        }
        // Commands that share the write of a refused one take effect once.
        try converse("RPUSH l a | LPOP l 2 | RPUSH l b -> :3 \(Self.overloaded) :4", in: cluster)
        try converse("LLEN l | SCARD s | ZCARD z | XPENDING x g -> :4 :2 :2 *4 :0 $-1 $-1 *-1", in: cluster)
    }

    @Test(arguments: [
        "SETBIT new 8000000 1", "SETRANGE new 1000000 x", "BITFIELD new SET u8 8000000 1", "SETBIT old 8000000 1",
        "RENAME old new",
    ])
    func aWriteThatIsLargerThanItsRequestNeedsMemory(_ command: String) throws {
        let cluster = try RedisCluster()
        try converse("SETRANGE old 199999 x", in: cluster)
        cluster.takeMemory(256 << 20, of: 0)
        try converse("\(command) -> \(Self.overloaded)", in: cluster)
        try converse("INCR a | \(command) | INCR b -> :1 \(Self.overloaded) :1", in: cluster)
        #expect(try self.exec([command], in: cluster) == Self.overloaded)
        try converse("EXISTS new | STRLEN old | SETBIT old 7 1 -> :0 :200000 :0", in: cluster)
        cluster.takeMemory(-(256 << 20), of: 0)
        try converse(command, in: cluster)
    }

    @Test func blockedConsumersTakeTurnsInTheMemory() throws {
        let cluster = try RedisCluster()
        let consumers = (0..<12).map { _ in cluster.connect() }
        for (group, consumer) in consumers.enumerated() {
            try converse("XGROUP CREATE x g\(group) 0 MKSTREAM", in: cluster)
            try cluster.send(consumer, "XREADGROUP GROUP g\(group) c BLOCK 0 STREAMS x >")
        }
        cluster.takeMemory(255 << 20, of: 0)
        var most = 0
        cluster.connect().send(["MULTI"] + (1...3).map { "XADD x \($0)-1 f " + self.letters(50_000) } + ["EXEC"])
        try cluster.wait(.seconds(5)) {
            most = max(most, cluster.memory(of: 0))
            return false
        }
        #expect(most > (255 << 20) + 700_000 && most <= (256 << 20) + 100_000)
        for consumer in consumers { #expect(consumer.take().prefix(22) == "*1 *2 $1 x *3 *2 $3 1-") }
    }

    @Test func aStreamThatIsNamedAgainCountsByItsWork() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        try cluster.ask(
            connection,
            (1...500).map { "XADD x \($0)-1 f v" } + ["XGROUP CREATE x g 0", "XREADGROUP GROUP g other STREAMS x >"])
        func read(times: Int) throws -> String {
            let streams = String(repeating: " x", count: times) + String(repeating: " 0", count: times)
            return try cluster.ask(connection, ["XREADGROUP GROUP g c STREAMS" + streams])
        }
        #expect(try read(times: 8_000).prefix(60).hasPrefix("-TOOLARGE a read can scan at most 100000 entries"))
        #expect(try read(times: 2) == "*2 *2 $1 x *0 *2 $1 x *0")
    }

    /// A single node is strict, so each command also checks the version of the key.
    @Test(arguments: [(1, 4), (4, 2)])
    func aKeyThatIsNamedAgainIsReadOnce(nodes: Int, reads: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try converse("SET a 1 | SET b 2", in: cluster)
        _ = cluster.takeRequests()
        try converse("MGET a b none a a | EXISTS a b none a -> *5 $1 1 $1 2 $-1 $1 1 $1 1 :3", in: cluster)
        #expect(cluster.takeRequests().count { $0.request.name == (try? name("a")) } == reads)
    }

    @Test func aReplyIsWholeOrAnError() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        let tooLong = "-TOOLARGE the reply would exceed the limit of 512 MiB; nothing was changed"
        try converse("SADD s \(self.letters(60_000)) | SADD t a | HSET h a 1 | ZADD z 1 a", in: cluster)
        #expect(try cluster.ask(connection, ["SRANDMEMBER s -10000"]).prefix(100) == tooLong)
        #expect(try self.exec(["SRANDMEMBER s -10000"], in: cluster).prefix(100) == tooLong)
        for command in ["SRANDMEMBER t", "HRANDFIELD h", "ZRANDMEMBER z"] {
            let came = try cluster.ask(connection, [command + " -1048577"])
            #expect(came.prefix(100) == "-TOOLARGE a negative count can request at most 1048576 members")
        }
    }

    @Test func aTransactionStopsGrowingAtItsLimit() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        try converse("WATCH k0", in: cluster, on: connection)
        // The last command would be refused with other words.
        let commands = (0..<9).map { "SETRANGE k\($0) 8388607 x" } + ["SETRANGE k0 33554432 x"]
        #expect(try self.exec(commands, in: cluster, on: connection).hasPrefix("-TOOLARGE a transaction or script"))
        try converse("EXISTS k0 k8 -> :0", in: cluster)
        #expect(cluster.memory(of: 0) == 0)
    }

    @Test func repliesThatWaitForAnEarlierOneCount() throws {
        // Only in available mode do reads finish before an earlier write of another key.
        let cluster = try PipelineMode.available.cluster()
        try converse("SETRANGE k 1048575 x", in: cluster)
        let (holder, connection) = (cluster.connect(), cluster.connect())
        try cluster.send(holder, "EVAL 'SLEEP 1000' 1 a")
        try cluster.send(connection, "INCR a", "GET k", "GET k")
        #expect(cluster.memory(of: 0) > 2 << 20)
        try cluster.wait(.seconds(2))
        #expect(cluster.memory(of: 0) == 0)
    }

    @Test(arguments: [true, false]) func aLargeTransactionIsNotKeptOpen(isQueue: Bool) throws {
        let cluster = try RedisCluster()
        let (large, small) = (cluster.connect(), cluster.connect())
        let keys = (0..<600).map { "k\($0)" }.joined(separator: " ")
        try converse(isQueue ? "MULTI | DEL \(keys)" : "WATCH \(keys)", in: cluster, on: large)
        try converse("WATCH k | MULTI | SET k 1\nwait 59000", in: cluster, on: small)
        #expect(cluster.memory(of: 0) > 64 << 10)
        try cluster.wait(.seconds(2))
        #expect(cluster.memory(of: 0) < 1_024)
        try converse(
            """
            \(isQueue ? "" : "MULTI | ")SET a 1
            EXEC -> -EXECABORT Transaction discarded because it held more than 64 KiB of memory for more than 60 seconds.
            MULTI | EXISTS a | EXEC -> +OK +QUEUED *1 :0
            """, in: cluster, on: large)
        try converse("EXEC -> *1 +OK", in: cluster, on: small)
    }

    @Test(arguments: ["PING", "DBSIZE"]) func anExecWaitsForItsReader(_ first: String) throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        try cluster.ask(connection, ["MULTI", first, "GET a", "CLIENT GETNAME", "CLIENT GETNAME"])
        connection.client.unreadBytes = 300 << 20
        try cluster.send(connection, "EXEC", "ECHO behind")
        #expect(!connection.take().contains("$-1"))
        connection.client.unreadBytes = 0
        try converse("PING -> $-1 $-1 $-1 $6 behind +PONG", in: cluster, on: connection)
        #expect(cluster.memory(of: 0) == 0)
    }

    // MARK: - Turns

    @Test(arguments: [true, false]) func aLongTransactionLetsOthersRunAndKeepsItsLocks(isAtomic: Bool) throws {
        let cluster = try isAtomic ? RedisCluster(nodes: 3) : .halved()
        let (long, other, rival) = (cluster.connect(), cluster.connect(), cluster.connect(1))
        let watched = try #require(
            (0..<100).map { "b\($0)" }.first {
                try isAtomic || Set(cluster.owners(of: name($0))).isSuperset(of: [2, 3])
            })
        try cluster.ask(long, ["WATCH \(watched)", "MULTI"] + Array(repeating: "INCR a", count: 2_800))
        cluster.splitWork()
        // For longer than a lease.
        try cluster.send(long, "EXEC")
        try converse("wait 2200\nINCR c -> :1", in: cluster, on: other)
        #expect(!long.isAnswered)
        try converse("INCR a -> :2801", in: cluster, on: rival)
        #expect(try cluster.ask(long, []).hasSuffix(":2799 :2800"))
        #expect(try cluster.statusCounter("transactions_not_atomic", of: 0) == (isAtomic ? 0 : 1))
    }

    @Test func aCommandWithVeryManyArgumentsKeepsItsPlace() throws {
        let cluster = try RedisCluster(nodes: 3)
        let connection = cluster.connect()
        func run(_ head: [String]) {
            let words = head.map { ByteBuffer(string: $0) } + repeatElement(ByteBuffer(string: "b"), count: 65_537)
            connection.client.run(CommandTable.find(Keyword(words[0])), Arguments(words))
        }
        try converse("SADD s a b | MULTI | SADD s c", in: cluster, on: connection)
        run(["SREM", "s"])
        try converse("SADD s b | EXEC -> +QUEUED +QUEUED *3 :1 :1 :1", in: cluster, on: connection)
        run(["SREM", "s"])
        try converse("SADD s d | SMEMBERS s -> :1 :1 *3 $1 a $1 c $1 d", in: cluster, on: connection)
        for command in ["SUNION", "SUBSCRIBE"] {
            run([command])
            #expect(connection.take() == "-TOOLARGE this command can name at most 65536 keys or channels")
        }
        #expect(cluster.memory(of: 0) == 0)
    }

    @Test func commandsOfOneKeyStayInOrderAcrossTurns() throws {
        let cluster = try RedisCluster(nodes: 3)
        cluster.splitWork()
        let came = try cluster.ask(cluster.connect(), Array(repeating: "INCR a", count: 300) + ["GET a"])
        #expect(came == (1...300).map { ":\($0) " }.joined() + "$3 300")
    }

    @Test func anExecEndsWithoutItsClient() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        try cluster.ask(connection, ["MULTI", "DBSIZE"] + Array(repeating: "INCR a", count: 600))
        cluster.splitWork()
        try cluster.send(connection, "EXEC")
        #expect(!connection.isAnswered)
        connection.close()
        try converse("wait 5000\nGET a -> $3 600", in: cluster)
        #expect(cluster.memory(of: 0) == 0)
    }

    @Test func aTransactionHasItsKeysForHalfAMinuteAtMost() throws {
        let cluster = try RedisCluster()
        let came = try self.exec(["SET a 1"] + Array(repeating: "EVAL 'SLEEP 9000' 0", count: 5), in: cluster)
        #expect(came == "-TOOLARGE the transaction exceeded the time limit of 30 seconds; nothing was changed")
        try converse("EXISTS a -> :0", in: cluster)
    }

    // MARK: - Keys that repeat, and patterns

    @Test func aKeyThatIsNamedAgainCountsAsInRedis() throws {
        let cluster = try RedisCluster()
        try converse(
            """
            SADD s a b | SADD t b | SADD long \(self.letters(60_000))
            SDIFF s t t | SDIFF s t s | SINTER s s t t -> *1 $1 a *0 *1 $1 b
            ZUNION 3 t t t WITHSCORES -> *2 $1 b $1 3
            """, in: cluster)
        let came = try cluster.ask(cluster.connect(), ["ZUNION 600" + String(repeating: " long", count: 600)])
        #expect(came.prefix(100) == "-TOOLARGE repeated input keys are limited to 32 MiB in total; list each key once")
    }

    @Test func aRefusedSubscriptionHasNoEffect() throws {
        let cluster = try RedisCluster()
        let (connection, long) = (cluster.connect(), ByteBuffer(repeating: 97, count: 65_537))
        func run(_ words: [ByteBuffer]) -> String {
            connection.client.run(CommandTable.find(Keyword(words[0])), Arguments(words))
            return connection.take()
        }
        for command in ["SUBSCRIBE", "PUBLISH"] {
            let words = [ByteBuffer(string: command), long, ByteBuffer(string: "a")]
            #expect(run(words) == "-ERR a channel name must be at most 65536 bytes long, not 65537")
        }
        let sets = String(repeating: "[]", count: 2_040)
        let patterns = ["PSUBSCRIBE"] + (0..<2_000).map { "\($0)" + sets }
        #expect(run(patterns.map { ByteBuffer(string: $0) }).prefix(100) == Self.overloaded)
        try converse("PUBSUB NUMPAT | PUBSUB CHANNELS -> :0 *0", in: cluster)
    }

    @Test func costlyPatternsAreRefusedOrLoseTheirSubscriber() throws {
        let cluster = try RedisCluster()
        let (costly, plain) = (cluster.connect(), cluster.connect())
        let (text, pattern) = (self.letters(60_000), "*" + self.letters(4_000) + "b*")
        try converse("SADD s \(text)", in: cluster)
        let came = try cluster.ask(cluster.connect(), ["SSCAN s 0 MATCH \(pattern)"])
        #expect(came == "-ERR the pattern takes too long to match; use a shorter pattern")
        try cluster.ask(costly, ["PSUBSCRIBE \(pattern)"])
        try cluster.ask(plain, ["PSUBSCRIBE a*", "SUBSCRIBE next"])
        // The second message waits for another turn, behind the first.
        cluster.receive(.published(channel: ByteBuffer(string: text), message: ByteBuffer(string: "one")), at: 0)
        cluster.receive(.published(channel: ByteBuffer(string: "next"), message: ByteBuffer(string: "two")), at: 0)
        #expect(plain.take().hasSuffix("$3 one"))
        try converse("wait 10\nPUBSUB NUMPAT -> :1", in: cluster)
        #expect(plain.take() == "*3 $7 message $4 next $3 two")
    }
}
