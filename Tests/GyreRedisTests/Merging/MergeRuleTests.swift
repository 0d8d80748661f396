import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("The six rules of merging")
struct MergeRuleTests {
    /// Before; side A; side B, two seconds later; what is asked after the partition, and its reply. `#` is the key.
    private static let cases = """
        INCRBY # 100; INCRBY # 10, EXPIRE # 900; INCRBY # 5, EXPIRE # 900; GET # -> $3 115
        SET # 100; INCRBY # 10, EXPIREAT # 4000000000; INCRBY # 5; GET # | EXPIRETIME # -> $3 115 :4000000000
        PING; INCRBY # 5 | EXPIRE # 900; INCRBY # 3 | EXPIRE # 900; GET # -> $1 8
        SET # session; DEL #; EXPIRE # 900; EXISTS # | KEYS # -> :0 *0
        HSET # user ada; DEL #; EXPIRE # 900; EXISTS # | KEYS # -> :0 *0
        SADD # x y; SREM # x; SREM # y; EXISTS # | KEYS # -> :0 *0
        RPUSH # JOBS; LPOP # 50; RPUSH # last; LRANGE # 0 -1 -> *1 $4 last
        INCRBY # 100, EXPIRE # 5; INCR #; INCRBY # 5; GET # -> $1 6
        INCRBY # 100; GETDEL # | INCR #; INCRBY # 5; GET # -> $1 6
        INCRBY # 100; INCRBY # 5; MULTI | GETDEL # | INCR # | EXEC; GET # -> $1 6
        INCRBY # 100; SET # 7; INCRBY # 5; GET # -> $2 12
        INCRBY # 100; SET # text; INCRBY # 5; GET # -> $4 text
        PING; INCRBY # 50; SET # 0; GET # -> $1 0
        PING; SET # a; SET # b PX 300; GET # | KEYS # -> $-1 *0
        PING; SET # a; SET # b, DEL #; GET # -> $-1
        SET # a; SET # b; EXPIRE # 1; GET # -> $1 b
        SET # text; EXPIRE # 3; EXPIRE # 900; GET # -> $4 text
        SET # text; EXPIREAT # 4000000009; EXPIREAT # 4000000000; EXPIRETIME # -> :4000000000
        PING; PFADD # a b; PFADD # b c; PFCOUNT # | TYPE # | PFADD # a c -> :3 +string :0
        PFADD # JOBS; PFADD # a, EXPIREAT # 4000000000; PFMERGE #, PFADD # b; PFCOUNT # | EXPIRETIME # -> :52 :4000000000
        PFADD old# a, RENAME old# #; PFADD # b; PFADD # c; PFCOUNT # -> :3
        PFADD old# a, RENAME old# #; PFADD # b; EXPIREAT # 4000000000; PFCOUNT # | EXPIRETIME # -> :2 :4000000000
        PFADD # a; PFADD # b, EXPIRE # 4; EXPIRE # 900; PFCOUNT # -> :2
        PFADD # a; DEL #; EXPIRE # 900; EXISTS # | KEYS # -> :0 *0
        PFADD # a b; DEL # | PFADD # c; EXPIRE # 900; PFCOUNT # -> :1
        PFADD # a; PFADD # b; DEL #; PFCOUNT # -> :2
        PFADD # a; PFADD # b; SET # text; GET # -> $4 text
        PING; SET # 5; PFADD # a; PFCOUNT # -> :1
        PING; INCR #; PFADD # a; PFCOUNT # -> :1
        PING; PFADD # a; INCR #; GET # -> $1 1
        PING; SADD # x; INCR #; GET # -> $1 1
        SADD # x; DEL #, INCR #; SADD # y; SMEMBERS # -> *1 $1 y
        SADD # x; PEXPIRE # 100; SADD # y; SMEMBERS # | TTL # -> *1 $1 y :-1
        SADD # x; EXPIRE # 5; SADD # y; EXISTS # -> :0
        SADD # JOBS; EXPIRE # 4, SADD # y; EXPIRE # 900; SCARD # -> :51
        HINCRBY # f 100; HDEL # f; HINCRBY # f 5; HGET # f -> $1 5
        HSET # f 100 g 1; HDEL # f; HINCRBY # f 5; HGET # f -> $1 5
        HINCRBY # f 100; HSET # f 7; HINCRBY # f 5; HGET # f -> $2 12
        HINCRBY # f 100; HSET # f text; HINCRBY # f 5; HGET # f -> $4 text
        HINCRBY # f 100; HINCRBY # f 5; HSET # f 7; HGET # f -> $1 7
        HINCRBY # f 100, HSET # JOBS; DEL #, HSET # g 1; HINCRBY # f 5; HGETALL # -> *4 $1 f $1 5 $1 g $1 1
        HINCRBY # f 100, HSET # JOBS; MULTI | HLEN # | DEL # | HSET # g 1 | EXEC; HINCRBY # f 5; HVALS # -> *2 $1 5 $1 1
        HINCRBY # f 100; HINCRBY # f 10, HEXPIRE # 900 FIELDS 1 f; HINCRBY # f 5, HEXPIRE # 900 FIELDS 1 f; HGET # f -> $3 115
        HINCRBY old# f 100, RENAME old# #; HINCRBY # f 10; HINCRBY # f 5; HGET # f -> $3 115
        HINCRBY old# f 100, RENAME old# #; HDEL # f; HINCRBY # f 5; HGET # f -> $1 5
        HSET # f 1; HEXPIRE # 4 FIELDS 1 f; HSET # g 2; HKEYS # -> *1 $1 g
        ZINCRBY # 100 m, ZADD # JOBS; DEL #; ZINCRBY # 5 m; ZRANGE # 0 -1 WITHSCORES -> *2 $1 m $1 5
        """

