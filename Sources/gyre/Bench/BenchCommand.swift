import ArgumentParser
import GyreBackup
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

/// How the clients of a benchmark connect to the nodes.
enum BenchConnections: String, CaseIterable, ExpressibleByArgument {
    /// Each client opens its own connection to each node.
    case own
    /// All clients share one connection to each node.
    case shared
}

/// `gyre bench`: measures the throughput and latency that a client sees.
struct BenchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Measure the throughput and latency of a cluster.",
        discussion: """
            Sends gets and puts to the cluster, then prints the operations per second and the latency percentiles. By \
            default, 64 clients send 50% gets and 50% puts for 30 seconds. The benchmark overwrites the keys key0, \
            key1, ... in the bucket 'bench', and leaves them there unless you use --clean. In any other bucket, and \
            with --resp, it refuses to overwrite a value that it did not write. Press Ctrl-C to stop early \
            and print the results so far (exit code 130). The exit code is 2 if any operation failed.

            Examples:
              gyre bench --duration 10s --clean
              gyre bench --workload put --w 1
              gyre bench --workload get --rate 5000
              gyre bench --resp 127.0.0.1:7402

            Workloads (the letters are the YCSB core workloads):
              mixed   50% gets, 50% puts
              put     puts only
              get     gets only
              range   queries of 60 consecutive keys, in the bucket 'bench@ordered'
              a       50% gets, 50% puts
              b       95% gets, 5% puts
              c       gets only
              d       95% gets, 5% puts of new keys
              f       50% gets, 50% read-modify-writes (rmw)

            Each client waits for a response before it sends its next request. With --rate, requests follow a fixed \
            schedule instead. Latency is then measured from the scheduled start, so it includes the time that a \
            request waits during a stall.

            Before measuring, the benchmark loads the keys so that gets find them. Workloads 'a', 'b', 'd' and 'f' \
            load all keys. Workloads 'get', 'range' and 'c' load only the missing keys, and 'put' loads none. Workload 'mixed' \
            loads all keys, but skips this step if the data exceeds 100,000 keys or 128 MiB.
            """
    )

    @Option(help: "Mix of operations to run, as described in 'gyre help bench'.")
    var workload = BenchWorkload.mixed
    @Option(help: ArgumentHelp("Number of concurrent clients.", valueName: "count"))
    var clients = 64
    @Option(help: "How long to measure, such as 10s or 5m. Default: 30s.")
    var duration: TimeText?
    @Option(help: ArgumentHelp("Stop after this many operations, instead of after --duration.", valueName: "count"))
    var ops: UInt64?
    @Option(help: ArgumentHelp("Number of distinct keys.", valueName: "count"))
    var keys: UInt64 = 100_000
    @Option(help: ArgumentHelp("Size of each value, in bytes or with a unit such as 1KB.", valueName: "size"))
    var valueSize = SizeArgument(bytes: 100)
    @Option(help: "Target rate in operations per second, for all clients together. Default: as fast as possible.")
    var rate: UInt64?
    @Option(
        help: """
            How keys are chosen: uniform (all equally often), zipfian (a few hot keys) or latest (mostly the newest \
            keys). Default: zipfian for the workloads a, b, c and f, latest for d, and uniform for the others.
            """
    )
    var distribution: BenchDistribution?
    @Option(
        name: [.long, .customLong("reads")],
        help: ArgumentHelp(
            "Read quorum R: a number, one, quorum or all. Default: the bucket's setting.", valueName: "count"))
    var r: ReplicaCountText?
    @Option(
        name: [.long, .customLong("writes")],
        help: ArgumentHelp(
            "Write quorum W: a number, one, quorum or all. Default: the bucket's setting.", valueName: "count"))
    var w: ReplicaCountText?
    @Option(help: "Random seed for keys and operations. The same seed produces the same requests.")
    var seed: UInt64 = 42
    @Option(
        name: .customLong("bucket"),
        help: """
            Bucket to use. With --resp, this is a key prefix instead: the keys are BUCKET:key0, BUCKET:key1, ... \
            Default: bench.
            """
    )
    var chosenBucket: String?
    @Option(
        help: """
            Whether all clients share one connection to each node, as in the Swift client library, or each client \
            opens its own.
            """
    )
    var connections = BenchConnections.shared
    @Option(
        help: ArgumentHelp(
            """
            Benchmark the Redis-protocol server at this address (Gyre, Redis or Valkey), using GET and SET. In cluster \
            mode, each key goes to its primary. Can be repeated.
            """,
            valueName: "host:port"))
    var resp: [String] = []
    @Option(
        help: ArgumentHelp(
            "How long to run before measuring starts, such as 5s. Default: no warm-up.", valueName: "duration"))
    var warmup: TimeText?
    @Flag(help: "Write all keys before measuring, for any workload.")
    var load = false
    @Flag(help: "Do not load any keys before measuring.")
    var noLoad = false
    @Flag(help: "Delete the keys that the benchmark wrote when it ends, even after Ctrl-C.")
    var clean = false
    @Flag(help: "Do not check whether --bucket has other data under the names key0, key1, ...")
    var overwrite = false
    @Option(
        help: ArgumentHelp("Also write the results to this file as JSON.", valueName: "file"), completion: .file(),
        transform: HomePath.expanded)
    var out: String?
    @Option(
        help: ArgumentHelp(
            "Compare the throughput with an earlier run that was saved to this file with --out.", valueName: "file"),
        completion: .file(), transform: HomePath.expanded)
    var compare: String?
    @OptionGroup var cluster: ClusterOptions

    var ownBucket: String { self.workload == .range ? BenchSettings.defaultOrderedBucket : BenchSettings.defaultBucket }
    var bucket: String { self.chosenBucket ?? self.ownBucket }

    func run() async throws {
        try await reportingFailures(json: self.cluster.json) {
            // Connect over the network as applications do, not through the admin socket.
            let target = try self.cluster.target(self.resp.isEmpty ? .overNetwork : .never)
            var settings = try self.settings(target)
            let seeds = try target.peerAddresses()
            // Report problems with the input and output files before the run starts.
            let earlier = try self.compare.map(EarlierBench.init(path:))
            if let out = self.out { try StandardStreams.mayWriteFile(out) }
            settings.respSlots = await self.slots(settings, target)
            try await self.protectExistingKeys(settings, target)
            var (written, isLoaded) = try await self.loadKeys(settings, seeds)
            let outcome = try await self.execute(settings, seeds, live: !self.cluster.json)
            let report = BenchReport(command: self, settings: settings, outcome: outcome)
            if self.cluster.json { StandardStreams.writeLine(report.json.line) } else { report.printTable() }
            if let out = self.out { try StandardStreams.writeFile(out, report.json.line + "\n") }
            if let earlier { report.printRatios(to: earlier) }
            written.formUnion(outcome.written)
            try await self.clean(written, settings, seeds)
            if let signal = outcome.signal { throw ExitCode.interrupted(by: signal) }
            // A script may check only the exit code and not the report.
            let (succeeded, failed) = outcome.tallies.totals
            if failed > 0 {
                StandardStreams.writeError("gyre: \(failed) of \(countText(succeeded + failed, "operation")) failed")
            }
            if failed > 0 || !isLoaded { throw ExitCode.quorumMissed }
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
                "loading \(countText(self.keys, "key")) before "
                    + "measuring\(operation == .insert ? " (existing keys are kept)" : "")"
            )
        }
        let outcome = try await self.execute(loading, seeds, live: false)
        if let signal = outcome.signal {
            try await self.clean(outcome.written, settings, seeds)
            StandardStreams.writeError("gyre: interrupted while loading keys; nothing was measured")
            throw ExitCode.interrupted(by: signal)
        }
        let stored = outcome.tallies[operation]?.count ?? 0
        if stored < self.keys {
            StandardStreams.writeError("gyre: only \(stored) of \(countText(self.keys, "key")) could be loaded")
        }
        return (outcome.written, stored >= self.keys)
    }

    /// The operation that loads each key before the run, or nil if no keys are loaded.
    private var loadOperation: BenchOperation? {
        if self.load { return .put }
        if self.noLoad { return nil }
        switch self.workload {
        case .put: return nil
        case .get, .c, .range: return .insert
        case .a, .b, .d, .f: return .put
        case .mixed:
            // The default workload loads its keys only if that is quick.
            let isSmall = self.keys <= 100_000 && self.keys * UInt64(self.valueSize.bytes) <= 128 << 20
            return isSmall ? .put : nil
        }
    }

    private func settings(_ target: ClientTarget) throws -> BenchSettings {
        let limits: [(String, Int, ClosedRange<Int>)] = [
            ("--clients", self.clients, 1...10_000), ("--value-size", self.valueSize.bytes, 0...(8 << 20)),
            ("--keys", Int(clamping: self.keys), 1...1_000_000_000),
            ("--rate", Int(clamping: self.rate ?? 1), 1...10_000_000),
            ("--ops", Int(clamping: self.ops ?? 1), 1...Int.max),
            ("the length of --bucket in bytes", self.bucket.utf8.count, 1...ObjectName.bucketBytesMax),
        ]
        for (name, value, range) in limits where !range.contains(value) {
            throw CommandFailure(.usage, "\(name) must be between \(range.lowerBound) and \(range.upperBound)")
        }
        if self.ops != nil, self.duration != nil {
            throw CommandFailure(.usage, "use either --ops or --duration, not both")
        }
        if self.load, self.noLoad { throw CommandFailure(.usage, "use either --load or --no-load, not both") }
        if self.workload == .range, !self.resp.isEmpty || !OrderedBucket.isName(ByteBuffer(string: self.bucket)) {
            throw CommandFailure(
                .usage,
                "the workload 'range' needs a bucket whose name ends in @ordered, and cannot be used with --resp")
        }
        if !self.resp.isEmpty, self.r != nil || self.w != nil {
            throw CommandFailure(
                .usage,
                "--r and --w cannot be used with --resp; set the quorums for Redis clients with 'gyre bucket set redis'"
            )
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
        settings.valueBytes = self.valueSize.bytes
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

/// Passes a signal from the thread that caught it to the benchmark's event loop.
private final class Interruption: Sendable {
    let signal = Atomic<Int32>(0)

    var seen: Int32? {
        let number = self.signal.load(ordering: .relaxed)
        return number == 0 ? nil : number
    }
}

/// The results of a run, as a `Sendable` value that can be passed out of the event loop.
struct BenchOutcome: Sendable {
    let tallies: [BenchOperation: BenchTally]
    let seconds: Double
    /// The signal that ended the run early, if any.
    let signal: Int32?
    /// The keys that were written. They are recorded only with `--clean`.
    let written: BenchMarks
    /// Nil when benchmarking a Redis-protocol server.
    let cluster: BenchCluster?
}

/// Prints the progress of a run once per second. Confined to the runner's event loop.
private final class LiveLine {
    private var task: RepeatedTask?
    private var last: UInt64 = 0

    init(runner: BenchRunner, loop: any EventLoop) {
        let bound = NIOLoopBound((self, runner), eventLoop: loop)
        self.task = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            let (line, runner) = bound.value
            line.print(runner.tallies.totals)
        }
    }

    func stop() { self.task?.cancel() }

    private func print(_ totals: (succeeded: UInt64, failed: UInt64)) {
        let failures = totals.failed > 0 ? ", \(totals.failed) failed" : ""
        StandardStreams.writeError(
            "\(totals.succeeded - self.last) operations/s, \(totals.succeeded) so far\(failures)")
        self.last = totals.succeeded
    }
}
