import ArgumentParser
import GyreBackup
import GyreSimulator
import GyreSystem

/// `gyre simulate --schedule`: runs one directed schedule on a strict key.
extension SimulateCommand {
    /// Runs the schedule in the file at `path`, and prints its history and the verdict.
    ///
    /// - Throws: `ExitCode` 1 if an invariant was violated, and `CommandFailure` if the file is not a schedule.
    func runSchedule(_ path: String, options: SimulationOptions) throws {
        let text = try Self.readText(path)
        let schedule: Schedule
        do { schedule = try Schedule(parsing: text) } catch { throw CommandFailure(.usage, "\(path), \(error)") }
        let outcome = ScheduleRunner.run(schedule, options: options) { StandardStreams.writeLine($0) }
        for line in outcome.history { StandardStreams.writeLine(line) }
        guard let violation = outcome.violation else {
            return StandardStreams.writeLine("\(path): no invariant was violated")
        }
        StandardStreams.writeLine("\(path): violated an invariant: \(violation)")
        throw ExitCode(1)
    }
}
