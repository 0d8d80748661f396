import ArgumentParser
import GyreClient
import GyreReports

/// Compares the replicas of each partition immediately, and repairs their differences.
struct RepairCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair",
        abstract: "Compare replicas now and repair any differences.",
        discussion: """
            The nodes compare the Merkle trees of their partitions and exchange the keys that differ. The node that \
            receives the request coordinates the repair, which continues after this command exits.

            Without --wait, the command prints a repair ID that you can pass to --watch or --cancel from any \
            terminal. With --wait or --watch, the exit code is 2 if some replicas could not be compared or repaired.
            """
    )

    /// How long the coordinator may be unresponsive before the command fails.
    private static let silenceMax = Duration.seconds(5)
    /// How long the repair may make no progress. This exceeds the two minutes that nodes wait for a Merkle tree to be
    /// built.
    private static let stallMax = Duration.seconds(150)
    private static let pollInterval = Duration.milliseconds(200)

    @Option(help: "Repair only the keys in this bucket.") var bucket: String?
    @Option(help: "Repair only this partition (numbered from 0).") var partition: UInt32?
    @Option(help: "Run only the comparisons that involve this node, or accept only its loss (name or node ID).")
    var nodeName: String?
    @Flag(help: "Count the differences without repairing them.") var dryRun = false
    @Flag(help: "Show progress until the repair finishes, then print a summary.") var wait = false
    @Option(help: "Show the progress of the repair with this ID until it finishes.") var watch: String?
    @Option(help: "Stop the repair with this ID. Keys that are already repaired stay repaired.") var cancel: String?

    @Flag(help: "Give up the data that damaged nodes cannot recover, and continue with the copies that remain.")
    var acceptLoss = false
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        if self.acceptLoss,
            self.bucket != nil || self.partition != nil || self.watch != nil || self.cancel != nil || self.dryRun
        {
            throw ValidationError(
                "--accept-loss cannot be used with --bucket, --partition, --dry-run, --watch or --cancel")
        }
        guard self.watch == nil || self.cancel == nil else {
            throw ValidationError("--watch and --cancel cannot be used together")
        }
        guard let option = self.watch != nil ? "--watch" : self.cancel != nil ? "--cancel" : nil else { return }
        let others: [(String, Bool)] = [
            ("--bucket", self.bucket != nil), ("--partition", self.partition != nil),
            ("--node-name", self.nodeName != nil), ("--dry-run", self.dryRun), ("--wait", self.wait),
        ]
        if let other = others.first(where: \.1) {
            throw ValidationError("\(option) refers to an existing repair and cannot be used with \(other.0)")
        }
    }

    func run() async throws {
        if self.acceptLoss { return try await LossAcceptance(cluster: self.cluster, nodeName: self.nodeName).run() }
        try await self.cluster.withClient { client in
            if let text = self.cancel {
                let stopped = try await client.cancelRepair(try RepairID(text: text))
                return self.print(
                    RepairReceipt(stopped, await client.details(of: stopped), wasStopped: !stopped.isOver))
            }
            if let text = self.watch {
                let progress = try await client.repairProgress(try RepairID(text: text))
                return try await self.follow(progress, client)
            }
            let started = try await client.startRepair(self.options)
            if self.wait { return try await self.follow(started, client) }
            let receipt = RepairReceipt(started, await client.details(of: started, startedWith: self.options))
            if self.cluster.json { return self.print(receipt) }
            StandardStreams.writeLine("repair \(started.id)")
            StandardStreams.writeLine("to follow it, run: gyre repair --watch \(started.id)")
            StandardStreams.writeLine("to stop it, run:   gyre repair --cancel \(started.id)")
            for note in receipt.notes { StandardStreams.writeError("note: \(note)") }
        }
    }

    private var options: RepairOptions {
        var options = RepairOptions()
        options.bucket = self.bucket
        options.partition = self.partition.map(Int.init)
        options.node = self.nodeName
        options.isDry = self.dryRun
        return options
    }

    /// Shows progress until the repair is over, and then prints its summary.
    private func follow(_ first: RepairProgress, _ client: GyreClient) async throws {
        let clock = ContinuousClock()
        let start = clock.now
        var meter = RepairMeter(first, at: start, isQuiet: self.cluster.json)
        var progress = first
        var heard = start
        var moved = start
        // The number of planned comparisons grows as nodes report. Keep the maximum: a restarted node briefly reports
        // 0.
        var planned = first.planned
        while !progress.isOver {
            try await Task.sleep(for: Self.pollInterval)
            do throws(GyreError) {
                let news = try await client.repairProgress(first.id)
                heard = clock.now
                if news != progress { moved = heard }
                progress = news
                planned = max(planned, progress.planned)
            } catch {
                meter.end()
                switch error.code {
                case .unavailable, .overloaded, .notMember:
                    // A single late response does not mean that the coordinator is down.
                    guard clock.now - heard >= Self.silenceMax else { continue }
                    throw self.failure(error, after: progress)
                case .badRequest where !error.isDenied:
                    // The coordinator knew this repair a moment ago, so it must have restarted.
                    throw CommandFailure(
                        .quorumMissed,
                        "the repair was interrupted because its coordinator restarted. Keys that are already "
                            + "repaired stay repaired. Run 'gyre repair' again.", mayHaveHappened: !self.dryRun)
                default: throw self.failure(error, after: progress)
                }
            }
            meter.show(progress, at: clock.now)
            guard clock.now - moved < Self.stallMax else {
                meter.end()
                throw CommandFailure(
                    .quorumMissed,
                    "the repair has made no progress for \(Self.stallMax.components.seconds) s, "
                        + "possibly because a node restarted. Keys that are already repaired stay "
                        + "repaired. Run 'gyre repair' again.", mayHaveHappened: !self.dryRun)
            }
        }
        meter.end()
        let elapsed = clock.now - start
        let details = await client.details(of: progress, startedWith: self.wait ? self.options : nil)
        let receipt = RepairReceipt(progress, details, planned: planned, elapsed: elapsed)
        self.print(receipt)
        if !receipt.isComplete { throw ExitCode.quorumMissed }
    }

    private func failure(_ error: GyreError, after progress: RepairProgress) -> GyreError {
        guard !self.dryRun else { return error }
        return error.after(
            "\(countText(progress.keysRepaired, "key was", "keys were")) repaired so far",
            remedy: "run 'gyre repair' again")
    }

    private func print(_ receipt: RepairReceipt) {
        if self.cluster.json { return StandardStreams.writeLine(receipt.json.line) }
        for line in receipt.lines { StandardStreams.writeLine(line) }
    }
}
