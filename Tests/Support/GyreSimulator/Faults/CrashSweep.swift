import GyreBase
import GyreStorage

/// Replays a scenario many times, crashing one node after a different step each time. A step is a message that the node
/// receives, or a reply or sync of its disk, during the scenario's last `run` line.
///
/// The node restarts after half a second. No acknowledged write may be lost, all owners must converge, and no hint may
/// remain 15 s later. That is enough time for the nodes to reconnect and to retry one delivery.
package struct CrashSweep: Sendable {
    /// A violation caused by the crash after one step.
    package struct Failure: Hashable, Sendable {
        /// The step after which the node crashed, counted from 1.
        package let step: Int
        package let violation: Violation
    }

    /// The number of steps that the node took, which is also the number of runs.
    package let steps: Int
    /// The runs that violated an invariant, in step order.
    package private(set) var failures: [Failure] = []

    /// How long the node stays down.
    static let away = TimeSpan.milliseconds(500)
    /// The time allowed for the node to rejoin and for interrupted work to finish.
    static let settleTimeout = TimeSpan.seconds(15)

    /// Replays `scenario` up to its last `run` line, and repeats that line once for every step of the node `name`. With
    /// `losingPower`, the crash also loses unsynced writes. Returns nil if the scenario has no such node or no `run`
    /// line, or if the node takes no step in it.
    /// - Throws: A violation that occurs without any crash.
    package init?(_ scenario: Scenario, crashing name: String, losingPower: Bool) throws(Violation) {
        guard let node = scenario.nodes.firstIndex(of: name), let last = Self.lastRun(scenario) else { return nil }
        let whole = try Self.stage(scenario, before: last.line)
        let before = whole.world.nodes[node].steps
        try whole.world.run(until: whole.world.queue.now.advanced(by: last.span))
        self.steps = Int(whole.world.nodes[node].steps - before)
        guard self.steps > 0 else { return nil }
        for step in 1...self.steps {
            do throws(Violation) {
                let stage = try Self.stage(scenario, before: last.line)
                try Self.crash(stage.world, node, afterSteps: UInt64(step), within: last.span, losingPower)
            } catch {
                self.failures.append(Failure(step: step, violation: error))
            }
        }
    }

    private static func lastRun(_ scenario: Scenario) -> (line: Int, span: TimeSpan)? {
        for (index, line) in scenario.lines.enumerated().reversed() {
            if case .run(let span) = line.step { return (index, span) }
        }
        return nil
    }

    /// Builds the world in its state just before the line at `index`.
    private static func stage(_ scenario: Scenario, before index: Int) throws(Violation) -> ScenarioStage {
        var stage = ScenarioStage(scenario)
        try stage.world.boot()
        for line in scenario.lines[..<index] {
            guard let step = line.step else { continue }
            _ = try stage.play(step)
        }
        return stage
    }

    private static func crash(
        _ world: SimWorld, _ node: Int, afterSteps steps: UInt64, within span: TimeSpan, _ losingPower: Bool
    ) throws(Violation) {
        let machine = world.nodes[node]
        let last = machine.steps + steps
        try world.run(until: world.queue.now.advanced(by: span), isDone: { machine.steps >= last })
        try world.stop(node, losingPower: losingPower)
        try world.run(until: world.queue.now.advanced(by: Self.away))
        try world.start(node)
        try world.run(until: world.queue.now.advanced(by: Self.settleTimeout))
        let left = world.nodes.filter { !$0.disk.engine.hintBacklogs.isEmpty }.map(\.index)
        guard left.isEmpty else {
            throw Violation("INV 10", "nodes \(left) still have hints 15 s after the crashed node restarted")
        }
        try world.converge()
    }
}
