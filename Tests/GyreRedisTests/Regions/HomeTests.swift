import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

extension LinkedRegions {
    /// Changes the properties of Redis database 0.
    fileprivate func set(_ changes: BucketChange..., in region: Int) throws {
        let name = try BucketName(ByteBuffer(string: "redis"))
        let response = try self.ask(.admin(.bucketSet(name, changes)), in: region)
        try #require(response.refusal == nil)
    }

    /// The record of Redis database 0, as a client in each region sees it.
    fileprivate func records() throws -> [BucketRecord] {
        var records: [BucketRecord] = []
        for region in self.clusters.indices {
            guard case .buckets(let report) = try self.ask(.admin(.bucketList), in: region) else { continue }
            records += report.buckets
        }
        try #require(records.count == self.clusters.count)
        return records
    }
}

/// Concurrent changes of a bucket's properties, and the refusal of writes outside its home.
struct HomeTests {
    /// Regions in which eu is the home of Redis database 0.
    private static func withHome(_ nodes: [Int]) throws -> LinkedRegions {
        let regions = try LinkedRegions.linked(nodes)
        try regions.set(.home(BucketHome("eu")), in: 0)
        try regions.settle()
        return regions
    }

    @Test(arguments: [[1, 1], [3, 3], [1, 1, 1]])
    func aForcedHomeSurvivesOtherChangesInTheOldHome(nodes: [Int]) throws {
        let regions = try Self.withHome(nodes)
        try regions.sever(0)
        try regions.set(.home(BucketHome("us")), in: 1)
        try regions.set(.timeToLive(60_000), in: 0)
        // A script that applies all settings again also names the home, which does not change here.
        try regions.set(.home(BucketHome("eu", isMoving: true)), .writes(.all), in: 0)
        try regions.settle()
        var expected = BucketProperties()
        expected.home = BucketHome("us")
        expected.timeToLiveMilliseconds = 60_000
        expected.writes = .all
        for record in try regions.records() {
            #expect(record.properties == expected)
            #expect(!record.hasPropertyVersions)
        }
        #expect(try regions.ask(["SET lock eu"], in: 0).hasPrefix("-READONLY"))
        #expect(try regions.ask(["SET lock us"], in: 1) == "+OK")
    }

    @Test func aMoveFinishesAndKeepsAConcurrentChange() throws {
        let regions = try Self.withHome([1, 1])
        regions.cut(0)
        try regions.set(.home(BucketHome("us", isMoving: true)), in: 1)
        try regions.set(.timeToLive(60_000), in: 0)
        try regions.set(.timeToLive(90_000), in: 0)
        #expect(
            try regions.ask(["SET k v"], in: 1)
                == "-READONLY bucket 'redis' is read-only in this region: its home region is changing to us; "
                + "retry in region us when the move has finished")
        try regions.settle()
        try regions.wait(.seconds(5))
        for record in try regions.records() {
            #expect(record.properties.home == BucketHome("us"))
            #expect(record.properties.timeToLiveMilliseconds == 90_000)
        }
    }

    @Test func aResetUnsetsOnlyWhatItsNodeKnew() throws {
        let regions = try Self.withHome([1, 1])
        try regions.sever(0)
        try regions.set(.timeToLive(60_000), in: 1)
        try regions.set(.writes(.all), in: 0)
        try regions.set(.writes(.standard), .timeToLive(nil), .home(nil), in: 0)
        try regions.settle()
        var expected = BucketProperties()
        expected.timeToLiveMilliseconds = 60_000
        #expect(try regions.records().map(\.properties) == [expected, expected])
    }

    @Test func aFirstLinkCombinesPropertiesOnlyIfAskedTo() throws {
        let regions = try LinkedRegions(nodes: [3, 3])
        try regions.set(.writes(.one), in: 0)
        try regions.set(.primaryWrites(.all), in: 1)
        #expect(try regions.add(1).refusal?.contains("different properties for bucket 'redis'") == true)
        #expect(try regions.add(1, merges: true, home: .activeActive).refusal == nil)
        try regions.settle()
        for record in try regions.records() {
            #expect(record.properties.writes == .one)
            #expect(record.properties.primaryWrites == .all)
        }
        #expect(try regions.ask(["SET k v"], in: 0) == "+OK")
    }

    @Test func aRefusalNamesTheBucketAndItsHome() throws {
        let regions = try Self.withHome([1, 3])
        let refusal = "-READONLY bucket 'redis' is read-only in this region: its home region"
        let remedy = "connect to a node in region eu to write to it"
        for command in ["SET k v", "INCR n", "RPUSH q job", "MSET a 1 b 2", "FLUSHALL"] {
            #expect(try regions.ask([command], in: 1) == "\(refusal) is eu; \(remedy)", "\(command)")
        }
        let removal = RegionChange(region: "eu", seeds: [], isForced: true)
        try #require(try regions.ask(.admin(.changeRegions(removal)), in: 1).refusal == nil)
        try regions.wait(.seconds(2))
        #expect(
            try regions.ask(["SET k v"], in: 1)
                == "\(refusal), eu, was removed; "
                + "to make it writable, give it another home or run 'gyre bucket set redis home=none'")
    }
}
