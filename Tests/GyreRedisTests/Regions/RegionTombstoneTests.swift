import GyreBase
import GyreMessages
import GyreSimulator
import TestSize
import Testing

/// These regions have the intervals of a server, so their periodic comparison takes ten minutes.
@Suite("Tombstones in linked regions")
struct RegionTombstoneTests {
    private func link(_ nodes: [Int], seed: UInt64 = 1, resends: Bool) throws -> LinkedRegions {
        let regions = try LinkedRegions(nodes: nodes, seed: seed, hasDefaultIntervals: true, resendsTombstones: resends)
        for region in nodes.indices.dropFirst() { try #require(try regions.add(region).refusal == nil) }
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
        try regions.ask((0..<20).flatMap { ["SET k\($0) v", "DEL k\($0)"] }, in: 0)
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

    @Test(arguments: TestSize.choose(short: UInt64(1)...1, long: 1...10))
    func tombstonesAreGoneSoonAfterFaults(seed: UInt64) throws {
        let regions = try self.link([3, 3], seed: seed, resends: true)
        try self.deleteUnderFaults(in: regions, seed: seed)
        #expect(try self.secondsUntilEmpty(regions, limit: 90) != nil)
    }

    @Test(arguments: UInt64(1)...10, [false, true])
    func experiment(seed: UInt64, resends: Bool) throws {
        let regions = try self.link([3, 3], seed: seed, resends: resends)
        try self.deleteUnderFaults(in: regions, seed: seed)
        print("EXPERIMENT", seed, resends, try self.secondsUntilEmpty(regions, limit: 150) ?? -1)
    }

    private func deleteUnderFaults(in regions: LinkedRegions, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var number = 0
        for _ in 0..<TestSize.choose(short: 2, long: 4) {
            for _ in 0..<random.within(10...30) {
                number += 1
                try regions.ask(["SET k\(number) v", "DEL k\(number)"], in: number % 2)
                try regions.wait(.milliseconds(random.within(200...600)))
            }
            let region = Int(random.below(2))
            if random.chance(1, in: 2) {
                try regions.sever(region)
                regions.cut(nil)
            } else {
                let node = Int(random.below(3))
                try regions.clusters[region].kill(node)
                try regions.wait(.seconds(3))
                try regions.clusters[region].start(node)
                try regions.wait(.seconds(5))
            }
        }
        try regions.settle()
    }
}
