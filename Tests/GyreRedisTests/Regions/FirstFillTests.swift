import GyreBase
import GyreMessages
import GyreSimulator
import GyreStorage
import NIOCore
import Testing

@Suite("The first fill of a region")
struct FirstFillTests {
    private let keys = (0..<20).map { "k\($0)" }
    private let passed = ClientResponse.done

    private func writeKeys(in regions: LinkedRegions) throws {
        try regions.ask(self.keys.map { "SET \($0) v" }, in: 0)
    }

    private func expectKeys(in regions: LinkedRegions) throws {
        try regions.expect(["EXISTS " + self.keys.joined(separator: " ")], ":\(self.keys.count)")
    }

    private func filling(_ region: Int, of regions: LinkedRegions) -> [String] {
        regions.links(of: region).filter { $0.isFilling == true }.map(\.region)
    }

    @Test(arguments: [false, true])
    func anEmptyRegionIsNotReadyUntilItHasAllKeys(isAskedInEmptyRegion: Bool) throws {
        let regions = try LinkedRegions(nodes: [1, 3])
        try self.writeKeys(in: regions)
        let response = try isAskedInEmptyRegion ? regions.add(0, to: 1, merges: true) : regions.add(1)
        try #require(response == self.passed)
        regions.cut(1)
        try regions.wait(.seconds(1))
        #expect(regions.awaitedRegions(in: 0) == [nil])
        #expect(regions.awaitedRegions(in: 1) == ["eu", "eu", "eu"])

        try regions.clusters[1].restart()
        #expect(regions.awaitedRegions(in: 1) == ["eu", "eu", "eu"])
        try regions.wait(.seconds(2))
        try #require(try regions.join(1))
        try regions.wait(.seconds(5))
        #expect(regions.awaitedRegions(in: 1) == ["eu", "eu", "eu", "eu"])
        #expect(self.filling(1, of: regions) == ["eu"])
        #expect(regions.links(of: 1).first?.incomingLagMilliseconds == nil)

        regions.cut(nil)
        try regions.wait(.seconds(60)) { regions.awaitedRegions(in: 1).contains(nil) }
        try self.expectKeys(in: regions)
        try regions.settle()
        try regions.sever(1)
        try regions.clusters[1].restart()
        #expect(regions.awaitedRegions(in: 1) == [nil, nil, nil, nil])
        #expect(self.filling(1, of: regions) == [])
    }

    @Test func aRegionWithKeysStaysReadyButReportsTheFill() throws {
        let regions = try LinkedRegions(nodes: [1, 1])
        try self.writeKeys(in: regions)
        try regions.ask(["SET own v"], in: 1)
        try regions.clusters[1].setDiskRoom(DiskRoom(freeBytes: 0, sizeBytes: 1 << 30), of: 0)
        try #require(try regions.add(1, home: .region("eu")) == self.passed)
        // The first comparison ends in this time, and has given up all records.
        try regions.wait(.seconds(30))
        #expect(regions.awaitedRegions(in: 1) == [nil])
        #expect(self.filling(1, of: regions) == ["eu"])
        #expect(self.filling(0, of: regions) == [])

        try regions.clusters[1].setDiskRoom(DiskRoom(freeBytes: 1 << 29, sizeBytes: 1 << 30), of: 0)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0) == self.passed)
        #expect(self.filling(1, of: regions) == [])
        try self.expectKeys(in: regions)
    }

    @Test func aThirdRegionWaitsForBothOthersUnlessOneIsRemoved() throws {
        let regions = try LinkedRegions(nodes: [1, 1, 1])
        try self.writeKeys(in: regions)
        try #require(try regions.add(1) == self.passed)
        try #require(try regions.ask(.admin(.regionBarrier), in: 0) == self.passed)
        try regions.sever(1)
        try #require(try regions.add(2) == self.passed)
        try regions.wait(.seconds(8))
        #expect((0..<3).flatMap { regions.awaitedRegions(in: $0) } == [nil, nil, "us"])
        #expect(self.filling(2, of: regions) == ["us"])

        try #require(
            try regions.ask(.admin(.changeRegions(RegionChange(region: "us", seeds: [], isForced: true))), in: 0)
                == self.passed)
        try regions.wait(.seconds(2))
        #expect(regions.awaitedRegions(in: 2) == [nil])
        try self.expectKeys(in: regions)
    }

    @Test func anUpgradeBeginsNoFill() throws {
        let regions = try LinkedRegions(nodes: [1, 1], format: .previous)
        try self.writeKeys(in: regions)
        try #require(try regions.add(1, home: .activeActive) == self.passed)
        try regions.settle()
        for cluster in regions.clusters {
            try cluster.restart(format: .current)
            try regions.wait(.seconds(5)) {
                !self.filling(0, of: regions).isEmpty || !self.filling(1, of: regions).isEmpty
            }
            #expect(self.filling(0, of: regions) + self.filling(1, of: regions) == [])
            #expect(regions.links(of: 1).first?.incomingLagMilliseconds != nil)
        }
    }

    @Test func theIncomingLagGrowsDuringACut() throws {
        let regions = try LinkedRegions.linked([1, 1])
        try regions.wait(.seconds(2))
        #expect(regions.links(of: 1).first?.incomingLagMilliseconds == 0)
        try regions.sever(1)
        #expect(regions.links(of: 1).first?.incomingLagMilliseconds ?? 0 >= 7_000)
        try regions.settle()
        #expect(regions.links(of: 1).first?.incomingLagMilliseconds == 0)
    }
}
