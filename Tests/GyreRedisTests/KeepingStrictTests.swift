import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

/// Simulated nodes whose collections become large at 2,000 bytes. Their requests do not pass the checks of the server.
@Suite("Keeping large collections writable")
struct KeepingStrictTests {
    private static let limits = CollectionLimits(largeAboveBytes: 2_000, bytesMax: 80_000)

    private func cluster(nodes: Int = 3) throws -> RedisCluster {
        try RedisCluster(nodes: nodes, spares: 1, isStrict: true, limits: Self.limits)
    }

    private func fill(count: Int = 100) -> String {
        "HSET h " + (0..<count).map { "f\($0) value:\($0)" }.joined(separator: " ")
    }

    private func set(_ change: BucketChange, in cluster: RedisCluster) throws {
        _ = try cluster.ask(.admin(.bucketSet(BucketName.redisDatabases[0], [change])))
        try cluster.wait(.seconds(1))
    }

    private func turnStrictRedis(on isOn: Bool, in cluster: RedisCluster) throws {
        _ = try cluster.ask(.admin(.strictRedis(isOn: isOn)))
        try cluster.wait(.seconds(1))
    }

    private func join(_ cluster: RedisCluster) throws {
        try cluster.beginJoin()
        try cluster.wait(.seconds(60)) { cluster.isSettled }
        try #require(cluster.isSettled)
    }

    private func expectWritable(in cluster: RedisCluster) throws {
        for node in 0..<4 {
            try converse("HDEL h f\(node) | HSET h new\(node) 1 -> :1 :1", in: cluster, on: cluster.connect(node))
        }
        #expect(cluster.largeCollectionStates == [.needsStrictRedis])
    }

    @Test func noWriteFailsWhileAFourthNodeJoins() throws {
        let cluster = try self.cluster()
        try converse(self.fill(), in: cluster)
        try cluster.beginJoin()
        for number in 1...100 {
            try converse("HINCRBY h n 1 -> :\(number)", in: cluster, on: cluster.connect(number % 3))
            try cluster.pass(.milliseconds(100))
        }
        try cluster.wait(.seconds(60)) { cluster.isSettled }
        try #require(cluster.isSettled)
        try self.expectWritable(in: cluster)
    }

    @Test func eachCauseOfAReadOnlyCollectionIsReported() throws {
        let cluster = try self.cluster(nodes: 4)
        try converse(self.fill(), in: cluster)
        try self.turnStrictRedis(on: false, in: cluster)
        #expect(cluster.largeCollectionStates == [.strictRedisOff] && !cluster.isRedisStrict)
        try self.turnStrictRedis(on: true, in: cluster)
        let causes: [(change: BucketChange, fix: BucketChange, state: LargeCollectionState)] = [
            (.sloppy(true), .sloppy(false), .sloppy),
            (.writes(.one), .writes(.quorum), .smallQuorum),
            (.siblings(.showAll), .siblings(.lastWriteWins), .siblings),
        ]
        for cause in causes {
            try self.set(cause.change, in: cluster)
            #expect(cluster.largeCollectionStates == [cause.state])
            try self.set(cause.fix, in: cluster)
            #expect(cluster.largeCollectionStates.isEmpty)
            try converse("HSET h \(cause.state) 1 -> :1", in: cluster)
        }
    }

    @Test(arguments: [0, 1])
    func aLinkIsRefusedFromEitherRegion(asked: Int) throws {
        let regions = try LinkedRegions(nodes: [3, 1], limits: Self.limits)
        try regions.ask([self.fill()], in: 0)
        let refusal = try regions.add(1 - asked, to: asked, merges: true).refusal
        #expect(refusal?.contains("cannot link region eu, because the collection \"h\" in redis") == true)
        #expect(regions.links(of: 0) + regions.links(of: 1) == [])
        try regions.ask(["DEL h"], in: 0)
        try regions.wait(.seconds(1))
        #expect(try regions.add(1 - asked, to: asked).refusal == nil)
    }

    /// The coordinator has missed the last write, so it needs the record of another owner.
    @Test func aGetIsRefusedWithoutTransferringTheJournal() throws {
        let cluster = try self.cluster()
        try converse(self.fill(count: 2_000), in: cluster)
        try cluster.wait(.seconds(1))
        cluster.dropMessages(from: 0, to: 2, true)
        try converse("HSET h a 1 -> :1", in: cluster)
        try cluster.pass(.milliseconds(20))
        cluster.dropMessages(from: 0, to: 2, false)
        let key = try name("h")
        try #require(Set(cluster.records(of: key).map(\.versions)).count == 2)
        let before = cluster.peerBytes
        #expect(try cluster.ask(.get(GetRequest(name: key)), at: 2) == .failed(.longList))
        #expect(cluster.peerBytes - before < 10_000)
    }
}
