import GyreBase
import GyreMessages
import GyreSimulator
import GyreStorage
import NIOCore
import Testing

@Suite("Removing a region")
struct RegionRemovalTests {
    /// The removed region hears of it first, and meets the third before that has heard.
    @Test func theOthersStayLinkedAndShareItsWrites() throws {
        let regions = try LinkedRegions.linked([1, 1, 1])
        try regions.sever(1)
        try regions.ask(["SET last ap"], in: 2)
        try regions.wait(.seconds(1))
        #expect(try regions.ask(.admin(.changeRegions(RegionChange(region: "ap", seeds: []))), in: 0) == .done)
        try regions.wait(.seconds(1))
        try regions.sever(0)
        regions.cut(nil)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0) == .done)
        #expect((0..<3).map { regions.links(of: $0).map(\.region) } == [["us"], ["eu"], []])
        try regions.expect(["GET last"], "$2 ap")
    }

    private func remove(from regions: LinkedRegions, isForced: Bool = false) throws -> String? {
        try regions.ask(
            .admin(.changeRegions(RegionChange(region: "us", seeds: [], isForced: isForced))), in: 0,
            timeout: .seconds(10)
        )
        .refusal
    }

    @Test func aRunningRegionWithUnsentWritesNeedsForce() throws {
        let regions = try LinkedRegions.linked([1, 1])
        try regions.clusters[0].setDiskRoom(DiskRoom(freeBytes: 0, sizeBytes: 1 << 30), of: 0)
        try regions.ask(["SET a 1"], in: 1)
        #expect(try self.remove(from: regions)?.contains("writes that are not yet replicated") == true)
        #expect(regions.links(of: 0).map(\.region) == ["us"])
        #expect(try self.remove(from: regions, isForced: true) == nil)
        #expect(regions.links(of: 0) == [])
    }

    @Test func aWriteJustBeforeTheRemovalArrives() throws {
        let regions = try LinkedRegions.linked([1, 1])
        try regions.ask(["SET a 1"], in: 1)
        #expect(try self.remove(from: regions) == nil)
        #expect(try regions.ask(["GET a"], in: 0) == "$1 1")
    }

    @Test func aRegionThatRunsOnlyInPartNeedsForce() throws {
        let regions = try LinkedRegions.linked([1, 3])
        try regions.clusters[1].kill(2)
        #expect(try self.remove(from: regions)?.contains("some of its nodes have not reported") == true)
        try regions.stop(1)
        #expect(try self.remove(from: regions)?.contains("it is unreachable") == true)
        #expect(try self.remove(from: regions, isForced: true) == nil)
    }

    @Test(arguments: [false, true])
    func aRestartedRegionWritesItsHomeOnlyIfItWasNotRemoved(isRemoved: Bool) throws {
        let regions = try LinkedRegions.linked([1, 1])
        let bucket = try BucketName(ByteBuffer(string: "redis:1"))
        _ = try regions.ask(.admin(.bucketSet(bucket, [.home(BucketHome("us"))])), in: 1)
        try regions.settle()
        try regions.stop(1)
        if isRemoved { #expect(try self.remove(from: regions, isForced: true) == nil) }
        try regions.start(1)
        var replies: Set<Substring> = []
        for _ in 0..<40 {
            try regions.wait(.milliseconds(25))
            replies.insert(try regions.ask(["SELECT 1", "SET lock me"], in: 1).split(separator: " ")[1])
        }
        #expect(replies == [isRemoved ? "-READONLY" : "+OK"])
        #expect(try regions.ask(["SET other 1"], in: 1) == "+OK")
        _ = try regions.ask(.admin(.bucketSet(bucket, [.home(nil)])), in: 1)
        #expect(try regions.ask(["SELECT 1", "SET lock me"], in: 1) == "+OK +OK")
    }

    @Test func aRegionThatRestartsDuringACutWritesItsHome() throws {
        let regions = try LinkedRegions.linked([1, 1])
        let bucket = try BucketName(ByteBuffer(string: "redis"))
        _ = try regions.ask(.admin(.bucketSet(bucket, [.home(BucketHome("us"))])), in: 1)
        regions.cut(1)
        try regions.clusters[1].restart()
        try regions.wait(.seconds(1))
        #expect(try regions.ask(["SET lock me"], in: 1) == "+OK")
    }
}
