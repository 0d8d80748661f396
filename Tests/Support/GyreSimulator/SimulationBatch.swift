package import GyreNode

/// The combined results of several runs, independent of their order.
///
/// Runs share no state, so a caller can run seeds on one thread per core and add the results here.
package struct SimulationBatch: Sendable {
    /// The number of runs without a violation.
    package private(set) var passed = 0
    /// The runs with a violation, sorted by seed.
    package private(set) var failed: [SimulationResult] = []
    /// The total number of events in all runs.
    package private(set) var events: UInt64 = 0
    /// The total virtual time of all runs.
    package private(set) var virtualSeconds = 0
    /// How often each coverage mark was reached.
    package private(set) var marks: [CoverageMark: UInt64] = [:]

    /// How often each ring change step was reached.
    package private(set) var steps: [RingStep: UInt64] = [:]
    /// The number of runs in which a node crashed at each ring change step.
    package private(set) var stepsCrashed: [RingStep: UInt64] = [:]
    /// The ring change steps at which an operator canceled in any run.
    private var stepsCanceled: Set<RingStep> = []

    package init() {}

    /// Adds one run.
    package mutating func add(_ result: SimulationResult) {
        if result.violation == nil {
            self.passed += 1
        } else {
            let index = self.failed.firstIndex { $0.seed > result.seed } ?? self.failed.count
            self.failed.insert(result, at: index)
        }
        self.events += result.events
        self.virtualSeconds += result.virtualSeconds
        for (mark, count) in result.marks { self.marks[mark, default: 0] += count }
        for (step, count) in result.steps { self.steps[step, default: 0] += count }
        for step in result.stepsCrashed { self.stepsCrashed[step, default: 0] += 1 }
        self.stepsCanceled.formUnion(result.stepsCanceled)
    }

    /// Adds another batch.
    package mutating func add(_ other: SimulationBatch) {
        self.passed += other.passed
        self.failed = (self.failed + other.failed).sorted { $0.seed < $1.seed }
        self.events += other.events
        self.virtualSeconds += other.virtualSeconds
        for (mark, count) in other.marks { self.marks[mark, default: 0] += count }
        for (step, count) in other.steps { self.steps[step, default: 0] += count }
        for (step, count) in other.stepsCrashed { self.stepsCrashed[step, default: 0] += count }
        self.stepsCanceled.formUnion(other.stepsCanceled)
    }

    /// The ring change steps that no run reached.
    package var unmetSteps: [String] { RingStep.allCases.filter { self.steps[$0] == nil }.map(\.rawValue) }
    /// The ring change steps at which no node crashed.
    package var uncrashedSteps: [String] {
        RingStep.allCases.filter { self.stepsCrashed[$0] == nil }.map(\.rawValue)
    }
    /// The ring change steps at which no operator canceled.
    package var uncanceledSteps: [String] {
        RingStep.allCases.filter { !self.stepsCanceled.contains($0) }.map(\.rawValue)
    }

    /// The coverage marks that no run reached, sorted by name. They are gaps in the test coverage.
    package func unmetMarks(of options: SimulationOptions) -> [CoverageMark] {
        var special = CoverageMark.ofAddresses + CoverageMark.ofStrictKeys + CoverageMark.ofBackups
        special += CoverageMark.ofQueries
        if !options.faults.contains(.fullDisk) { special.append(.diskFilled) }
        if !options.faults.contains(.shutdown) { special.append(.shutDown) }
        var expected = CoverageMark.allCases.filter { !special.contains($0) }
        if options.faults.contains(.addresses) { expected = CoverageMark.ofAddresses }
        if options.faults.contains(.marks) { expected = [.changeCanceled, .canceledTooLate, .canceledByLoss] }
        if options.workload == .ordered { expected = CoverageMark.ofQueries }
        if options.workload == .strict { expected = CoverageMark.ofStrictKeys }
        if options.workload == .backup { expected = CoverageMark.ofBackups }
        return expected.filter { self.marks[$0] == nil }.sorted()
    }
}
