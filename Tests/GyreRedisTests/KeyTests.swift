import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Keys")
struct KeyTests {
    @Test func expire() throws {
        try converse(
            """
            TTL k | PTTL k | EXPIRE k 10 | PERSIST k -> :-2 :-2 :0 :0
            SETEX k 100 v | TTL k | PERSIST k | TTL k | PERSIST k -> +OK :100 :1 :-1 :0
            EXPIRE k 50 XX | EXPIRE k 50 GT | EXPIRE k 50 XX LT | EXPIRE k 50 NX | EXPIRE k 60 NX -> :0 :0 :0 :1 :0
            EXPIRE k 40 GT | EXPIRE k 60 GT XX XX | EXPIRE k 70 LT | PEXPIRE k 30000 lt | TTL k -> :0 :1 :0 :1 :30
            EXPIRE k -1 | GET k | PSETEX k 200 v -> :1 $-1 +OK
            wait 250
            GET k | EXISTS k | TTL k -> $-1 :0 :-2
            SETEX k 0 v -> -ERR invalid expire time in 'setex' command
            SETEX k 9223372036854775 v -> -ERR invalid expire time in 'setex' command
            SET k v | EXPIRE k 50 GT NX -> +OK -ERR NX and XX, GT or LT options at the same time are not compatible
            EXPIRE k 50 XX GT LT -> -ERR GT and LT options at the same time are not compatible
            EXPIRE k x WAT -> -ERR Unsupported option WAT
            PEXPIRE k 9223372036854775807 -> -ERR invalid expire time in 'pexpire' command
            EXPIRE k -9223372036854776 -> -ERR invalid expire time in 'expire' command
            PEXPIRE k 9223370000000000000 | GET k | EXPIRE k -9223372036854775 | GET k -> :1 $1 v :1 $-1
            RPUSH l e | EXPIRE l 100 | RPOPLPUSH l l | TTL l -> :1 :1 $1 e :100
            """)
    }

    @Test func areListedByPatternAndPageForEachDatabase() throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        try cluster.ask(client, (0..<50).map { "SET user:\($0) v" } + ["HSET other f v", "DEL user:7"])
        var (cursor, found) = ("0", Set<Substring>())
        repeat {
            let page = try cluster.ask(client, ["SCAN \(cursor) MATCH user:* COUNT 7"]).split(separator: " ")
            cursor = String(page[2])
            found.formUnion(page.filter { $0.hasPrefix("user:") })
        } while cursor != "0"
        #expect(found.count == 49)
        #expect(try cluster.ask(client, ["KEYS user:1?"]).hasPrefix("*10 "))
        try converse(
            """
            DBSIZE | KEYS [n-p]th* | KEYS nothing* -> :50 *1 $5 other *0
            SCAN 0 MATCH user:* COUNT 1000 MATCH other | SCAN 0 TYPE hash COUNT 1000 -> *2 $1 0 *1 $5 other *2 $1 0 *1 $5 other
            SELECT 3 | DBSIZE | RANDOMKEY | SET k three | RANDOMKEY | SELECT 0 | GET k -> +OK :0 $-1 +OK $1 k +OK $-1
            SCAN x | SCAN 9007199254740992 -> -ERR invalid cursor -ERR invalid cursor
            SCAN 0 COUNT | SCAN 0 COUNT 0 | SCAN 0 WAT 1 -> -ERR syntax error -ERR syntax error -ERR syntax error
            SELECT 16 | SELECT -1 -> -ERR DB index is out of range -ERR DB index is out of range
            FLUSHDB now | FLUSHDB | DBSIZE | SELECT 3 | DBSIZE -> -ERR syntax error +OK :0 +OK :1
            """, in: cluster)
    }

    /// With 40 fields the hash is a journal.
    @Test(
        arguments: [1, 40],
        [
            "EXISTS h -> :0", "TYPE h -> +none", "TTL h -> :-2", "DEL h -> :0", "GET h -> $-1",
            "SET h v NX | GET h -> +OK $1 v", "SETNX h v -> :1",
            "EXPIRE h 10 -> :0", "INCR h | GET h -> :1 $1 1", "RPUSH h e | TYPE h -> :1 +list",
            "RENAME h i -> -ERR no such key",
            "HSET h g v | HGETALL h | TTL h -> :1 *2 $1 g $1 v :-1", "wait 300\nKEYS * | DBSIZE -> *0 :0",
        ])
    func aHashIsGoneWithItsLastField(fields: Int, then: String) throws {
        let cluster = try RedisCluster()
        let names = (0..<fields).map { "field\($0)" }
        try converse(
            """
            HSET h \(names.joined(separator: " v ")) v | EXPIRE h 1000
            HPEXPIRE h 500 FIELDS \(fields) \(names.joined(separator: " "))
            EXISTS h | HLEN h -> :1 :\(fields)
            """, in: cluster)
        if !then.hasPrefix("wait") {
            try cluster.kill(0)
            try cluster.start(0)
        }
        try converse("wait 3000\n" + then, in: cluster)
    }

    @Test(arguments: [1, 3], [1, 400]) func aHashLeavesTheListingsAfterARestart(nodes: Int, fields: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        let names = (0..<fields).map { "field\($0)" }
        for key in ["gone", "later", "kept"] {
            try converse(
                """
                HSET \(key) \(names.joined(separator: " v ")) v | EXPIRE \(key) 1000
                HEXPIRE \(key) \(key == "later" ? 60 : 2) FIELDS \(fields) \(names.joined(separator: " "))
                """, in: cluster)
        }
        try converse("HPERSIST kept FIELDS 1 field0", in: cluster)
        for node in 0..<nodes { try cluster.kill(node) }
        for node in 0..<nodes { try cluster.start(node) }
        try converse("wait 20000\nDBSIZE -> :2\nwait 45000\nKEYS * | DBSIZE -> *1 $4 kept :1", in: cluster)
    }

    /// As a node whose clock is far behind is shown a deleted key, and any node a list that two sides have emptied between them.
    @Test func whatIsLeftOfADeleteDoesNotExistAndPassesOnNoTTL() throws {
        let now = WallTime(milliseconds: 1_000)
        for (metadata, value) in [
            (Counter.ending, ByteBuffer()), (Collection.Kind.list.metadata, Collection(.list).encoded),
        ] {
            var siblings = Siblings()
            let dot = Dot(node: NodeID(rawValue: 1), counter: 1)
            siblings.put(
                Version(dot: dot, time: .zero, expiry: WallTime(milliseconds: 2_000), metadata: metadata, value: value),
                seen: .blind)
            var key = try KeyState(.found(record: siblings.encoded), name("k"), at: now)
            #expect(!key.exists)
            try key.change(.list) { $0.push([value], isFront: true) { 1 } }
            #expect(key.exists && key.ttl == nil && key.isFilled)
        }
    }

    @Test func nothingIsAnArrayWhereRedisSaysSo() throws {
        let lines = """
            LPOP none | LPOP none 2 | BLPOP none 0.01 | LMPOP 1 none LEFT | BZPOPMIN a b 0.01 | BLMOVE a b LEFT LEFT 0.01
            WATCH k | SET k 1 | MULTI | EXEC
            """.split(separator: "\n")
        try converse(
            """
            \(lines[0]) -> $-1 *-1 *-1 *-1 *-1 *-1
            \(lines[1]) -> +OK +OK +OK *-1
            HELLO 3
            \(lines[0]) -> _ _ _ _ _ _
            \(lines[1]) -> +OK +OK +OK _
            """)
    }
}
