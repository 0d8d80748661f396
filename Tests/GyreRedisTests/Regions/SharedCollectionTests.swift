import GyreBase
import GyreMessages
import GyreSimulator
import GyreStorage
import Testing

/// Collections that several regions write (docs/internals/regions.md#replaying-journals).
struct SharedCollectionTests {
    /// Regions that have a sorted set `z` of 100 kB, in which each has incremented `hot` at the same time.
    private static func diverged(_ nodes: [Int]) throws -> LinkedRegions {
        let regions = try LinkedRegions.linked(nodes)
        let padding = String(repeating: "x", count: 1_000)
        for first in [0, 50] {
            let members = (first..<first + 50).map { "1 \($0)\(padding)" }
            try regions.ask(["ZADD z 0 hot " + members.joined(separator: " ")], in: 0)
        }
        try regions.settle()
        for region in nodes.indices { try regions.ask(["ZINCRBY z 1 hot"], in: region) }
        try regions.settle()
        try #require(regions.replayCount > 0)
        return regions
    }

    @Test(arguments: [[3, 3], [5, 1], [1, 1, 1]])
    func theLinkCarriesOnlyTheChanges(nodes: [Int]) throws {
        let regions = try Self.diverged(nodes)
        let before = regions.recordBytes
        for round in 0..<10 {
            for region in nodes.indices {
                try regions.ask(["ZINCRBY z 1 hot", "ZADD z 1 new\(round)-\(region)"], in: region)
            }
            try regions.wait(.milliseconds(30))
        }
        try regions.settle()
        let sum = "\(11 * nodes.count)"
        try regions.expect(["ZSCORE z hot", "ZCARD z"], "$\(sum.count) \(sum) :\(101 + 10 * nodes.count)")
        let commands = 20 * nodes.count
        #expect((regions.recordBytes - before) / commands / (nodes.count - 1) < 2_500)
    }

    @Test func aReplayIsNotSentBack() throws {
        let regions = try Self.diverged([3, 3])
        let before = (bytes: regions.recordBytes, replays: regions.replayCount)
        try regions.wait(.seconds(3))
        #expect(regions.recordBytes == before.bytes)
        #expect(regions.replayCount == before.replays)
    }

    @Test func changesDuringACutAreReplayed() throws {
        let regions = try Self.diverged([3, 1])
        try regions.sever(1)
        let before = regions.recordBytes
        try regions.ask(["ZREM z hot", "EXPIRE z 1000"], in: 0)
        try regions.ask(["ZINCRBY z 5 hot", "ZADD z 2 other"], in: 1)
        try regions.settle()
        try regions.expect(["ZSCORE z hot", "ZSCORE z other", "EXPIRE z 1000 NX"], "$1 5 $1 2 :0")
        #expect(regions.recordBytes - before < 10_000)
        try regions.ask(["PERSIST z"], in: 1)
        try regions.settle()
        try regions.expect(["TTL z"], ":-1")
    }

    @Test(arguments: [[3, 3], [5, 5]])
    func aDeleteRemovesTheKeyFromAllListingsAndDisks(nodes: [Int]) throws {
        let regions = try Self.diverged(nodes)
        try regions.ask(["DEL z"], in: 0)
        try regions.settle()
        try regions.expect(["EXISTS z", "KEYS *"], ":0 *0")
        try regions.expectNoName { _ in true }
    }

    /// A `DEL` of several keys is a transaction, which reads differently.
    @Test(arguments: [[1, 1], [3, 3]], ["DEL h", "DEL h other"])
    func aDeleteRemovesTheIncrementsThatWereReplayed(nodes: [Int], delete: String) throws {
        let regions = try LinkedRegions.linked(nodes)
        try regions.ask(["SET other v", "HSET h " + (0..<1_000).map { "m\($0) 100" }.joined(separator: " ")], in: 0)
        for command in ["HSET h new 1", delete] {
            try regions.settle()
            try regions.ask([command], in: 0)
            try regions.ask(["HINCRBY h m0 5"], in: 1)
        }
        try regions.settle()
        try regions.expect(["HGET h m0", "HLEN h"], "$1 5 :1")
    }

    @Test(arguments: [("SET z text", "+string"), ("SADD z a", "+set"), ("ZADD z 1 a", "+zset")])
    func aKeyCanBeReplaced(command: String, type: String) throws {
        let regions = try Self.diverged([3, 3])
        try regions.ask(["DEL z", command], in: 1)
        try regions.settle()
        try regions.expect(["TYPE z"], type)
        if type == "+zset" { try regions.expect(["ZCARD z"], ":1") }
    }

    /// If the other region built on the failed write, each region would regard the other's score as removed.
    @Test(arguments: [true, false])
    func aWriteThatABallotDropsDoesNotRemoveAMember(isSharedJournal: Bool) throws {
        let regions = try isSharedJournal ? Self.diverged([3, 1]) : LinkedRegions.linked([3, 1])
        let cluster = regions.clusters[0]
        try regions.ask(["ZADD z 1 kept"], in: 0)
        try regions.settle()
        cluster.onStaged { [unowned cluster] request, _ in
            if case .update = request { cluster.isolate([0]) }
        }
        try #require(try regions.ask(["ZADD z 2 kept"], in: 0).hasPrefix("-"))
        cluster.onStaged { _, _ in }
        try regions.wait(.seconds(2))
        regions.cut(1)
        try regions.ask(["ZADD z 1 remote"], in: 1)

        let client = cluster.connect(1)
        client.send(["ZADD z 1 local"])
        try regions.wait(.seconds(10)) { client.isAnswered }
        try #require(client.take() == ":1")
        cluster.isolate([])
        try regions.wait(.seconds(10))
        try regions.settle()
        try regions.expectEqual()
        try regions.expect(["ZMSCORE z kept remote local"], "*3 $1 1 $1 1 $1 1")
    }

    @Test func aCollectionCrossesWhenItsRegionHasAMajorityAgain() throws {
        let regions = try LinkedRegions.linked([3, 1])
        try regions.sever(1)
        try regions.ask(["HSET h f v", "SET s v", "HSET expired f v", "PEXPIRE expired 100"], in: 0)
        for node in [1, 2] { try regions.clusters[0].kill(node) }
        regions.cut(nil)
        try regions.wait(.seconds(30))
        #expect(try regions.ask(["EXISTS h", "GET s"], in: 1) == ":0 $1 v")
        #expect(regions.links(of: 0).first?.lagMilliseconds ?? 0 > 29_000)

        for node in [1, 2] { try regions.clusters[0].start(node) }
        try regions.settle()
        try regions.expect(["HGET h f", "EXISTS expired"], "$1 v :0")
    }

    @Test func aRewriteIsSentWholeOnlyOnce() throws {
        let regions = try Self.diverged([1, 1])
        let before = regions.recordBytes
        let padding = String(repeating: "y", count: 1_000)
        for round in 0..<80 {
            for region in 0..<2 { try regions.ask(["ZADD z \(round) \(region)\(padding)"], in: region) }
            try regions.wait(.milliseconds(30))
        }
        try regions.settle()
        try regions.expect(["ZSCORE z 0\(padding)", "ZSCORE z 1\(padding)"], "$2 79 $2 79")
        #expect(regions.recordBytes - before < 1_000_000)
    }
}
