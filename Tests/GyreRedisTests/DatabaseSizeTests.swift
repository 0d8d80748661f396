import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import TestSize
import Testing

extension RedisCluster {
    /// The reply to `DBSIZE`, and whether keys were listed for it.
    fileprivate func size(at node: Int = 0) throws -> String {
        _ = self.takeRequests()
        let reply = try self.ask(self.connect(node), ["DBSIZE"])
        let isListed = self.takeRequests().contains { if case .list = $0.request { true } else { false } }
        return isListed ? reply + " listed" : reply
    }

    fileprivate func fill(_ numbers: Range<Int>, _ rest: String = "", at node: Int = 0) throws {
        let lines = numbers.map { "SET k\($0) v\(rest) -> +OK" }
        try converse(lines.joined(separator: "\n"), in: self, on: self.connect(node))
    }
}

@Suite("DBSIZE")
struct DatabaseSizeTests {
    @Test("counts what was just acknowledged, deleted, expired and flushed, and lists nothing", arguments: [1, 3, 5])
    func counts(_ nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try cluster.fill(0..<60)
        #expect(try cluster.size() == ":60")
        try cluster.fill(40..<80, " PX 3000", at: nodes - 1)
        try converse("SELECT 1 | SET k1 v | SELECT 0 | DEL k0 k1 | MSET m 1 n 2 | HSET h f v | INCR c", in: cluster)
        let size = try cluster.size()
        #expect(size == ":82")
        try converse("PERSIST k40 | PEXPIRE h 1000 | DEL c\nwait 3000", in: cluster)
        for node in 0..<nodes { #expect(try cluster.size(at: node) == ":41") }
        try converse("FLUSHDB", in: cluster)
        #expect(try cluster.size() == ":0")
    }

    @Test("needs R owners, and no more")
    func down() throws {
        let cluster = try RedisCluster(nodes: 3)
        try cluster.fill(0..<30)
        try cluster.wait(.seconds(1))
        cluster.isolate([2])
        let began = cluster.now
        #expect(try cluster.size() == ":30" && cluster.now.since(began) < .milliseconds(100))
        try cluster.kill(1)
        #expect(try cluster.size().hasPrefix("-UNAVAILABLE"))
    }

    @Test("lists the partitions in which the owners have other keys")
    func stale() throws {
        let cluster = try RedisCluster(nodes: 3)
        try cluster.fill(0..<100)
        try cluster.wait(.seconds(1))
        try cluster.kill(2)
        try cluster.fill(100..<103)
        try converse("DEL k0 k1", in: cluster)
        // With it go the hints.
        try cluster.kill(0)
        try cluster.start(2)
        try cluster.wait(.milliseconds(500))
        let size = try cluster.size(at: 2)
        #expect(size == ":101 listed")
    }

    @Test("lists nothing while keys are added all the time, and counts those that were there before")
    func busy() throws {
        let cluster = try RedisCluster(nodes: 3)
        // Only in available mode do the `SET`s of one connection overlap.
        _ = try cluster.ask(.admin(.bucketSet(BucketName.redisDatabases[0], [.sloppy(true)])))
        try cluster.wait(.seconds(1))
        cluster.setLatency(.milliseconds(20))
        let (writers, reader) = ((0..<3).map { cluster.connect($0) }, cluster.connect())
        var sent = 0
        func write() throws {
            for writer in writers {
                writer.send((sent..<sent + 4).map { "SET k\($0) v" })
                sent += 4
            }
            try cluster.wait(.milliseconds(10))
        }
        for _ in 0..<15 { try write() }
        let acknowledged = writers.reduce(0) { $0 + $1.take().split(separator: " ").count { $0 == "+OK" } }
        let began = cluster.now
        _ = cluster.takeRequests()
        reader.send(["DBSIZE"])
        for _ in 0..<50 where !reader.isAnswered { try write() }
        let size = try #require(Int(reader.take().dropFirst()))
        #expect(acknowledged > 50 && (acknowledged...sent).contains(size))
        #expect(cluster.now.since(began) > .milliseconds(300), "the owners of some partition never had the same keys")
        #expect(!cluster.takeRequests().contains { if case .list = $0.request { true } else { false } })
    }

    @Test("is right at every moment while a node leaves")
    func leaving() throws {
        let cluster = try RedisCluster(nodes: 4)
        try cluster.fill(0..<50)
        try cluster.beginLeaving(3)
        for round in 0..<60 {
            try cluster.fill(50 + round..<51 + round)
            try #require(try cluster.size(at: round % 3).split(separator: " ").first == ":\(51 + round)")
            try cluster.wait(.milliseconds(150))
        }
        #expect(try cluster.size() == ":110")
    }

    @Test(
        "agrees with KEYS after two sides have written the same keys",
        arguments: TestSize.choose(short: UInt64(1)...1, long: 1...2))
    func siblings(_ seed: UInt64) throws {
        let cluster = try RedisCluster(nodes: 5, seed: seed, collects: true)
        var random = SeededRandom(seed: seed)
        let commands = ["SET # v", "SET # v EX 25", "SET # v EX 40", "SET # v EX 900", "DEL #"]
        for _ in 0..<3 {
            cluster.isolate([0, 1])
            try cluster.wait(.seconds(8))
            for node in [0, 2] {
                let words = (0..<20).map { commands[Int(random.below(5))].replacing("#", with: "k\($0)") }
                try cluster.ask(cluster.connect(node), words)
            }
            cluster.isolate([])
            for _ in 0..<3 {
                try cluster.wait(.seconds(14))
                let listed = try cluster.ask(cluster.connect(), ["KEYS *"]).prefix { $0 != " " }.dropFirst()
                #expect(try cluster.size() == ":\(listed)")
            }
        }
    }

    @Test("counts no key that the rules hide")
    func hidden() throws {
        struct Mine: Rights {
            var isAdmin: Bool { false }
            func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply? { nil }
            func sees(_ name: ObjectName) -> Bool { String(buffer: name.key).hasPrefix("k1") }
            func seesAll(of bucket: ByteBuffer) -> Bool { false }
            func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool { true }
        }
        let cluster = try RedisCluster(nodes: 3)
        try cluster.fill(0..<30)
        let connection = cluster.connect()
        connection.client.user = User { Mine() }
        try converse("DBSIZE -> :11", in: cluster, on: connection)
    }
}
