import ArgumentParser
import GyreSimulator

/// `gyre-simulate --schedule`: runs one directed schedule on a strict key.
extension SimulateCommand {
    /// Runs the schedule in the file at `path`, and prints its history and the verdict.
    ///
    /// - Throws: `ExitCode` 1 if an invariant was violated, and `ValidationError` if the file is not a schedule.
    func runSchedule(_ path: String, options: SimulationOptions) throws {
        let text = try Self.readText(path)
        let schedule: Schedule
        do { schedule = try Schedule(parsing: text) } catch { throw ValidationError("\(path), \(error)") }
        let outcome = ScheduleRunner.run(schedule, options: options) { Output.writeLine($0) }
        for line in outcome.history { Output.writeLine(line) }
        guard let violation = outcome.violation else {
            return Output.writeLine("\(path): no invariant was violated")
        }
        Output.writeLine("\(path): violated an invariant: \(violation)")
        throw ExitCode(1)
    }
}
