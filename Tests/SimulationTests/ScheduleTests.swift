import GyreSimulator
import Testing

/// Step known-faults runs the files in `Schedules` in the release binary.
@Suite struct Schedules {
    @Test func aHeldMessageArrivesOnlyWhenItIsReleased() throws {
        let schedule = try Schedule(
            parsing: """
                hold proposal a>*
                send a SET k 1
                drop fetch *>a
                ask b GET k
                release proposal a>*
                ask b GET k
                """)
        let outcome = ScheduleRunner.run(schedule, options: try SimulationOptions(seed: 1, nodes: 3, faults: []))
        #expect(outcome.violation == nil)
        let results = outcome.history.filter { !$0.contains("GET j") }.map { $0.split(separator: " ").last }
        #expect(results == ["OK", "nil", "1", "1", "1", "1"])
    }

    @Test(arguments: [
        "ask d GET k", "ask a GET other", "ask a INCRBY k one", "ask a &", "hold letter a>b", "drop all a", "skip a",
        "nodes 4",
    ])
    func anInvalidStepIsReportedWithItsLine(step: String) {
        let error = #expect(throws: ScenarioError.self) { try Schedule(parsing: "ask a GET k\n\(step)") }
        #expect(error?.line == 2)
    }

    @Test func aScheduleWithoutCommandsIsRejected() {
        #expect(throws: ScenarioError.self) { try Schedule(parsing: "# empty\nrun 1s") }
    }
}
