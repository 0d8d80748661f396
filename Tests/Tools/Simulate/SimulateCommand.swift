import ArgumentParser
import GyreBase
import GyreReports
import GyreSimulator

/// `gyre-simulate`: runs whole clusters in virtual time with injected faults, and checks their invariants.
@main
struct SimulateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gyre-simulate",
        abstract: "Test Gyre's guarantees in a deterministic simulation with injected faults.",
        discussion: """
            Runs whole clusters in virtual time inside this process, without using the network or real disks. A \
            random seed determines the cluster, the workload and the faults, so the same seed always produces the \
            same run. If a run violates an invariant, the command prints the seed and the command to replay it, and \
            exits with code 1.
            """)

    @Option(help: "Random seed of the first run.")
    var seed: UInt64 = 0

    @Option(help: "Number of runs, with consecutive seeds starting at --seed.")
    var seeds: UInt64 = 1

    @Option(help: "Number of nodes, 1 to 100. Default: 1 to 7, chosen at random for each run.")
    var nodes: Int?

    @Option(help: "Number of linked regions, 1 to 3. The round-trip time between regions is 100 ms.")
    var regions = 1

    @Option(help: "Virtual time during which clients run and faults are injected, such as 60s, 5m or 1h.")
    var time = "60s"

    @Option(
        help: """
            Faults to inject: all, none, or a comma-separated list of network, crash, power, clock, disk, membership, \
            replicas, upgrade, slow-disk, hung-disk, slow-link, repeated-pause, absence and, with --workload strict \
            or backup, pause. The faults full-disk and shutdown are not part of 'all'. Two values must be used alone: \
            'addresses' simulates two clusters that reuse each other's addresses, and 'marks' simulates only the \
            messages that commit or cancel a ring change.
            """)
    var faults = "all"

    @Option(
        help: """
            What the clients do: mixed, ordered, strict or backup. The ordered workload adds queries to the mixed one. \
            The strict workload runs only Redis clients on a strict database, and checks that their history is \
            linearizable. The backup workload takes backups while Redis clients run transactions, and checks that \
            each backup is consistent.
            """)
    var workload = "mixed"

    @Option(help: "Print the commands, messages and disk operations that concern this key, and all faults.")
    var traceKey: String?

    @Option(
        help: "Run the scenario in this text file instead of random runs.", completion: .file())
    var scenario: String?

    @Flag(help: "With --scenario: replace the expected results in the file with the actual results.")
    var rewrite = false

    @Option(
        help: """
            With --scenario: name of a node to crash. The scenario is repeated many times, and the node crashes at a \
            different point each time. See docs/internals/testing.md.
            """
    )
    var crash: String?

    @Flag(help: "With --crash: simulate a power failure, which loses data that was not synced to disk.")
    var power = false

    @Option(help: .hidden)
    var plant: String?

    @Option(help: .hidden)
    var schedule: String?

    @Option(help: .hidden)
    var trial: String?

    @Flag(help: "Print the result as one JSON document.")
    var json = false

    func validate() throws {
        guard self.scenario != nil || !self.rewrite else { throw ValidationError("--rewrite requires --scenario") }
        guard self.scenario != nil || self.crash == nil else { throw ValidationError("--crash requires --scenario") }
        guard !self.rewrite || self.crash == nil else {
            throw ValidationError("--crash cannot be used with --rewrite")
        }
        guard self.crash != nil || !self.power else { throw ValidationError("--power requires --crash") }
        guard self.seeds > 0, self.seed <= .max - self.seeds else {
            throw ValidationError("--seeds must be at least 1, and --seed plus --seeds must be less than 2^64")
        }
        guard (1...3).contains(self.regions) else { throw ValidationError("--regions must be between 1 and 3") }
        if let trial = self.trial { return try self.validateTrial(trial) }
        let options = try self.options(for: self.seed)
        let small = SimulationOptions.smallNodesRange
        guard options.regions == 1 || self.nodes.map(small.contains) ?? true else {
            throw ValidationError("with --regions, --nodes must be between \(small.lowerBound) and \(small.upperBound)")
        }
        guard self.schedule == nil else { return try self.validateSchedule(options) }
        if options.faults.contains(.marks) || options.plantedBug?.isOfMarks ?? false {
            return try self.validateMarks(options)
        }
        try self.validateWorkload(options)
        guard options.faults.contains(.addresses) else {
            if options.plantedBug?.isOfIdentity ?? false {
                throw ValidationError("this --plant value requires --faults addresses")
            }
            return
        }
        guard options.faults.count == 1, self.nodes == nil, self.regions == 1,
            options.plantedBug?.isOfIdentity ?? true
        else {
            throw ValidationError(
                "--faults addresses chooses its own clusters and faults, so it cannot be used with other "
                    + "faults, --nodes or --regions"
            )
        }
    }

    private func validateMarks(_ options: SimulationOptions) throws {
        guard options.faults.contains(.marks) else {
            throw ValidationError("this --plant value requires --faults marks")
        }
        guard options.faults.count == 1, self.nodes == nil, self.regions == 1, self.traceKey == nil,
            self.scenario == nil, options.workload == .mixed, options.plantedBug?.isOfMarks ?? true
        else {
            throw ValidationError(
                "--faults marks can be used only with --seed, --seeds, --time, --json and its own --plant values")
        }
    }

    private func validateSchedule(_ options: SimulationOptions) throws {
        guard self.scenario == nil, self.seeds == 1, self.nodes == nil, self.regions == 1,
            self.faults == "all", !self.json
        else { throw ValidationError("--schedule can be used only with --seed, --plant and --trace-key") }
        guard options.plantedBug?.isOfBallots ?? true else {
            throw ValidationError("this --plant value cannot be used with --schedule")
        }
    }

    private func validateWorkload(_ options: SimulationOptions) throws {
        let isTraceable = !options.faults.contains(.addresses) && self.scenario == nil
        let isOneCluster = options.regions == 1 && isTraceable
        guard self.traceKey == nil || isTraceable && self.seeds == 1 && !self.json else {
            throw ValidationError(
                "--trace-key traces one run, so it cannot be used with --seeds, --json, --scenario or --faults addresses"
            )
        }
        if options.workload == .backup { return try self.validateBackupWorkload(options, isOneCluster: isOneCluster) }
        if options.workload == .ordered, !isOneCluster || self.faults.split(separator: ",").contains("upgrade") {
            throw ValidationError(
                "--workload ordered cannot be used with --regions, --scenario, or the faults addresses and upgrade")
        }
        guard options.workload == .strict else {
            if options.faults.contains(.pause) {
                throw ValidationError("--faults pause requires --workload strict or backup")
            }
            return
        }
        guard isOneCluster else {
            throw ValidationError("--workload strict cannot be used with --regions, --scenario or --faults addresses")
        }
        guard options.plantedBug?.needsStrictWorkload ?? true else {
            throw ValidationError("this --plant value cannot be used with --workload strict")
        }
    }

    private func validateBackupWorkload(_ options: SimulationOptions, isOneCluster: Bool) throws {
        guard isOneCluster, !self.faults.split(separator: ",").contains("upgrade") else {
            throw ValidationError(
                "--workload backup cannot be used with --regions, --scenario, or the faults addresses and "
                    + "upgrade")
        }
        guard options.plantedBug?.isOfBackups ?? true else {
            throw ValidationError("this --plant value cannot be used with --workload backup")
        }
    }

    func run() async throws {
        Invariants.enable { failure in
            let run = Self.currentSeed.map { "seed \($0)" } ?? self.trial.map { "the trial \($0)" } ?? "the scenario"
            Output.writeError("\(run) violated an invariant at \(failure)")
        }
        if let trial = self.trial { return try self.runTrial(trial) }
        if let path = self.scenario {
            guard let node = self.crash else { return try self.play(path) }
            return try self.sweep(path, crashing: node)
        }
        if let path = self.schedule {
            return try self.runSchedule(path, options: try self.options(for: self.seed))
        }
        let clock = ContinuousClock()
        let start = clock.now
        let first = try self.options(for: self.seed)
        let batch = await Self.run(first, seeds: self.seeds)
        let elapsed = clock.now - start
        let seconds = Double(elapsed.components.seconds) + Double(elapsed.components.attoseconds) / 1e18
        if self.json {
            Output.writeLine(self.document(batch, seconds: seconds).line)
        } else {
            self.report(batch, of: first, seconds: seconds)
        }
        if !batch.total.failed.isEmpty { throw ExitCode(1) }
    }

    // MARK: - Running

    /// The seed that this task is running, for the report of a failed `invariant`.
    @TaskLocal private static var currentSeed: UInt64?

    /// The totals of all runs. `last` is used only when there is a single run.
    private struct Outcome: Sendable {
        var total = SimulationBatch()
        var last: SimulationResult?
    }

    /// Runs the seeds in two parallel tasks, which take alternate seeds. Runs share no state.
    private static func run(_ first: SimulationOptions, seeds: UInt64) async -> Outcome {
        await withTaskGroup(of: Outcome.self) { group in
            for lane in 0..<min(2, seeds) {
                group.addTask {
                    var outcome = Outcome()
                    for offset in stride(from: lane, to: seeds, by: 2) {
                        var options = first
                        options.seed += offset
                        let result = Self.$currentSeed.withValue(options.seed) {
                            Simulation.run(options) { Output.writeLine($0) }
                        }
                        outcome.total.add(result)
                        outcome.last = result
                    }
                    return outcome
                }
            }
            var all = Outcome()
            for await outcome in group {
                all.total.add(outcome.total)
                all.last = outcome.last
            }
            return all
        }
    }

    private func options(for seed: UInt64) throws -> SimulationOptions {
        let plantedBug = try self.plant.map { name in
            guard let bug = PlantedBug(rawValue: name) else {
                throw ValidationError("--plant must be one of \(PlantedBug.allCases.map(\.rawValue))")
            }
            return bug
        }
        do {
            var options = try SimulationOptions(
                seed: seed, nodes: self.nodes, virtualSeconds: try self.virtualSeconds(), faults: try self.families(),
                plantedBug: plantedBug)
            options.regions = max(self.regions, plantedBug?.isOfRegions ?? false ? 2 : 1)
            options.workload = plantedBug?.needsStrictWorkload ?? false ? .strict : try self.workloadKind()
            if plantedBug?.isOfBackups ?? false { options.workload = .backup }
            if plantedBug?.isOfQueries ?? false { options.workload = .ordered }
            options.tracedKey = self.traceKey
            if [.strict, .backup].contains(options.workload), self.faults == "all" { options.faults.insert(.pause) }
            return options
        } catch let error as SimulationError {
            switch error {
            case .nodes(let value, let least, let most):
                throw ValidationError("--nodes must be between \(least) and \(most), not \(value)")
            case .virtualSeconds(let value, let least, let most):
                throw ValidationError("--time must be between \(least)s and \(most)s, not \(value)s")
            }
        }
    }

    private func workloadKind() throws -> WorkloadKind {
        guard let kind = WorkloadKind(rawValue: self.workload) else {
            throw ValidationError("--workload must be mixed, ordered, strict or backup, not '\(self.workload)'")
        }
        return kind
    }

    private func virtualSeconds() throws -> Int {
        let units: [Character: Int] = ["s": 1, "m": 60, "h": 3_600]
        guard let last = self.time.last, let unit = units[last], let count = Int(self.time.dropLast()), count > 0,
            count <= SimulationOptions.virtualSecondsRange.upperBound
        else { throw ValidationError("--time must be a number followed by s, m or h, such as 60s, not '\(self.time)'") }
        return count * unit
    }

    private func families() throws -> Set<FaultClass> {
        switch self.faults {
        case "all": return Set(FaultClass.ofOneCluster)
        case "none": return []
        default:
            return Set(
                try self.faults.split(separator: ",").map { name in
                    guard let family = FaultClass(rawValue: String(name)) else {
                        let known = FaultClass.allCases.map(\.rawValue).joined(separator: ", ")
                        throw ValidationError(
                            "unknown fault '\(name)'; --faults must be all, none, or a list of: \(known)")
                    }
                    return family
                })
        }
    }

    // MARK: - Reporting

    private func replay(_ result: SimulationResult) -> String {
        var words = ["gyre-simulate --seed \(result.seed) --time \(self.time) --faults \(self.faults)"]
        if self.workload != WorkloadKind.mixed.rawValue { words.append("--workload \(self.workload)") }
        if let nodes = self.nodes { words.append("--nodes \(nodes)") }
        if self.regions > 1 { words.append("--regions \(self.regions)") }
        if let plant = self.plant { words.append("--plant \(plant)") }
        return words.joined(separator: " ")
    }

    private func report(_ outcome: Outcome, of options: SimulationOptions, seconds: Double) {
        let batch = outcome.total
        for result in batch.failed {
            Output.writeLine(
                "seed \(result.seed) violated an invariant: \(result.violation?.description ?? "")")
            Output.writeLine("  \(result.plan), trace hash \(result.traceHash)")
            Output.writeLine("  replay: \(self.replay(result))")
        }
        if self.seeds == 1, let result = outcome.last {
            Output.writeLine("\(result.plan)")
            Output.writeLine("trace hash \(result.traceHash)")
        }
        let tenths = Int(seconds * 10)
        Output.writeLine(
            "\(countText(self.seeds, "seed")): \(batch.passed) passed, \(batch.failed.count) failed; "
                + "\(batch.virtualSeconds) virtual seconds, \(batch.events) events in \(tenths / 10).\(tenths % 10) s"
        )
        if options.workload == .strict { Output.writeLine(Self.checkedOperations(batch)) }
        let unmetMarks = batch.unmetMarks(of: options)
        if self.seeds >= 100, self.regions == 1, !unmetMarks.isEmpty {
            Output.writeLine("cases not covered: \(unmetMarks.map(\.rawValue).joined(separator: ", "))")
        }
        if self.seeds >= 100, self.regions == 1, self.faults == "all" || self.faults.contains("membership") {
            let (unmet, uncrashed) = (batch.unmetSteps, batch.uncrashedSteps)
            Output.writeLine(
                "ring change steps not covered: \(unmet.isEmpty ? "none" : unmet.joined(separator: ", "))")
            Output.writeLine(
                "ring change steps without a crash: \(uncrashed.isEmpty ? "none" : uncrashed.joined(separator: ", "))")
            let uncanceled = batch.uncanceledSteps.isEmpty ? "none" : batch.uncanceledSteps.joined(separator: ", ")
            Output.writeLine("ring change steps without a cancellation: \(uncanceled)")
        }
    }

    private static func checkedOperations(_ batch: SimulationBatch) -> String {
        func count(_ mark: CoverageMark) -> UInt64 { batch.marks[mark, default: 0] }
        return "operations checked: \(count(.strictRead)) reads and \(count(.strictWrite)) writes "
            + "(\(count(.strictTransaction)) on several keys), \(count(.strictRefused)) refused, "
            + "\(count(.strictFenced) + count(.strictUnknown)) writes with an unknown outcome"
    }

    private func document(_ outcome: Outcome, seconds: Double) -> JSONText {
        let batch = outcome.total
        let failed = batch.failed.map { result in
            JSONText.object([
                ("seed", .unsigned(result.seed)), ("invariant", .text(result.violation?.invariant ?? "")),
                ("message", .text(result.violation?.message ?? "")), ("trace_hash", .text("\(result.traceHash)")),
                ("replay", .text(self.replay(result))),
            ])
        }
        let marks = batch.marks.sorted { $0.key < $1.key }
            .map { ($0.key.rawValue, JSONText.unsigned(UInt64($0.value))) }
        var fields: [(String, JSONText)] = [
            ("seeds", .unsigned(self.seeds)), ("passed", .unsigned(UInt64(batch.passed))), ("failed", .list(failed)),
            ("virtual_seconds", .unsigned(UInt64(batch.virtualSeconds))), ("events", .unsigned(UInt64(batch.events))),
            ("seconds", .number((seconds * 1_000).rounded() / 1_000)), ("marks", .object(marks)),
        ]
        if self.seeds == 1, let result = outcome.last { fields.append(("trace_hash", .text("\(result.traceHash)"))) }
        return .object(fields)
    }
}
