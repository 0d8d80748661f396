import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

/// In most tests, only node 0 has stored a write, and is down while the other nodes answer a command.
@Suite("Commands that leave a strict key unchanged")
struct UnchangedKeyTests {
    private static let longValue = String(repeating: "x", count: 3_000)

    @Test func aFailedWriteCanTakeEffectAfterARead() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try cluster.strandWrite(["SADD admins bob"], of: "admins")
        try converse("SISMEMBER admins bob -> :0", in: cluster, on: cluster.connect(1))
        #expect(try cluster.records(of: name("admins")).count { !$0.isEmpty } == 1)
        try cluster.rejoin(expecting: "SISMEMBER admins bob -> :1")
    }

    @Test(
        arguments: [
            ("PING", "SREM admins bob -> :0"),
            ("SADD admins ann", "SREM admins bob -> :0"),
            ("SADD admins \(Self.longValue)", "SREM admins bob -> :0"),
            ("PING", "DEL admins other -> :0"),
            ("PING", "EVAL \"SREM admins bob\" 1 admins -> *1 :0"),
            ("PING", "EVAL \"SREM admins bob\" 2 x y -> *1 :0"),
            ("SADD admins ann", "MULTI | SREM admins bob | INCR n | EXEC -> +OK +QUEUED +QUEUED *2 :0 :1"),
        ], [1, 2])
    func aFailedWriteDoesNotFollowAWriteThatChangedNothing(lines: (String, String), node: Int) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse(lines.0, in: cluster)
        try cluster.strandWrite(["SADD admins bob"], of: "admins")
        try converse(lines.1, in: cluster, on: cluster.connect(node))
        let closed = try cluster.records(of: name("admins"))
        try converse(
            "SREM admins bob -> :0\nDEL other\nSMOVE admins other bob -> :0", in: cluster, on: cluster.connect(node))
        #expect(try cluster.records(of: name("admins")) == closed, "a failed write costs one write")
        try cluster.rejoin(expecting: "SISMEMBER admins bob -> :0")
    }

    @Test(arguments: ["GET session -> $-1", "TTL session -> :-2", "MGET session x -> *2 $-1 $-1"], [false, true])
    func aKeyThatWasReadAsExpiredStaysGone(line: String, isRetired: Bool) throws {
        let cluster = try RedisCluster(nodes: 3, collects: isRetired)
        try converse("SET session s PX 1000", in: cluster)
        try cluster.strandWrite(["EXPIRE session 1000"], of: "session")
        try #require(cluster.records(of: name("session")).contains(where: \.isDroppable) == isRetired)
        try converse(line, in: cluster, on: cluster.connect(1))
        try cluster.rejoin(expecting: line)
    }

    @Test(arguments: [false, true], [1, 2])
    func aFieldThatWasReadAsExpiredStaysGone(isJournal: Bool, node: Int) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("HSET h f 1 g \(isJournal ? Self.longValue : "2")\nHPEXPIRE h 1000 FIELDS 1 f", in: cluster)
        try converse("HGET h f -> $1 1", in: cluster, on: cluster.connect(1))
        try cluster.strandWrite(["HPERSIST h FIELDS 1 f"], of: "h")
        try converse("HGET h f -> $-1", in: cluster, on: cluster.connect(node))
        try cluster.rejoin(expecting: "HGET h f -> $-1")
    }

    /// The answers to the command are delayed until the TTL that they show, which is removed meanwhile, has passed.
    @Test(arguments: [
        ["SET k 1 PX 300", "GET k", "PERSIST k -> :1", "$1 1"],
        ["HSET k f 1 g 2\nHPEXPIRE k 300 FIELDS 1 f", "HGET k f", "HPERSIST k FIELDS 1 f -> *1 :1", "$1 1"],
    ])
    func aSlowReadReportsNoOutdatedExpiry(lines: [String]) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse(lines[0] + "\nwait 20", in: cluster)
        for node in [1, 2] { cluster.delayMessages(from: node, to: 0, for: .milliseconds(450)) }
        let reader = cluster.connect(0)
        reader.send([lines[1]])
        try converse("wait 50\n" + lines[2], in: cluster, on: cluster.connect(1))
        try #require(!reader.isAnswered)
        try cluster.wait(.seconds(2)) { reader.isAnswered }
        #expect(reader.take() == lines[3])
    }

    @Test(arguments: [false, true]) func aSlowReadOfAPageReportsNoOutdatedExpiry(isJournal: Bool) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse(
            "HSET k f 1 g \(isJournal ? Self.longValue : "2")\nHPEXPIRE k 300 FIELDS 1 f\nwait 20", in: cluster)
        for node in [1, 2] { cluster.delayMessages(from: node, to: 0, for: .milliseconds(450)) }
        var count: Int?
        cluster.readPage(of: try name("k"), at: 0) { result in
            count = (try? result.get()).flatMap { page in page.collection?.count(at: page.now) }
        }
        try converse("wait 50\nHPERSIST k FIELDS 1 f -> *1 :1", in: cluster, on: cluster.connect(1))
        try cluster.wait(.seconds(2)) { count != nil }
        #expect(count == 2)
    }

    @Test(arguments: ["PING", "SADD admins ann"])
    func closingAPromiseIsInvisibleAndWorksOnAFullDisk(setup: String) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse(setup, in: cluster)
        try cluster.strandWrite(["SADD admins bob"], of: "admins")
        let watcher = cluster.connect(2)
        let listener = cluster.connect(1)
        try converse("WATCH admins", in: cluster, on: watcher)
        try converse(
            "HELLO 3\nCLIENT TRACKING ON\nCONFIG SET notify-keyspace-events KEA\nPSUBSCRIBE *\nwait 2000\nSCARD admins",
            in: cluster, on: listener)
        for node in [1, 2] { try cluster.setDiskRoom(DiskRoom(freeBytes: 1 << 20, sizeBytes: 100 << 30), of: node) }
        let before = try cluster.records(of: name("admins"))
        try converse("SREM admins bob -> :0\nwait 500", in: cluster, on: cluster.connect(1))
        #expect(try cluster.records(of: name("admins")) != before)
        #expect(listener.take() == "")
        try converse("MULTI | PING | EXEC -> +OK +QUEUED *1 +PONG", in: cluster, on: watcher)
    }

    @Test func aWatchSurvivesTheCollectionOfAMarker() throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        let key = try name("k")
        try converse("INCR n", in: cluster, on: cluster.connect(1))
        for node in [0, 1] { try cluster.kill(node) }
        try cluster.start(1)
        let watcher = cluster.connect(2)
        try converse("wait 3000\nWATCH k", in: cluster, on: watcher)
        try converse("DEL k -> :0", in: cluster, on: cluster.connect(1))
        #expect(cluster.records(of: key).count(where: \.isTombstone) == 2)
        try cluster.start(0)
        try cluster.wait(.seconds(30)) { cluster.records(of: key).allSatisfy(\.isEmpty) }
        // The floor closes meanwhile, so the second delete stores no marker.
        try cluster.wait(.seconds(3))
        try converse("MULTI | DEL k | EXEC -> +OK +QUEUED *1 :0", in: cluster, on: watcher)
        #expect(cluster.records(of: key).count(where: \.isEmpty) == 3)
    }

    @Test(arguments: [1, 3, 5])
    func aHealthyClusterWritesNothing(nodes: Int) throws {
        let cluster = try RedisCluster.strict(nodes: nodes)
        try converse("SADD s a\nMSET a 1 b 2\nSET e v PX 200\nHSET h g 1", in: cluster)
        for field in 0..<20 { try converse("HSET h \(field) 1\nHPEXPIRE h 100 FIELDS 1 \(field)", in: cluster) }
        let names = try ["s", "a", "b", "e", "h", "x", "y"].map(name)
        try cluster.wait(.seconds(1)) { names.allSatisfy { Set(cluster.records(of: $0)).count == 1 } }
        let before = names.map(cluster.records)
        let clients = (0..<3).map { cluster.connect($0 % nodes) }
        let lines = [
            ("HDEL h x", ":0"), ("HGET h g", "$1 1"), ("SREM s b", ":0"), ("DEL x", ":0"), ("DEL x y", ":0"),
            ("MSETNX a 3 x 4", ":0"), ("EXPIRE e 9 NX", ":0"), ("GETBIT e 99", ":0"),
        ]
        for round in 0..<48 {
            for (place, client) in clients.enumerated() { client.send([lines[(round + place / 2) % lines.count].0]) }
            try cluster.wait(.seconds(1)) { clients.allSatisfy(\.isAnswered) }
            for (place, client) in clients.enumerated() {
                #expect(client.take() == lines[(round + place / 2) % lines.count].1)
            }
            try cluster.wait(.milliseconds(5))
        }
        #expect(names.map(cluster.records) == before)
    }
}
