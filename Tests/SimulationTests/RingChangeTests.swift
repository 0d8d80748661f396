import GyreSimulator
import TestSize
import Testing

/// Clusters whose members change while clients go on. Step simulate-changes demands that all points of a change are passed.
@Suite struct RingChanges {
    @Test(arguments: UInt64(1_000)..<TestSize.choose(short: 1_001, long: 1_002))
    func keepEveryPromiseWhereNothingElseGoesWrong(seed: UInt64) throws {
        let result = Simulation.run(try SimulationOptions(seed: seed, virtualSeconds: 20, faults: [.membership]))
        #expect(result.violation == nil, "seed \(seed): \(result.plan)")
    }
}
