import GyreBase
import GyreSimulator
import TestSize
import Testing

/// Cluster IDs on simulated nodes. Step simulate-seeds runs every scenario in the release binary.
@Suite struct ClusterIDs {
    @Test func keepClustersApartThatSwapAddresses() throws {
        let options = try SimulationOptions(seed: 12, virtualSeconds: 6, faults: [.addresses])
        let result = Simulation.run(options)
        #expect(result.violation == nil, "\(result.plan)")
        #expect(result.marks[.addressesSwapped] != nil)
        #expect(result.marks[.foreignClusterRefused] != nil)
        #expect(result.marks[.writeStored] != nil)
    }

    @Test(.enabled(if: TestSize.isLong), arguments: UInt64(1)..<22)
    func holdInEveryScenario(seed: UInt64) throws {
        let result = Simulation.run(try SimulationOptions(seed: seed, virtualSeconds: 8, faults: [.addresses]))
        #expect(result.violation == nil, "seed \(seed): \(result.plan)")
    }
}
