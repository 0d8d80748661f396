import GyreBase
import GyreMessages
import GyreSimulator
import TestSize
import Testing

/// These regions have the intervals of a server, so their periodic comparison takes ten minutes.
@Suite("Tombstones in linked regions")
struct RegionTombstoneTests {
    private func link(_ nodes: [Int], resends: Bool) throws -> LinkedRegions {
        let regions = try LinkedRegions(nodes: nodes, hasDefaultIntervals: true, resendsTombstones: resends)
        for region in nodes.indices.dropFirst() {
            try #require(try regions.add(region, home: .activeActive).refusal == nil)
        }
        try regions.settle()
        return regions
    }

    /// How long the disks keep any record; nil if that is more than `limit` seconds.
    private func secondsUntilEmpty(_ regions: LinkedRegions, limit: Int) throws -> Int? {
        for second in 0...limit {
            if regions.clusters.allSatisfy({ $0.storedNames.isEmpty }) { return second }
            try regions.wait(.seconds(1))
        }
        return nil
    }

    /// Deletes keys, and cuts the leader of the round off when it has dropped their tombstones and the others have not.
    private func interruptDrop(in regions: LinkedRegions) throws {
        try regions.ask((0..<20).map { "SET k\($0) v" }, in: 0)
        try regions.ask((0..<20).map { "DEL k\($0)" }, in: 0)
        try regions.settle()
        try regions.wait(.seconds(30)) { regions.clusters.contains { $0.storedNames.isEmpty } }
        let leader = try #require(regions.clusters.firstIndex { $0.storedNames.isEmpty })
        regions.cut(leader)
        regions.stallConnections(for: .seconds(3_600))
        try regions.wait(.seconds(7))
        try regions.settle()
    }

    @Test(arguments: TestSize.choose(short: [[1, 1]], long: [[1, 1], [3, 3], [3, 1, 3]]))
    func tombstonesThatOneRegionHasDroppedAreGoneWithinAMinute(nodes: [Int]) throws {
        let regions = try self.link(nodes, resends: true)
        try self.interruptDrop(in: regions)
        #expect(regions.clusters.contains { !$0.storedNames.isEmpty })
        #expect(try self.secondsUntilEmpty(regions, limit: 60) != nil)
    }

    @Test func theyWouldOtherwiseWaitForThePeriodicComparison() throws {
        let regions = try self.link([1, 1], resends: false)
        try self.interruptDrop(in: regions)
        let seconds = try self.secondsUntilEmpty(regions, limit: TestSize.choose(short: 60, long: 660))
        #expect(TestSize.choose(short: seconds == nil, long: seconds ?? 0 > 60))
    }
}
