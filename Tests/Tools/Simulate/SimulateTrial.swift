import ArgumentParser
import GyreSimulator

/// `gyre-simulate --trial`: simulates a cluster with default settings, and checks its measurements against targets.
extension SimulateCommand {
    private static let messageTrial = "messages"
    private static let allSickNodeTrials = "sick-nodes"

    private static func sickNodeTrials(named name: String) -> [SickNodeTrial] {
        SickNodeTrial.all.filter { name == Self.allSickNodeTrials || name == $0.name }
    }

    func validateTrial(_ name: String) throws {
        guard self.scenario == nil, self.schedule == nil, self.plant == nil, self.traceKey == nil,
            self.regions == 1, self.faults == "all", self.workload == "mixed", self.time == "60s", !self.json,
            self.nodes == nil || name == Self.messageTrial
        else { throw ValidationError("--trial can be used only with --seed, --seeds and, for 'messages', --nodes") }
        guard name == Self.messageTrial || !Self.sickNodeTrials(named: name).isEmpty else {
            let names = [Self.messageTrial, Self.allSickNodeTrials] + SickNodeTrial.all.map(\.name)
            throw ValidationError("--trial must be one of: \(names.joined(separator: ", "))")
        }
        let range = MessageTrial.nodesRange
        guard name != Self.messageTrial || self.nodes.map(range.contains) ?? false else {
            throw ValidationError(
                "--trial messages requires --nodes between \(range.lowerBound) and \(range.upperBound)")
        }
    }

    /// Runs the trial with each seed, and prints its measurements.
    ///
    /// - Throws: `ExitCode` 1 if a target was missed.
    func runTrial(_ name: String) throws {
        var failureCount = 0
        func show(_ report: TrialReport, title: String) {
            Output.writeLine("\(title): \(report.failures.isEmpty ? "passed" : "FAILED")")
            for line in report.lines { Output.writeLine("  \(line)") }
            for failure in report.failures { Output.writeLine("  missed: \(failure)") }
            failureCount += report.failures.count
        }
        for seed in self.seed..<self.seed + self.seeds {
            if let nodes = self.nodes {
                show(MessageTrial.run(nodes: nodes, seed: seed), title: "\(name), \(nodes) nodes, seed \(seed)")
            }
            for trial in Self.sickNodeTrials(named: name) {
                show(trial.run(seed: seed), title: "\(trial.name), seed \(seed)")
            }
        }
        if failureCount > 0 { throw ExitCode(1) }
    }
}
