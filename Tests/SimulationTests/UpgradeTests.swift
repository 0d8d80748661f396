import GyreBase
import GyreSimulator
import Testing

/// The formats of simulated nodes. Step 30-simulate runs more upgrades in the release binary.
@Suite struct Formats {
    @Test(arguments: UInt64(0)..<4)
    func areTheNewestByDefault(seed: UInt64) throws {
        let result = Simulation.run(try SimulationOptions(seed: seed, nodes: 1, virtualSeconds: 1, faults: []))
        #expect(result.plan.contains(" format=\(FormatVersion.newest) "))
    }

    @Test func anOlderFormatMakesLinksTranslate() throws {
        var options = try SimulationOptions(seed: 0, nodes: 3, virtualSeconds: 2, faults: [])
        #expect(Simulation.run(options).marks[.messageDowngraded] == nil)
        options.format = .tombstoneGC
        let result = Simulation.run(options)
        #expect(result.violation == nil)
        #expect(result.plan.contains(" format=4 "))
        #expect(result.marks[.messageDowngraded] != nil)
    }

    @Test func anUpgradeRestartsNodesAndNamesBothFormats() throws {
        var options = try SimulationOptions(seed: 0, nodes: 3, virtualSeconds: 8, faults: [.upgrade])
        options.format = .subscriptionCounts
        let result = Simulation.run(options)
        #expect(result.violation == nil)
        #expect(result.plan.contains(" format=9->\(FormatVersion.newest) "))
        #expect(result.marks[.upgraded] != nil)
    }
}

/// Step 33-simulate-regions uses the release binary, which does not check exclusive access to memory.
@Suite struct RegionRuns {
    @Test func completeInADebugBuild() throws {
        var options = try SimulationOptions(seed: 0, nodes: 1, virtualSeconds: 5, faults: [])
        options.regions = 2
        let result = Simulation.run(options)
        #expect(result.violation == nil)
        #expect(result.plan.contains(" format=\(FormatVersion.newest) "))
        // The checker of dropped tombstones reads the disk that has just removed one.
        #expect(result.marks[.tombstoneCollected] != nil)
    }
}
