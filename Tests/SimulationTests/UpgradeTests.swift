import GyreBase
import GyreSimulator
import Testing

/// The formats of simulated nodes. Step simulate-seeds runs more upgrades in the release binary.
@Suite struct Formats {
    @Test(arguments: UInt64(0)..<4)
    func areTheCurrentOneByDefault(seed: UInt64) throws {
        let result = Simulation.run(try SimulationOptions(seed: seed, nodes: 1, virtualSeconds: 1, faults: []))
        #expect(result.plan.contains(" format=\(FormatVersion.current) "))
    }

    @Test func anUpgradeRestartsNodesAndNamesBothFormats() throws {
        let options = try SimulationOptions(seed: 0, nodes: 3, virtualSeconds: 8, faults: [.upgrade])
        let result = Simulation.run(options)
        #expect(result.violation == nil)
        #expect(result.plan.contains(" format=\(FormatVersion.previous)->\(FormatVersion.current) "))
        #expect(result.marks[.upgraded] != nil)
    }

    @Test func aMigratedClusterWithoutAnIDGetsOne() throws {
        let results = try (UInt64(0)..<6).map { seed in
            Simulation.run(try SimulationOptions(seed: seed, nodes: 3, virtualSeconds: 1, faults: [.upgrade]))
        }
        #expect(results.contains { $0.plan.contains(" without-id") })
        for result in results {
            #expect(result.violation == nil)
            #expect((result.marks[.gainedClusterID] != nil) == result.plan.contains(" without-id"))
        }
    }
}

/// Step simulate-regions uses the release binary, which does not check exclusive access to memory.
@Suite struct RegionRuns {
    @Test func completeInADebugBuild() throws {
        var options = try SimulationOptions(seed: 0, nodes: 1, virtualSeconds: 5, faults: [])
        options.regions = 2
        let result = Simulation.run(options)
        #expect(result.violation == nil)
        #expect(result.plan.contains(" format=\(FormatVersion.current) "))
        // The checker of dropped tombstones reads the disk that has just removed one.
        #expect(result.marks[.tombstoneCollected] != nil)
    }
}
