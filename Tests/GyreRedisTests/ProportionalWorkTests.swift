import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Commands whose cost must not depend on the stored data")
struct ProportionalWorkTests {
    private static func cluster(keys: Int, nodes: Int = 3) throws -> RedisCluster {
        let cluster = try RedisCluster.strict(nodes: nodes)
        try cluster.run("MSET " + (0..<keys).map { "key:\($0) v" }.joined(separator: " "), at: 0)
        try cluster.pass(.seconds(1))
        return cluster
    }

    @Test(arguments: ["SCAN 0", "RANDOMKEY"])
    func aShortListingTransfersFewKeys(command: String) throws {
        let cluster = try Self.cluster(keys: 1_000)
        let before = cluster.peerBytes
        #expect(try cluster.ask(cluster.connect(), [command]).contains("key:"))
        #expect(cluster.peerBytes - before < 3_000)
    }

    @Test(arguments: [3, 5])
    func aScanFillsItsPageAmongKeysThatDoNotMatch(nodes: Int) throws {
        let cluster = try Self.cluster(keys: 1_000, nodes: nodes)
        var cursor = "0"
        var pages: [[Substring]] = []
        repeat {
            let words = try cluster.ask(cluster.connect(), ["SCAN \(cursor) MATCH key:99*"]).split(separator: " ")
            cursor = String(words[2])
            pages.append(words.filter { $0.hasPrefix("key:") })
        } while cursor != "0"
        #expect(pages.joined().sorted() == ["key:99"] + (990...999).map { "key:\($0)" })
        #expect(pages.count <= 5)
    }

    /// The larger hash is stored as a journal.
    @Test(arguments: ["TTL h -> :-1", "EXISTS h -> :1", "TYPE h -> +hash"], [1, 1_000])
    func theMetadataOfAHashNeedsItsFieldsOnlyIfOneExpires(line: String, fields: Int) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        let others = (0..<fields).map { "field\($0) value" }.joined(separator: " ")
        let changes = [
            ("HSET h a 1 \(others)", false), ("HEXPIRE h 100 FIELDS 1 a", true), ("HPERSIST h FIELDS 1 a", false),
        ]
        for (change, readsFields) in changes {
            try cluster.run(change, at: 1)
            try cluster.pass(.milliseconds(100))
            _ = cluster.takeRequests()
            try converse(line, in: cluster)
            #expect(cluster.takeGets().contains { !$0.headOnly } == readsFields, "\(change.prefix(20))")
        }
    }

    /// Each side keeps a permanent field, but their join has none.
    @Test func aHashEndsWithItsLastFieldAfterConcurrentWrites() throws {
        let cluster = try RedisCluster(nodes: 4, isStrict: false)
        try converse("HSET h a 1 b 2 -> :2\nwait 500", in: cluster)
        let owners = cluster.owners(of: try name("h"))
        let bucket = try BucketName(ByteBuffer(string: "redis"))
        _ = try cluster.ask(.admin(.bucketSet(bucket, [.reads(.one), .writes(.one), .sloppy(true)])))
        try cluster.wait(.seconds(1))
        cluster.isolate([owners[0]])
        try cluster.wait(.seconds(20))
        try converse("HDEL h a -> :1", in: cluster, on: cluster.connect(owners[0]))
        try converse("HDEL h b -> :1", in: cluster, on: cluster.connect(owners[1]))
        cluster.isolate([])
        try cluster.wait(.seconds(30))
        try converse("EXISTS h -> :0\nTTL h -> :-2", in: cluster)
    }
}
