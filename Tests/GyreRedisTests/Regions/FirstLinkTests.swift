import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("The check before a first link")
struct FirstLinkTests {
    private func set(_ change: BucketChange, in region: Int, of regions: LinkedRegions) throws {
        let name = try BucketName(ByteBuffer(string: "carts"))
        try #require(try regions.ask(.admin(.bucketSet(name, [change])), in: region).refusal == nil)
    }

    private func fill(_ prefix: String, count: Int, in region: Int, of regions: LinkedRegions) throws {
        try regions.ask((0..<count).map { "SET \(prefix)\($0) v" }, in: region)
    }

    @Test func clustersWithDisjointDataLinkWithoutMerge() throws {
        let regions = try LinkedRegions(nodes: [3, 1])
        for region in 0..<2 {
            try self.fill("k\(region)-", count: 20, in: region, of: regions)
            try self.set(.sloppy(false), in: region, of: regions)
        }
        #expect(try regions.add(1, home: .region("eu")).refusal == nil)
        try regions.settle()
        try regions.expect(["DBSIZE"], ":40")
    }

    /// The later delete would win against the other cluster's value.
    @Test func aDeletedKeyCollidesUntilItsTombstoneIsCollected() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        for region in 0..<2 { try regions.ask(["SET shared \(region)"], in: region) }
        try regions.ask(["DEL shared"], in: 1)
        #expect(try regions.add(1).refusal?.contains("'shared' in bucket 'redis'") == true)
        try regions.wait(.seconds(60)) { regions.clusters[1].storedNames.isEmpty }
        #expect(try regions.add(1).refusal == nil)
        try regions.settle()
        try regions.expect(["GET shared"], "$1 0")
    }

    @Test(arguments: [0, 1])
    func oneCommonKeyNeedsMerge(asked: Int) throws {
        let regions = try LinkedRegions(nodes: [3, 1])
        for region in 0..<2 {
            try self.fill("k\(region)-", count: 20, in: region, of: regions)
            try regions.ask(["SET shared \(region)"], in: region)
        }
        #expect(try regions.add(1 - asked, to: asked).refusal?.contains("'shared' in bucket 'redis'") == true)
        #expect(regions.links(of: 0) + regions.links(of: 1) == [])
        #expect(try regions.add(1 - asked, to: asked, merges: true, home: .region("eu")).refusal == nil)
        try regions.settle()
    }

    @Test func differentBucketPropertiesNeedMerge() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        try self.set(.timeToLive(1_000), in: 0, of: regions)
        try self.set(.timeToLive(2_000), in: 1, of: regions)
        #expect(try regions.add(1).refusal?.contains("different properties for bucket 'carts'") == true)
        #expect(try regions.add(1, merges: true).refusal == nil)
    }

    @Test(arguments: [0, 1], [false, true])
    func noLinkIsMadeWhileANodeIsDown(region: Int, merges: Bool) throws {
        let regions = try LinkedRegions(nodes: region == 0 ? [3, 1] : [1, 3])
        try regions.clusters[region].kill(2)
        try regions.wait(.seconds(1))
        #expect(try regions.add(1, merges: merges).refusal?.contains("node n3 is down") == true)
        #expect(regions.links(of: 0) + regions.links(of: 1) == [])
    }

    @Test func aNodeThatFallsSilentDuringTheCheckPreventsTheLink() throws {
        let regions = try LinkedRegions(nodes: [1, 3])
        regions.clusters[1].isolate([2])
        #expect(try regions.add(1).refusal?.contains("cannot check region us") == true)
    }

    @Test func anUnreadableRestoreNotePreventsTheLink() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        #expect(try !regions.ask(["GYRE.PUT gyre restored/0/0 nonsense"], in: 1).hasPrefix("-"))
        #expect(try regions.add(1, merges: true).refusal?.contains("is not a restore note") == true)
    }

    @Test func aCheckOutlastsItsRequestAndLinksOnlyWhileACommandWaits() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        for region in 0..<2 { try self.fill("k\(region)-", count: 5, in: region, of: regions) }
        let request = ClientRequest.admin(
            .changeRegions(RegionChange(region: "us", seeds: ["10.0.1.1:7400"], home: .region("eu"))))
        #expect(try regions.ask(request, in: 0, timeout: .milliseconds(400)) == .failed(.timeout))
        try regions.wait(.seconds(7))
        #expect(regions.links(of: 0) + regions.links(of: 1) == [])
        // This is too short for a new check.
        #expect(try regions.ask(request, in: 0, timeout: .milliseconds(300)) == .done)
    }
}
