import GyreBase
import GyreSimulator
import TestSize
import Testing

private let everyFault = Set(FaultClass.ofMachines)

/// A few runs in debug; Tests/steps/30 to 33 run hundreds in release.
@Suite struct Runs {
    @Test(arguments: UInt64(0)..<TestSize.choose(short: 1, long: 2))
    func ofOneSeedAreEqual(seed: UInt64) throws {
        let options = try SimulationOptions(seed: seed, virtualSeconds: 5, faults: everyFault)
        let first = Simulation.run(options)
        let second = Simulation.run(options)
        #expect(first.traceHash == second.traceHash, "seed \(seed)")
        #expect(first.events == second.events, "seed \(seed)")
    }

    @Test func ofDifferentSeedsDiffer() throws {
        let hashes = try (UInt64(0)..<5).map { seed in
            Simulation.run(try SimulationOptions(seed: seed, virtualSeconds: 2, faults: everyFault)).traceHash
        }
        #expect(Set(hashes).count == hashes.count)
    }

    @Test(arguments: UInt64(0)..<TestSize.choose(short: 1, long: 3))
    func keepEveryPromiseUnderEveryFault(seed: UInt64) throws {
        let result = Simulation.run(try SimulationOptions(seed: seed, virtualSeconds: 15, faults: everyFault))
        #expect(result.violation == nil, "seed \(seed): \(result.plan)")
    }

    @Test(.enabled(if: TestSize.isLong), arguments: FaultClass.ofOneCluster + [.addresses], UInt64(100)..<101)
    func keepEveryPromiseUnderOneFault(fault: FaultClass, seed: UInt64) throws {
        let result = Simulation.run(try SimulationOptions(seed: seed, virtualSeconds: 10, faults: [fault]))
        #expect(result.violation == nil, "seed \(seed), \(fault.rawValue): \(result.plan)")
    }

    @Test(.enabled(if: TestSize.isLong), arguments: UInt64(300)..<302)
    func hideNoLaterWriteWhateverClocksShow(seed: UInt64) throws {
        let options = try SimulationOptions(seed: seed, virtualSeconds: 30, faults: [.clock, .crash])
        let result = Simulation.run(options)
        #expect(result.violation == nil, "seed \(seed): \(result.plan)")
    }

    @Test func areRefusedWithAReasonWhenTheyCannotBeStarted() {
        #expect(throws: SimulationError.nodes(101, least: 1, most: 100)) {
            try SimulationOptions(seed: 0, nodes: 101, faults: [])
        }
        #expect(throws: SimulationError.virtualSeconds(0, least: 1, most: 86_400)) {
            try SimulationOptions(seed: 0, virtualSeconds: 0, faults: [])
        }
    }
}
