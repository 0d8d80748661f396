import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Regions that start from old snapshots")
struct RestoredRegionTests {
    /// Linked regions in which the saved disks of us have a key whose tombstone has been collected.
    private func withOldSnapshots(_ nodes: [Int]) throws -> LinkedRegions {
        let regions = try LinkedRegions.linked(nodes)
        try regions.ask(["SET a 1"], in: 1)
        try regions.settle()
        try regions.wait(.seconds(3))
        regions.clusters[1].copyDisks()
        try regions.ask(["DEL a"], in: 0)
        try regions.expectNoName { _ in true }
        try regions.wait(.seconds(2))
        return regions
    }

    /// Two of the five disks are not outdated.
    @Test func noNodeSendsAWriteBeforeTheRegionIsUnlinked() throws {
        let regions = try self.withOldSnapshots([1, 5])
        try regions.sever(1)
        try regions.putBack(1)
        try regions.wait(.seconds(5))
        try regions.ask((0..<30).map { "SET stray\($0) v" }, in: 1)
        regions.cut(nil)
        for _ in 0..<200 {
            try regions.wait(.milliseconds(25))
            try #require(regions.links(of: 0).map(\.connected) == [0])
        }
        #expect(regions.removals(in: 1) == Array(repeating: .putBack, count: 5))
        #expect(regions.clusters[0].storedNames == [])
    }

    /// The new node has never been connected to us, and the nodes that have are down.
    @Test func aNewNodeOfTheOtherRegionRecognizesTheOldDisks() throws {
        let regions = try self.withOldSnapshots([3, 1])
        try regions.stop(1)
        try regions.wipe(2, of: 0)
        try regions.wait(.seconds(10))
        for node in 0..<2 { try regions.clusters[0].kill(node) }
        try regions.putBack(1)
        try regions.wait(.seconds(5))
        #expect(regions.removals(in: 1) == [.putBack])
        #expect(regions.links(of: 0).map(\.connected) == [0])
    }

    @Test func aRestartedRegionLinksWhileFewerThanNNodesAreDown() throws {
        let regions = try LinkedRegions.linked([1, 5])
        try regions.stop(1)
        try regions.wait(.seconds(7))
        for node in 0..<2 { try regions.clusters[1].start(node) }
        try regions.wait(.seconds(5))
        #expect(regions.links(of: 0).map(\.connected) == [0])
        try regions.clusters[1].start(2)
        try regions.wait(.seconds(5))
        #expect(regions.links(of: 0).map(\.connected) == [3])
    }
}
