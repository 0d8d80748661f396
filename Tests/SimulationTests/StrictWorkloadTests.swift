import GyreBase
import GyreSimulator
import Testing

/// Step simulate-seeds runs the strict workload on more seeds and cluster sizes in the release binary.
@Suite struct StrictWorkload {
    private func options(seed: UInt64, faults: Set<FaultClass>) throws -> SimulationOptions {
        var options = try SimulationOptions(seed: seed, nodes: 3, virtualSeconds: 2, faults: faults)
        options.workload = .strict
        return options
    }

    @Test func refusesNothingWithoutFaults() throws {
        let result = Simulation.run(try self.options(seed: 1, faults: []))
        #expect(result.violation == nil, "\(result.plan)")
        #expect(result.marks[.strictRead, default: 0] > 20)
        #expect(result.marks[.strictWrite, default: 0] > 20)
        #expect(result.marks[.pipelineOrdered, default: 0] > 5)
        #expect(result.marks[.strictUnknown] == nil)
        #expect(result.marks[.strictFenced] == nil)
    }

    @Test func aTraceShowsTheKeyAndDoesNotChangeTheRun() throws {
        // The first key of this seed gets about half of all commands.
        var options = try self.options(seed: 6, faults: [.network])
        let untraced = Simulation.run(options)
        let keys = try #require(untraced.plan.split(separator: "strict=").last)
        options.tracedKey = String(keys.prefix { $0 != "," && $0 != " " })
        var lines: [String] = []
        let traced = Simulation.run(options) { lines.append($0) }
        #expect(traced.traceHash == untraced.traceHash)
        for text in ["BEGIN client", "sends to node", "receives from node", " pins ", "disk 0: ", "END "] {
            #expect(lines.contains { $0.contains(text) }, "no line contains '\(text)'")
        }
    }
}
