import GyreBase
import GyreMembership

/// Runs one `SickNodeTrial` in three phases: calm, sick and recovery.
final class SickNodeRun {
    private static let calmSpan = TimeSpan.seconds(10)
    private static let sickSpan = TimeSpan.seconds(16)
    /// Commands that are sent this soon after the fault may be slow or fail.
    private static let grace = TimeSpan.seconds(1)
    /// How soon the fault must be reported.
    private static let reportMax = TimeSpan.seconds(15)
    /// How soon after the cure all nodes must be healthy.
    private static let recoveryMax = TimeSpan.seconds(30)
    /// How long to wait for outstanding replies. It exceeds the timeout of every command.
    private static let replyMax = TimeSpan.seconds(15)
    /// Commands of each kind per second. `measuringRate` applies while latencies are compared, and `lightRate`
    /// otherwise.
    private static let measuringRate = 50
    private static let lightRate = 10
    /// The maximum number of errors or slow commands that a report lists. `changesMax` limits the health changes.
    private static let examplesMax = 3
    private static let changesMax = 60

    private let trial: SickNodeTrial
    private let world: SimWorld
    private let clients: TrialClients
    private var timeline: HealthTimeline
    private var report = TrialReport()
    private var faultAt = Instant.start

    init(_ trial: SickNodeTrial, seed: UInt64) throws {
        let cluster = try RedisCluster.withServerDefaults(nodes: trial.nodeCount, isStrict: trial.isStrict, seed: seed)
        self.trial = trial
        self.world = cluster.world
        self.clients = TrialClients(
            cluster, commands: trial.commands, nodeCount: trial.nodeCount - 1,
            random: SeededRandom(seed: seed).split("clients"))
        self.timeline = HealthTimeline(nodeCount: trial.nodeCount)
    }

    private var now: Instant { self.world.queue.now }

    func run() throws(Violation) -> TrialReport {
        let rate = self.trial.protectsClients ? Self.measuringRate : Self.lightRate
        try self.serve(for: Self.calmSpan, rate: rate)
        // Finish the commands of the calm phase first, so that the fault does not delay them.
        try self.awaitReplies()
        self.faultAt = self.now
        for node in self.trial.sickNodes { try self.world.sicken(node, with: self.trial.sickness) }
        try self.serve(for: Self.sickSpan, rate: rate)
        self.checkFault()

        let curedAt = self.now
        for node in self.trial.sickNodes { try self.world.cure(node) }
        try self.serve(for: .seconds(1), rate: Self.lightRate)
        while !self.timeline.isHealthy, self.now.since(curedAt) < Self.recoveryMax {
            try self.serve(for: .milliseconds(100), rate: Self.lightRate)
        }
        let recovery = "\(TrialReport.text(self.now.since(curedAt).seconds)) s after the cure"
        if self.timeline.isHealthy {
            self.report.lines.append("all nodes are healthy \(recovery)")
        } else {
            self.report.failures.append("not all nodes are healthy \(recovery): \(self.timeline.states)")
        }
        try self.awaitReplies()

        self.checkFalseAlarms()
        self.checkErrors()
        for command in self.trial.commands { self.checkLatency(of: command, until: curedAt) }
        for change in self.timeline.changes.prefix(Self.changesMax) {
            self.report.lines.append("at \(self.offset(change.time)), node \(change.node): \(change.state)")
        }
        return self.report
    }

    private func serve(for span: TimeSpan, rate: Int) throws(Violation) {
        let end = self.now.advanced(by: span)
        while self.now < end {
            try self.clients.step(perSecond: rate)
            self.timeline.observe(self.world)
        }
    }

    private func awaitReplies() throws(Violation) {
        try self.world.run(until: self.now.advanced(by: Self.replyMax), isDone: { self.clients.pendingCount == 0 })
    }

    /// The time relative to the beginning of the fault.
    private func offset(_ time: Instant) -> String { "\((time.nanoseconds - self.faultAt.nanoseconds) / 1_000_000) ms" }

    // MARK: - Targets