    private func play(_ cases: String, keepingSiblings: Bool = false) throws {
        let cluster = try RedisCluster(nodes: 4, collects: true)
        if keepingSiblings { try cluster.keepSiblings() }
        let jobs = (1...50).map(String.init).joined(separator: " ")
        let rows = cases.split(separator: "\n").enumerated().map {
            $1.replacing("#", with: "k\($0)").replacing("JOBS", with: jobs).split(separator: "; ")
        }
        func run(_ column: Int, at node: Int) throws {
            for row in rows {
                try converse(String(row[column].replacing(", ", with: "\n")), in: cluster, on: cluster.connect(node))
            }
        }
        try run(0, at: 2)
        try cluster.wait(.seconds(1))
        cluster.isolate([0, 1])
        try cluster.wait(.seconds(15))
        try run(1, at: 0)
        try cluster.wait(.seconds(2))
        try run(2, at: 2)
        try cluster.wait(.seconds(15))
        cluster.isolate([])
        try cluster.wait(.seconds(40))
        for node in [0, 3] { try run(3, at: node) }
    }

    @Test("hold for two sides that were apart for longer than the expiry delay")
    func partition() throws { try self.play(Self.cases) }

    @Test("hold for counters and collections in a bucket that keeps siblings")
    func keptSiblings() throws {
        let cases = Self.cases.split(separator: "\n").filter { !$0.contains(/(^| )SET # [a-z]|PFADD/) }
        try self.play(cases.joined(separator: "\n"), keepingSiblings: true)
    }

    @Test("let a flush on one side take only what it has seen")
    func flushedApart() throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        try converse("RPUSH q j1 j2\nSET s session\nINCRBY n 100", in: cluster)
        let changes: [BucketChange] = [.reads(.one), .writes(.one), .sloppy(true)]
        _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), changes)))
        try cluster.wait(.seconds(3))
        cluster.isolate([0])
        try converse("wait 15000\nRPUSH q j3\nEXPIRE s 900\nINCR n", in: cluster)
        // With W = 1, a flush is refused while any node is unreachable.
        _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [.writes(.quorum)])), at: 1)
        try converse("wait 3000\nFLUSHDB -> +OK\nwait 10000", in: cluster, on: cluster.connect(1))
        cluster.isolate([])
        try converse("wait 30000\nLRANGE q 0 -1 | GET s | GET n -> *1 $2 j3 $-1 $1 1", in: cluster)
    }

    @Test("let a SET end what its coordinator had missed", arguments: [true, false])
    func staleCoordinator(isStrict: Bool) throws {
        let cluster = try RedisCluster(nodes: 3)
        if !isStrict {
            _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [.writes(.one)])))
            try cluster.wait(.seconds(1))
        }
        try cluster.kill(2)
        // With W = 1, a lock needs every owner that has not been declared down.
        if !isStrict { try cluster.wait(.seconds(10)) }
        try converse("SET k v1\nINCRBY n 50\nwait 100", in: cluster)
        // The hints are on node 0.
        try cluster.kill(0)
        try cluster.start(2)
        let client = cluster.connect(2)
        for _ in 0..<999 {
            if try cluster.ask(client, ["GET other"]) == "$-1" { break }
            try cluster.wait(.milliseconds(20))
        }
        try converse(
            "SET k v2 PX 300 | SET n 0\nwait 1000\nGET k | GET n -> $-1 $1 0",
            in: cluster, on: client)
    }

    @Test("flush keys that never rest", arguments: [3, 4])
    func busyKeys(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try converse("HSET h old 1\nHINCRBY h n 100000\nINCRBY n 100000\nSET s session", in: cluster)
        let (flusher, writer) = (cluster.connect(0), cluster.connect(1))
        for turn in 0..<200 {
            if turn == 20 { flusher.send(["FLUSHDB ASYNC"]) }
            writer.send(["HINCRBY h n 1", "INCR n", "EXPIRE s 900"])
            try cluster.wait(.milliseconds(2))
        }
        try converse("wait 2000\nHEXISTS h old | EXISTS s -> :0 :0", in: cluster)
        #expect(flusher.take() == "+OK")
        for question in ["HSTRLEN h n", "STRLEN n"] { #expect(try cluster.ask(flusher, [question]) <= ":3") }
    }

    @Test("give back the bytes of expired values while a member is down, and the rest afterwards")
    func space() throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        try cluster.kill(2)
        try converse(
            "SET k \(String(repeating: "x", count: 5_000)) EX 1\nHSET h g 1\nHINCRBY h f 1\nHDEL h f\nwait 6000",
            in: cluster)
        let (key, hash) = (try name("k"), try name("h"))
        #expect(cluster.records(of: key).count { (20..<80).contains($0.encoded.readableBytes) } == 2)
        #expect(cluster.records(of: hash).contains { Siblings.hideNumbers($0.encoded) })
        try cluster.start(2)
        try converse("wait 20000\nHKEYS h -> *1 $1 g", in: cluster)
        #expect(cluster.records(of: key).allSatisfy { $0.isEmpty })
        #expect(!cluster.records(of: hash).contains { Siblings.hideNumbers($0.encoded) })
    }

    @Test("let a WATCH of a deleted key outlast its end mark")
    func watch() throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        try converse("SET k v\nDEL k\nWATCH k\nwait 8000\nMULTI | GET k | EXEC -> +OK +QUEUED *1 $-1", in: cluster)
        #expect(cluster.records(of: try name("k")).allSatisfy { $0.isEmpty })
    }

    @Test("keep a restored value beside an end mark that the restore has not seen", arguments: [1, 4])
    func restored(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try converse("SET k v\nDEL k\nwait 4000", in: cluster)
        var put = PutRequest(
            id: RequestID(client: 1, sequence: 1), name: try name("k"), seen: .given(VersionVector()),
            value: ByteBuffer(string: "old"))
        put.time = .zero
        _ = try cluster.ask(.put(put))
        try converse("GET k -> $3 old", in: cluster)
    }

    @Test("carry all 64 fields of a client through an EXPIRE")
    func fields() throws {
        let cluster = try RedisCluster()
        let fields = (0..<64).map { MetadataField(name: ByteBuffer(string: "f\($0)"), value: ByteBuffer()) }
        let metadata = try VersionMetadata(contentType: ByteBuffer(), fields: fields)
        _ = try cluster.ask(
            .put(
                PutRequest(
                    id: RequestID(client: 1, sequence: 1), name: try name("k"), seen: .blind, value: ByteBuffer(),
                    metadata: metadata)))
        try converse("EXPIRE k 900 -> :1", in: cluster)
        #expect(cluster.records(of: try name("k"))[0].versions.map(\.metadata.shownFields) == [fields])
    }

    @Test("keep a key writable that 600 coordinators have written")
    func oldKey() throws {
        let cluster = try RedisCluster(nodes: 4)
        let context = VersionVector((1...600).map { Dot(node: NodeID(rawValue: $0), counter: 1_000_000) })
        _ = try cluster.ask(
            .put(
                PutRequest(
                    id: RequestID(client: 1, sequence: 1), name: try name("k"), seen: .given(context),
                    value: ByteBuffer(string: "0"))))
        for node in 0..<4 {
            try converse(
                "INCR k -> :1\nEXPIRE k 900 -> :1\nDEL k -> :1\nSADD k x -> :1\nMSET k 0 j 0 -> +OK", in: cluster,
                on: cluster.connect(node))
        }
        #expect(cluster.records(of: try name("k"))[0].context.entries.count > 600)
        try converse("FLUSHDB | EXISTS k -> +OK :0", in: cluster)
    }
}
