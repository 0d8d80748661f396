import ArgumentParser
import FoundationEssentials
import GyreReports
import GyreSimulator
import GyreSystem

/// `gyre-simulate --scenario`: runs one scenario and compares its results with the expected results in the file.
extension SimulateCommand {
    /// Runs the scenario in the file at `path`. With `--rewrite`, writes the actual results back to the file.
    ///
    /// - Throws: `ExitCode` 1 if a result differs or an invariant was violated, and `ValidationError` if the file is not a scenario.
    func play(_ path: String) throws {
        let outcome = ScenarioRunner.run(try Self.read(path))
        if self.rewrite { try AtomicFile.replace(path, with: Array(outcome.text.utf8)) }
        if self.json {
            Output.writeLine(Self.document(path, outcome, isRewritten: self.rewrite).line)
        } else {
            if let violation = outcome.violation {
                Output.writeLine("\(path): violated an invariant: \(violation)")
            }
            if self.rewrite {
                Output.writeLine(
                    outcome.difference == nil ? "\(path): unchanged" : "\(path): rewritten; review the changes")
            } else if let difference = outcome.difference {
                Output.writeLine("\(path), \(difference)")
                Output.writeLine(
                    "  to accept the new results, run: gyre-simulate --scenario \(path) --rewrite")
            } else {
                Output.writeLine("\(path): all results are as expected")
            }
        }
        if outcome.violation != nil || (outcome.difference != nil && !self.rewrite) { throw ExitCode(1) }
    }

    /// Repeats the scenario at `path`, crashing the node `name` at each of its steps during the last `run` line. Exits
    /// with code 1 if any of these crashes leads to an invariant violation.
    func sweep(_ path: String, crashing name: String) throws {
        let scenario = try Self.read(path)
        let found: CrashSweep?
        do throws(Violation) {
            found = try CrashSweep(scenario, crashing: name, losingPower: self.power)
        } catch {
            if self.json {
                Output.writeLine(self.document(path, name, nil, brokenBefore: error).line)
            } else {
                Output.writeLine("\(path): violated an invariant before any crash: \(error)")
            }
            throw ExitCode(1)
        }
        guard let sweep = found else {
            throw ValidationError(
                "\(path) has no node named \(name), or that node does nothing during the last 'run' line")
        }
        if self.json {
            Output.writeLine(self.document(path, name, sweep).line)
        } else {
            for failure in sweep.failures {
                Output.writeLine(
                    "\(path): crashing \(name) at step \(failure.step) violated an invariant: \(failure.violation)"
                )
            }
            let how = self.power ? "lost power" : "was killed"
            Output.writeLine(
                "\(path): \(name) \(how) at each of \(countText(sweep.steps, "step")); "
                    + "\(countText(sweep.failures.count, "run")) violated an invariant"
            )
        }
        if !sweep.failures.isEmpty { throw ExitCode(1) }
    }

    /// Formats a crash sweep as JSON. `sweep` is nil if an invariant was violated before any crash.
    private func document(
        _ path: String, _ name: String, _ sweep: CrashSweep?, brokenBefore violation: Violation? = nil
    ) -> JSONText {
        let failed = (sweep?.failures ?? []).map { failure in
            JSONText.object([("step", .integer(Int64(failure.step))), ("violation", Self.document(failure.violation))])
        }
        return .object([
            ("scenario", .text(path)), ("violation", violation.map(Self.document) ?? .null), ("node", .text(name)),
            ("losing_power", .bool(self.power)), ("steps", sweep.map { .integer(Int64($0.steps)) } ?? .null),
            ("failed", .list(failed)),
        ])
    }

    private static func document(_ path: String, _ outcome: ScenarioOutcome, isRewritten: Bool) -> JSONText {
        let difference = outcome.difference.map { difference in
            JSONText.object([
                ("line", .integer(Int64(difference.line))), ("expected", .text(difference.expected)),
                ("came_out", .text(difference.actual)),
            ])
        }
        return .object([
            ("scenario", .text(path)), ("as_written", .bool(outcome.difference == nil)),
            ("rewritten", .bool(isRewritten && outcome.difference != nil)), ("difference", difference ?? .null),
            ("violation", outcome.violation.map(Self.document) ?? .null),
        ])
    }

    private static func document(_ violation: Violation) -> JSONText {
        .object([("invariant", .text(violation.invariant)), ("message", .text(violation.message))])
    }

    private static func read(_ path: String) throws -> Scenario {
        let text = try Self.readText(path)
        do { return try Scenario(parsing: text) } catch { throw ValidationError("\(path), \(error)") }
    }

    /// Reads a scenario or schedule file.
    static func readText(_ path: String) throws -> String {
        try String(contentsOfFile: path, encoding: .utf8)
    }
}
