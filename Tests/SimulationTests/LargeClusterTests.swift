import GyreSimulator
import TestSize
import Testing

/// Step simulate-large runs all trials and larger clusters in the release binary.
@Suite struct LargeClusters {
    @Test func moreThanSevenNodesConverge() throws {
        let result = Simulation.run(try SimulationOptions(seed: 0, nodes: 8, virtualSeconds: 1, faults: []))
        #expect(result.violation == nil, "\(result.plan)")
        #expect(result.plan.hasPrefix("nodes=8 "))
        #expect(result.marks[.writeStored] != nil)
    }

    @Test(.enabled(if: TestSize.isLong))
    func commandsStayWithinTheirMessageBudgets() {
        let report = MessageTrial.run(nodes: 6, seed: 0)
        #expect(report.failures.isEmpty, "\(report.failures)")
    }

    @Test(.enabled(if: TestSize.isLong), arguments: SickNodeTrial.all.map(\.name))
    func aSickNodeMeetsItsTargets(name: String) throws {
        let report = try #require(SickNodeTrial.all.first { $0.name == name }).run(seed: 0)
        #expect(report.failures.isEmpty, "\(report.failures)")
    }
}