    /// Checks that the sick node reports its fault in time, keeps reporting it, and directs its clients to other nodes.
    private func checkFault() {
        guard let expected = self.trial.expectedFault else { return }
        let sick = self.trial.nodeCount - 1
        self.expectChange("the sick node reports \(expected.rawValue)") {
            $0.node == sick && $0.state.fault == expected
        }
        if self.trial.sickness != .isolation {
            for node in 0..<sick {
                self.expectChange("node \(node) learns of it") {
                    $0.node == node && $0.state.faultOfLastNode == expected
                }
            }
        }
        let state = self.timeline.states[sick]
        if state.fault != expected || !state.shedsClients {
            self.report.failures.append("at the end of the fault, the sick node reports: \(state)")
        }
    }

    private func expectChange(_ what: String, where isMeant: (HealthTimeline.Change) -> Bool) {
        guard let change = self.timeline.changes.first(where: isMeant) else {
            return self.report.failures.append("never happened: \(what)")
        }
        let line = "\(what) after \(self.offset(change.time))"
        self.report.lines.append(line)
        if change.time.since(self.faultAt) > Self.reportMax { self.report.failures.append("too late: \(line)") }
    }

    /// Checks that healthy nodes report no fault, and that no node directs its clients elsewhere when all are equally
    /// sick.
    private func checkFalseAlarms() {
        let alarm = self.timeline.changes.first { change in
            let isHealthy = change.time < self.faultAt || !self.trial.sickNodes.contains(change.node)
            return isHealthy && change.state.fault != nil
                || self.trial.expectedFault == nil && change.state.shedsClients
        }
        guard let alarm else { return }
        self.report.failures.append("false alarm at \(self.offset(alarm.time)) on node \(alarm.node): \(alarm.state)")
    }

    private func checkErrors() {
        let failed = self.clients.samples.filter { $0.failure != nil }
        let excused = self.faultAt..<(self.trial.protectsClients ? self.faultAt.advanced(by: Self.grace) : self.now)
        let early = failed.filter { excused.contains($0.sentAt) }
        let unexcused = failed.filter { !excused.contains($0.sentAt) && !early.contains(where: $0.wasRefused(behind:)) }
        self.report.lines.append("\(failed.count) of \(self.clients.samples.count) commands failed")
        guard !unexcused.isEmpty else { return }
        let examples = unexcused.prefix(Self.examplesMax).map(self.text(of:)).joined(separator: "; ")
        self.report.failures.append("\(unexcused.count) commands failed that must not, such as \(examples)")
    }

    private func checkLatency(of command: TrialCommand, until curedAt: Instant) {
        let samples = self.clients.samples.filter { $0.command == command }
        let measured = self.faultAt.advanced(by: Self.grace)..<curedAt
        let sickSamples = samples.filter { measured.contains($0.sentAt) }
        let calm = Percentiles(samples.filter { $0.sentAt < self.faultAt })
        let sick = Percentiles(sickSamples)
        self.report.lines.append("\(command.rawValue): calm \(calm); sick \(sick)")
        guard self.trial.protectsClients, sick.p99 > calm.p99 * 2 else { return }
        let slow = sickSamples.filter { $0.latency ?? .zero > calm.p99 * 2 }
        let examples = (slow.prefix(Self.examplesMax) + slow.dropFirst(Self.examplesMax).suffix(Self.examplesMax))
        self.report.failures.append(
            "the p99 of \(command.rawValue) rose from \(TrialReport.milliseconds(calm.p99)) to "
                + "\(TrialReport.milliseconds(sick.p99)); \(slow.count) commands were slow, such as "
                + examples.map(self.text(of:)).joined(separator: "; "))
    }

    private func text(of sample: TrialClients.Sample) -> String {
        "'\(sample.line)' to node \(sample.node) at \(self.offset(sample.sentAt))"
            + (sample.latency.map { " took \(TrialReport.milliseconds($0))" } ?? "")
            + (sample.failure.map { ": \($0)" } ?? "")
    }
}
