import ArgumentParser
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import NIOCore
import NIOPosix
import Synchronization

extension BenchWorkload: ExpressibleByArgument {}
extension BenchDistribution: ExpressibleByArgument {}

/// How the clients of a bench reach the nodes.
enum BenchConnections: String, CaseIterable, ExpressibleByArgument {
    /// Every client has its own, one a node.
    case own
    /// All clients share one a node.
    case shared
}

/// `gyre bench`: how fast the cluster is, seen from a client.
struct BenchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Measure throughput and latency.",
        discussion: """
            Closed loop without --rate: each client waits for its answer before it asks again. With --rate, operations \
            have an intended start and their latency counts from there, so that stalls are not hidden. Puts overwrite. \
            With --resp, the same operations go as GET and SET to any server of the Redis protocol, with the keys \
            BUCKET:key0, BUCKET:key1 and so on. ^C prints the figures so far and ends with 130.

            Keys are loaded first so that gets find them, unless --no-load is given. The workloads get and c write only the \
            missing keys, and a, b, d and f write all. So does mixed, unless --rate is given or that is more than 100,000 keys \
            or 128 MiB.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "put, get, mixed, or a YCSB letter: a, b, c, d, f.")
    var workload = BenchWorkload.mixed
    @Option(help: "Clients that ask at the same time.")
    var clients = 64
    @Option(help: "How long to run, such as 30s.")
    var duration: TimeText?
    @Option(help: "How many operations to run instead of --duration.")
    var ops: UInt64?
    @Option(help: "How many different keys.")
    var keys: UInt64 = 100_000
    @Option(help: "Bytes of a value.")
    var valueSize = 100
    @Option(help: "Operations per second to start, whether or not earlier ones have been answered.")
    var rate: UInt64?
    @Option(help: "How keys are chosen. Default: zipfian for a, b, c and f, latest for d, otherwise uniform.")
    var distribution: BenchDistribution?
    @Option(help: "R: a number, one, quorum or all. Default: the bucket's.") var r: ReplicaCountText?
    @Option(help: "W: a number, one, quorum or all. Default: the bucket's.") var w: ReplicaCountText?
    @Option(help: "Seed of keys and values; equal seeds, equal requests.")
    var seed: UInt64 = 42
    @Option(help: "The bucket used; with --resp, the prefix of the keys.")
    var bucket = "bench"
    @Option(
        help: "Whether all clients share one connection a node, as callers of GyreClient do: shared or own.")
    var connections = BenchConnections.shared
    @Option(help: "HOST:PORT of a server of the Redis protocol to drive instead; repeatable.") var resp: [String] = []
    @Option(help: "How long to run before measuring, such as 5s.") var warmup: TimeText?
    @Flag(help: "Write every key once first, whatever the workload.")
    var load = false
    @Flag(help: "Write no keys first.")
    var noLoad = false
    @Flag(help: "Delete every key that was written, at the end and after ^C.")
    var clean = false
    @Option(help: "Also write the JSON result to this file.", completion: .file())
    var out: String?
    @Option(help: "Print the ratios to the JSON result in this file.", completion: .file())
    var compare: String?

    func run() async throws {
        try await reportingFailures(json: self.cluster.json) {
            // What is measured is the way that applications take.
            let target = try self.cluster.target(self.resp.isEmpty ? .overNetwork : .never)
            let settings = try self.settings(target)
            let seeds = try target.peerAddresses()
            // What cannot be read or written is said before the run and not after it.
            let earlier = try self.compare.map(EarlierBench.init(path:))
            if let out = self.out { try StandardStreams.mayWriteFile(out) }
            var (written, isLoaded) = try await self.loadKeys(settings, seeds)
            let outcome = try await self.execute(settings, seeds, live: !self.cluster.json)
            let report = BenchReport(command: self, settings: settings, outcome: outcome)
            if self.cluster.json { StandardStreams.writeLine(report.json.line) } else { report.printTable() }
            if let out = self.out { try StandardStreams.writeFile(out, report.json.line + "\n") }
            if let earlier { report.printRatios(to: earlier) }
            written.formUnion(outcome.written)
            try await self.clean(written, settings, seeds)
            if let signal = outcome.signal { throw ExitCode.interrupted(by: signal) }
            // The result says how often and why; whoever only looks at the exit code must not take it for a success.
            let tallies = outcome.tallies.values
            let hasAnswers = tallies.contains { $0.count > 0 || $0.notFound > 0 && isLoaded }
            if !hasAnswers, !isLoaded || tallies.contains(where: { $0.errorCount > 0 }) {
                StandardStreams.writeError("gyre: no operation succeeded")
                throw ExitCode.quorumMissed
            }
        }
    }

    /// Writes the keys that the workload needs. `isComplete` is false if some of them could not be written.
    private func loadKeys(
        _ settings: BenchSettings, _ seeds: [PeerAddress]
    ) async throws -> (written: BenchMarks, isComplete: Bool) {
        guard let operation = self.loadOperation else { return (BenchMarks(), true) }
        var loading = settings
        loading.loads = operation
        if !self.load {
            loading.givesUp = true
            loading.clients = max(settings.clients, BenchSettings().clients)
            loading.ownConnections = false
        }
        if !self.cluster.json {
            StandardStreams.writeError(
                "writing \(operation == .insert ? "what is missing of " : "")\(self.keys) keys first")
        }
        let outcome = try await self.execute(loading, seeds, live: false)
        if let signal = outcome.signal {
            try await self.clean(outcome.written, settings, seeds)
            StandardStreams.writeError("gyre: interrupted before all keys were written; there are no figures yet")
            throw ExitCode.interrupted(by: signal)
        }
        let stored = outcome.tallies[operation]?.count ?? 0
        if stored < self.keys {
            StandardStreams.writeError("gyre: only \(stored) of \(self.keys) keys could be written first")
        }
        return (outcome.written, stored >= self.keys)
    }

    /// What is done for every key before the run; nil for nothing.
    private var loadOperation: BenchOperation? {
        if self.load { return .put }
        if self.noLoad { return nil }
        switch self.workload {
        case .put: return nil
        case .get, .c: return .insert
        case .a, .b, .d, .f: return .put
        case .mixed:
            // The default workload starts at once unless loading is soon over.
            let isSmall = self.keys <= 100_000 && self.keys * UInt64(self.valueSize) <= 128 << 20
            return isSmall && self.rate == nil ? .put : nil
        }
    }

    private func settings(_ target: ClientTarget) throws -> BenchSettings {
        let limits: [(String, Int, ClosedRange<Int>)] = [
            ("--clients", self.clients, 1...10_000), ("--value-size", self.valueSize, 0...(8 << 20)),
            ("--keys", Int(clamping: self.keys), 1...1_000_000_000),
            ("--rate", Int(clamping: self.rate ?? 1), 1...10_000_000),
            ("--ops", Int(clamping: self.ops ?? 1), 1...Int.max),
            ("--bucket", self.bucket.utf8.count, 1...ObjectName.bucketBytesMax),
        ]
        for (name, value, range) in limits where !range.contains(value) {
            throw CommandFailure(.usage, "\(name) must be \(range.lowerBound) to \(range.upperBound)")
        }
        if self.ops != nil, self.duration != nil {
            throw CommandFailure(.usage, "give --ops or --duration, not both")
        }
        if self.load, self.noLoad { throw CommandFailure(.usage, "give --load or --no-load, not both") }
        if !self.resp.isEmpty, self.r != nil || self.w != nil {
            throw CommandFailure(.usage, "the Redis protocol has no --r and --w; set them with 'gyre bucket set redis'")
        }
        var settings = BenchSettings()
        settings.reads = self.r?.count.size ?? .standard
        settings.writes = self.w?.count.size ?? .standard
        settings.workload = self.workload
        settings.distribution = self.distribution ?? self.workload.distribution
        settings.clients = self.clients
        settings.operations = self.ops
        if self.ops == nil {
            settings.duration = .milliseconds(Int64(clamping: self.duration?.milliseconds ?? 30_000))
        }
        settings.keys = self.keys
        settings.valueBytes = self.valueSize
        settings.ratePerSecond = self.rate
        settings.seed = self.seed
        settings.bucket = self.bucket
        settings.cleans = self.clean
        settings.tls = target.tls
        settings.login = target.login
        settings.timeout = .milliseconds(Int64(clamping: self.cluster.timeout.milliseconds))
        settings.ownConnections = self.connections == .own
        settings.warmUp = .milliseconds(Int64(clamping: self.warmup?.milliseconds ?? 0))
        settings.resp = try self.resp.map { text in
            guard let address = PeerAddress(parsing: text) else {
                throw CommandFailure(.usage, "--resp must be HOST:PORT, not '\(text)'")
            }
            return address
        }
        return settings
    }

    func execute(
        _ settings: BenchSettings, _ seeds: [PeerAddress], live: Bool
    ) async throws -> BenchOutcome {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        var system = SystemRandomNumberGenerator()
        let clientID = system.next()
        let interruption = Interruption()
        let signals = await StopSignals { interruption.signal.store($0, ordering: .relaxed) }
        defer { signals.cancel() }
        do {
            let outcome = try await withCheckedThrowingContinuation {
                (continuation: CheckedContinuation<BenchOutcome, any Error>) in
                loop.execute {
                    let runner = BenchRunner(settings: settings, seeds: seeds, clientID: clientID, loop: loop)
                    let ticker = live ? LiveLine(runner: runner, loop: loop) : nil
                    runner.run { finished in
                        ticker?.stop()
                        finished.close()
                        let seconds = max(1e-9, Double(finished.elapsedNanoseconds) / 1e9)
                        continuation.resume(
                            returning: BenchOutcome(
                                tallies: finished.tallies, seconds: seconds, signal: interruption.seen,
                                written: finished.written, cluster: finished.cluster))
                    } failed: { error in
                        ticker?.stop()
                        runner.close()
                        continuation.resume(throwing: error)
                    }
                    let bound = NIOLoopBound(runner, eventLoop: loop)
                    loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(20)) { task in
                        guard interruption.seen != nil else { return }
                        task.cancel()
                        bound.value.stop()
                    }
                }
            }
            try await group.shutdownGracefully()
            return outcome
        } catch {
            try? await group.shutdownGracefully()
            throw error
        }
    }
}

/// Carries a signal from the thread that caught it to the loop of the run.
private final class Interruption: Sendable {
    let signal = Atomic<Int32>(0)

    var seen: Int32? {
        let number = self.signal.load(ordering: .relaxed)
        return number == 0 ? nil : number
    }
}

/// What a run brought home across the threads.
struct BenchOutcome: Sendable {
    let tallies: [BenchOperation: BenchTally]
    let seconds: Double
    /// What ended it early.
    let signal: Int32?
    /// The keys that were written, if that was noted.
    let written: BenchMarks
    /// Nil for a server of the Redis protocol.
    let cluster: BenchCluster?
}

/// One line a second about a run that is under way. Confined to the runner's loop.
private final class LiveLine {
    private var task: RepeatedTask?
    private var last: UInt64 = 0

    init(runner: BenchRunner, loop: any EventLoop) {
        let bound = NIOLoopBound((self, runner), eventLoop: loop)
        self.task = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            let (line, runner) = bound.value
            line.print(runner.finished)
        }
    }

    func stop() { self.task?.cancel() }

    private func print(_ finished: UInt64) {
        StandardStreams.writeError("\(finished - self.last) operations/s, \(finished) in all")
        self.last = finished
    }
}
