import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

/// `Tests/integration/redis/test_same_replies.py` compares many more replies with those of a real Redis.
@Suite("Strings and counters")
struct StringTests {
    @Test func areSetAndRead() throws {
        try converse(
            """
            GET k | SET k v | get k | STRLEN k | STRLEN no | TYPE k | TYPE no -> $-1 +OK $1 v :1 :0 +string +none
            SETNX k w | SETNX n w | GETSET k w | GETSET m w | GETDEL k | GETDEL k | GET k -> :0 :1 $1 v $-1 $1 w $-1 $-1
            EXISTS k n n m | DEL k n n | UNLINK m n | EXISTS m -> :3 :1 :1 :0
            MSET a 1 b 2 a 3 | MGET a no b | MGET a -> +OK *3 $1 3 $-1 $1 2 *1 $1 3
            SET "" v -> -ERR a key must be 1 to 4096 bytes long, not 0
            GET \(String(repeating: "k", count: 4_097)) -> -ERR a key must be 1 to 4096 bytes long, not 4097
            GET a b -> -ERR wrong number of arguments for 'get' command
            MSET a b c -> -ERR wrong number of arguments for 'mset' command
            NOPE a -> -ERR unknown command 'NOPE', with args beginning with: 'a'\u{20}
            """)
    }

    @Test func takeEveryOptionOfSet() throws {
        try converse(
            """
            SET k v XX | SET k v NX | SET k w NX | SET k w XX | SET k x GET | SET new x get -> $-1 +OK $-1 +OK $1 w $-1
            SET k y NX GET | GET k | SET k x EX 100 | TTL k | SET k y KEEPTTL | TTL k | GET k -> $1 x $1 x +OK :100 +OK :100 $1 y
            SET k z | TTL k | SET k z PX 100000 | TTL k | SET k z EXAT 1 | GET k -> +OK :-1 +OK :100 +OK $-1
            SET k z EXAT 9223372036854775 | SET k z PXAT 9223372036854775807 | GET k -> +OK +OK $1 z
            """)
    }

    @Test(arguments: [
        (["EX", "NX XX", "EX 1 PX 1", "EX 1 KEEPTTL", "WAT"], "syntax error"),
        (
            [
                "EX 0", "EX -1", "EX 9223372036854775807", "EX 9223372036854775", "PX 9223372036854775807",
                "EXAT 9223372036854776",
            ],
            "invalid expire time in 'set' command"
        ), (["EX 1.5", "PX x"], "value is not an integer or out of range"),
    ])
    func refuseOptionsWithoutEffect(options: [String], error: String) throws {
        try converse(options.map { "SET k v \($0) | EXISTS k -> -ERR \(error) :0" }.joined(separator: "\n"))
    }

    /// Alone these go without a lock; in a transaction the handler runs.
    @Test(arguments: [
        "GET k", "GET none", "GET list", "MGET k none list", "SET k w", "SET list w", "SET k w EX 50",
        "SET none w PXAT 9000000000000",
        "SETEX k 50 w", "PSETEX list 50000 w", "SETEX k 0 w", "MSET list 2 list 3",
    ])
    func plainRequestsDoWhatTheirHandlersDo(command: String) throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        let outcomes = try [[command], ["WATCH other", "MULTI", command, "EXEC"]].map { commands in
            try cluster.ask(client, ["DEL k none list", "SET k v EX 100", "RPUSH list e"])
            let reply = try cluster.ask(client, commands).replacing("+OK +OK +QUEUED *1 ", with: "")
            return try reply
                + cluster.ask(client, ["k", "none", "list"].flatMap { ["TYPE \($0)", "MGET \($0)", "TTL \($0)"] })
        }
        #expect(outcomes[0] == outcomes[1])
        _ = cluster.takeRequests()
        try cluster.ask(client, [command])
        #expect(
            !cluster.takeRequests().contains { if case .get(let get) = $0.request { get.lock != nil } else { false } })
    }

    /// Some of these writes are forwarded to an owner, and some wait for an earlier command.
    @Test(arguments: [3, 5], ["EXAT 4102444800", "PXAT 4102444800000"])
    func aDelayDoesNotPostponeAnAbsoluteExpiry(nodes: Int, option: String) throws {
        let cluster = try RedisCluster(nodes: nodes)
        for node in 0..<nodes {
            let client = cluster.connect(node)
            for earlier in [[], ["GET k"], ["INCR k"]] {
                try cluster.ask(client, earlier + ["SET k 1 \(option)"])
                #expect(try cluster.ask(client, ["PEXPIRETIME k"]) == ":4102444800000")
            }
        }
    }

    @Test(arguments: [3, 5])
    func anAbsoluteExpiryKeepsTheOrderOfStrictSets(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes, isStrict: true)
        for node in 0..<nodes {
            let client = cluster.connect(node)
            try cluster.ask(client, ["SET k 1", "SET k 2", "SET k 3 EXAT 4102444800", "SET k 4"])
            #expect(try cluster.ask(client, ["GET k", "TTL k"]) == "$1 4 :-1")
        }
    }

    /// The first may be refused by the owner of before, and reach the next one after the second.
    @Test func setOneKeyInTurnWhileTheRingChanges() throws {
        let cluster = try RedisCluster(nodes: 2)
        func momentsOfThreeWrites() throws -> Int {
            _ = cluster.takeRequests()
            #expect(try cluster.ask(cluster.connect(1), ["SET k 1", "SET other 1", "SET k 2"]) == "+OK +OK +OK")
            return Set(cluster.takeRequests().map(\.at)).count
        }
        #expect(try momentsOfThreeWrites() == 1)
        try cluster.beginLeaving(1)
        #expect(try momentsOfThreeWrites() == 2)
    }

    @Test(arguments: [1, 3])
    func countAcrossAll64Bits(nodes: Int) throws {
        let (least, most) = (Int64.min, Int64.max)
        try converse(
            """
            SET n \(least) -> +OK
            INCRBY n \(most) -> :-1
            INCRBY n \(most) -> :\(most - 1)
            GET n | INCR n | INCR n | GET n -> $19 \(most - 1) :\(most) -ERR increment or decrement would overflow $19 \(most)
            DECRBY n \(most) | DECRBY n \(most) | GET n -> :0 :\(-most) $20 \(-most)
            HSET h f \(least) -> :1
            HINCRBY h f \(most) -> :-1
            HINCRBY h f \(most) -> :\(most - 1)
            HGET h f -> $19 \(most - 1)
            HINCRBY h f -\(most) | HINCRBY h f -\(most) -> :-1 :\(least)
            HGET h f -> $20 \(least)
            """, in: RedisCluster(nodes: nodes))
    }

    /// HTTP and the Swift client count in this way.
    @Test func anIncrementWithoutALockKeepsTheTTLAndRefusesAnOverflow() throws {
        let cluster = try RedisCluster()
        try converse("SET k 5 EX 1000 | SET top \(Int64.max) | SET text abc | SADD set m", in: cluster)
        func increment(_ key: String) throws {
            var state = try KeyState(cluster.ask(.get(GetRequest(name: name(key)))), name(key), at: cluster.clusterTime)
            try state.increment(by: 1)
            _ = try cluster.ask(#require(try state.request(RequestID(client: 7, sequence: 1))))
        }
        try increment("k")
        #expect(throws: KeyError.overflow) { try increment("top") }
        #expect(throws: KeyError.notInteger) { try increment("text") }
        #expect(throws: KeyError.wrongType) { try increment("set") }
        try converse("GET k | TTL k -> $1 6 :1000", in: cluster)
    }
}
