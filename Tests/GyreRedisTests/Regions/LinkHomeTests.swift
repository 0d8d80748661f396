import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("The homes that a link assigns")
struct LinkHomeTests {
    private let strict: [BucketChange] = [.siblings(.lastWriteWins), .sloppy(false)]

    private func set(_ bucket: String, _ changes: [BucketChange], in region: Int, of regions: LinkedRegions) throws {
        let name = try BucketName(ByteBuffer(string: bucket))
        try #require(try regions.ask(.admin(.bucketSet(name, changes)), in: region).refusal == nil)
    }

    /// The home of a bucket as each region reports it.
    private func homes(of bucket: String, _ regions: LinkedRegions) throws -> [String?] {
        let name = try BucketName(ByteBuffer(string: bucket))
        return try regions.clusters.indices.map { region in
            guard case .buckets(let report) = try regions.ask(.admin(.bucketShow(name)), in: region) else { return "?" }
            return report.buckets.first?.properties.home?.region
        }
    }

    /// The link is cut before the regions have exchanged anything but their handshake.
    @Test func aLockHasOneHolderDuringACut() throws {
        let regions = try LinkedRegions(nodes: [3, 3])
        try #require(try regions.add(1).refusal == nil)
        try regions.sever(1)
        #expect(try regions.ask(["SET lock eu NX"], in: 0) == "+OK")
        #expect(try regions.ask(["SET lock us NX"], in: 1).hasPrefix("-READONLY"))
        try regions.clusters[1].kill(0)
        #expect(try regions.ask(["SELECT 15", "SET lock us NX"], in: 1).hasPrefix("+OK -READONLY"))
    }

    @Test(arguments: ["SET a 1", "INCR a", "MSET a 1 b 2"])
    func aRestartedHomeDelaysWritesInsteadOfRefusingThem(command: String) throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        try #require(try regions.add(1).refusal == nil)
        try regions.settle()
        try regions.stop(0)
        try regions.start(0)
        try regions.wait(.milliseconds(50))
        #expect(try ["+OK", ":1"].contains(regions.ask([command], in: 0)))
    }

    @Test(arguments: [0, 1])
    func theHomeIsTheRegionThatHasKeys(asked: Int) throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        try regions.ask(["SET a 1"], in: 1)
        try self.set("jobs", self.strict, in: 1, of: regions)
        try self.set("carts", [.timeToLive(60_000)], in: 1, of: regions)
        try self.set("redis", [.timeToLive(60_000)], in: 1, of: regions)
        try #require(try regions.add(1 - asked, to: asked).refusal == nil)
        try regions.settle()
        for bucket in ["redis", "redis:7", "jobs"] { #expect(try self.homes(of: bucket, regions) == ["us", "us"]) }
        #expect(try self.homes(of: "carts", regions) == [nil, nil])
        #expect(try regions.ask(["SET b 1", "PERSIST b"], in: 1) == "+OK :1")
    }

    @Test func theOperatorChoosesIfBothHaveKeys() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        for region in 0..<2 { try regions.ask(["SET k\(region) 1"], in: region) }
        #expect(try regions.add(1, merges: true).refusal?.contains("--home eu or --home us") == true)
        #expect(try regions.add(1, home: .region("ap")).refusal?.contains("invalid --home ap") == true)
        #expect(regions.links(of: 0) + regions.links(of: 1) == [])
        #expect(try self.homes(of: "redis", regions) == [nil, nil])
        #expect(try regions.add(1, home: .region("us")).refusal == nil)
        #expect(try self.homes(of: "redis", regions) == ["us", "us"])
    }

    @Test(arguments: [false, true])
    func laterBucketsAndRegionsFollowTheChoice(isActiveActive: Bool) throws {
        let regions = try LinkedRegions(nodes: [1, 1, 1])
        try #require(try regions.add(1, home: isActiveActive ? .activeActive : nil).refusal == nil)
        try regions.wait(.seconds(3))
        try regions.clusters[1].restart()
        try self.set("jobs", self.strict, in: 1, of: regions)
        try #require(try regions.add(2, to: 1).refusal == nil)
        try regions.settle()
        try self.set("locks", self.strict, in: 2, of: regions)
        try regions.settle()
        for (bucket, home) in [("redis", "eu"), ("jobs", "us"), ("locks", "ap")] {
            #expect(try self.homes(of: bucket, regions) == Array(repeating: isActiveActive ? nil : home, count: 3))
        }
    }

    @Test func turningStrictRedisOnAssignsHomes() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        func turn(on isOn: Bool, in region: Int) throws {
            let request = ClientRequest.admin(.strictRedis(isOn: isOn))
            try #require(try regions.ask(request, in: region).refusal == nil)
        }
        for region in 0..<2 { try turn(on: false, in: region) }
        try #require(try regions.add(1).refusal == nil)
        #expect(try self.homes(of: "redis", regions) == [nil, nil])
        try turn(on: true, in: 1)
        try regions.settle()
        #expect(try self.homes(of: "redis:3", regions) == ["us", "us"])
    }

    @Test func anUpgradeAndARepeatedLinkAssignNoHome() throws {
        let regions = try LinkedRegions(nodes: [1, 1], format: .previous)
        try #require(try regions.add(1, home: .activeActive).refusal == nil)
        try regions.settle()
        for cluster in regions.clusters { try cluster.restart(format: .current) }
        try regions.wait(.seconds(30)) { regions.clusters.allSatisfy { $0.hasAdoptedCurrent } }
        try #require(try regions.add(1).refusal == nil)
        #expect(try self.homes(of: "redis", regions) == [nil, nil])
    }
}
