import ArgumentParser
import GyreClient
import GyreRedis
import GyreReports
import NIOCore
import Synchronization

/// The flags of an import from Redis.
struct RedisImportOptions: ParsableArguments {
    @Flag(help: "Go on copying what changes in the server, until Ctrl-C.") var follow = false
    @Flag(help: "Read the server with SCAN and DUMP, and do not ask for a snapshot.") var scan = false
    @Flag(help: "Leave out keys that Gyre cannot hold, instead of writing nothing.") var skipUnsupported = false
    @Flag(help: "Delete keys that the source lacks, in the databases in which it has any.") var prune = false
    @Option(help: "The authorities of a rediss:// server. Default: those of the system.", completion: .file())
    var sourceCa: String?
    @Option(help: "The client certificate for a rediss:// server.", completion: .file()) var sourceCert: String?
    @Option(help: "The key of that certificate.", completion: .file()) var sourceKey: String?

    var tls: TLSOptions { TLSOptions(authorities: self.sourceCa, certificate: self.sourceCert, key: self.sourceKey) }
    var needsServer: Bool { self.follow || self.scan || self.tls != TLSOptions() }
}

/// An import from an RDB file or a Redis server: check, copy, follow, compare (docs/from-redis.md).
final class RedisImport {
    private let command: ImportCommand
    private let cluster: RedisDatabases
    private let server: SourceServer?
    private let copier: KeyCopier
    private let meter: WorkMeter
    private let started = ContinuousClock.now
    private var replica: Replica?
    private var listener: Task<Void, Never>?
    private var report: [(String, JSONText)] = []
    /// How many keys the source had at the start.
    private var planned = 0

    init(_ command: ImportCommand, _ client: GyreClient) async throws {
        let address = command.isServer ? try SourceAddress(command.source, tls: command.redis.tls) : nil
        (self.command, self.meter) = (command, WorkMeter(isQuiet: command.cluster.json))
        self.cluster = try await RedisDatabases(client)
        try await self.cluster.checkNodes()
        if let address { self.server = try await SourceServer(address) } else { self.server = nil }
        self.copier = KeyCopier(self.cluster, only: address?.database)
        self.copier.rule.hasVagueExpiries = self.server?.tellsExpiries == false
    }

    func run() async throws {
        defer {
            self.listener?.cancel()
            self.meter.end()
        }
        let source = try await self.open()
        self.name(try await self.check(source))
        (self.copier.rule.overwrites, self.copier.rule.prunes) = (self.command.overwrite, self.command.redis.prune)
        let copied = try await self.pass(
            self.command.dryRun ? "comparing" : "copying", source, writes: !self.command.dryRun)
        // From here on, what this run has not written is a client's.
        (self.copier.rule.overwrites, self.copier.rule.prunes) = (false, false)
        guard !self.command.dryRun else { return try self.conclude("dry_run", copied) }
        self.tell("copied", copied)
        guard self.command.redis.follow, let server = self.server else {
            return try self.conclude("compared", try await self.pass("comparing", source, writes: false).asComparison)
        }
        for line in copied.lines([.conflict, .onlyHere]) { self.meter.warn(line) }
        try await self.follow(server)
        self.name(try await server.libraries())
        var last = try await self.pass("copying the last changes", server, writes: true)
        if last[.written, .deleted] > 0 { last = try await self.pass("comparing", server, writes: false) }
        try self.conclude("compared", last.asComparison)
    }

    private func open() async throws -> any KeySource {
        guard let server = self.server else { return try RDBFile.open(self.command.source) }
        if server.info["cluster_enabled"] == "1" {
            guard !self.command.redis.prune else {
                throw CommandFailure(.usage, "--prune would delete the keys of the other shards of this Redis Cluster")
            }
            self.meter.warn("\(server.address) is one node of a Redis Cluster; import each of its masters")
        }
        guard !self.command.redis.scan else { return server }
        let (replica, file) = (Replica(of: server), try RDBFile.temporary(for: "the snapshot"))
        // Handed to the listener below, and not used here again.
        nonisolated(unsafe) let connection = try await SourceConnection(server.address)
        self.meter.say("waiting for a snapshot of \(server.address)")
        do {
            try await replica.attach(connection) { piece in
                try file.write(piece)
                self.meter.show { _ in "receiving the snapshot: \(file.length >> 20) MiB" }
            }
        } catch let refusal as Replica.Refusal {
            self.meter.warn("\(refusal); reading it with SCAN and DUMP, which is no snapshot of one moment")
            return server
        }
        if self.command.redis.follow {
            file.takesLongLists = false
            (self.replica, self.listener) = (replica, Task { await replica.listen(on: connection) })
        }
        return file
    }

    /// Reads the whole source before anything is written, and returns its function libraries.
    private func check(_ source: any KeySource) async throws -> [ByteBuffer] {
        let only = self.server?.address.database
        var (refused, databases) = (ImportTally(), Set<Int>())
        let libraries = try await source.read { entries in
            for entry in entries where only ?? entry.key.database == entry.key.database {
                self.planned += 1
                switch entry.value {
                case .failure(let reason): refused.add(entry.key, .unsupported, reason: reason)
                case .success(let value): if value != nil { databases.insert(entry.key.database) }
                }
            }
            self.meter.show { _ in "checking: \(self.planned) keys" }
        }
        if refused.total > 0, !self.command.dryRun {
            for line in refused.lines() { self.meter.warn(line) }
            guard self.command.redis.skipUnsupported else {
                throw CommandFailure(
                    .usage,
                    "Gyre cannot hold \(refused.total) of \(self.planned) keys, so nothing was written; --skip-unsupported imports the others"
                )
            }
        }
        for database in databases.sorted() {
            try await self.copier.use(database)
            var isEmpty = true
            try await self.cluster.list(database) { keys in
                isEmpty = keys.isEmpty
                return isEmpty
            }
            if isEmpty { self.copier.empty.insert(database) }
        }
        return libraries
    }

    /// Only a node can run their code to find their functions, and it does that for Redis clients.
    private func name(_ libraries: [ByteBuffer]) {
        for code in libraries {
            let title = String(decoding: code.readableBytesView.prefix(200).prefix { $0 >= 32 }, as: UTF8.self)
            self.meter.warn(
                "the function library '\(title)' is not imported; use FUNCTION LOAD, or FUNCTION DUMP and RESTORE")
        }
    }

    private func pass(_ verb: String, _ source: any KeySource, writes: Bool) async throws -> ImportTally {
        try await self.copier.pass(over: source, writes: writes) { tally in
            self.meter.show { _ in "\(verb): \(tally.total) of \(max(tally.total, self.planned)) keys" }
        }
    }

    /// Copies what changes, round by round, until a signal comes. Without a replication stream each round goes through all keys.
    private func follow(_ server: SourceServer) async throws {
        let isStopped = Atomic(false)
        let signals = await StopSignals { _ in isStopped.store(true, ordering: .relaxed) }
        defer { withExtendedLifetime(signals) {} }
        self.meter.warn("following; to switch over, stop the writers, wait for 'in sync', and press Ctrl-C")
        var (copiedUpTo, count, warned) = (self.started, 0, Set<String>())
        var wasInSync = false
        while !isStopped.load(ordering: .relaxed) {
            let (began, round) = (ContinuousClock.now, try self.replica?.take())
            func showLag(_ tally: ImportTally) {
                // Else each pass over an idle server would take the turn of the line that says "in sync".
                guard !wasInSync || tally[.written, .deleted] > 0 else { return }
                self.meter.show { _ in
                    "following: lag \(Int((.now - copiedUpTo) / .milliseconds(1))) ms, \(count) keys copied"
                }
            }
            let tally: ImportTally
            if let keys = round?.keys {
                tally = try await self.copier.pass(writes: true, progress: showLag) { try await server.read(keys, $0) }
            } else {
                tally = try await self.copier.pass(over: server, writes: true, progress: showLag)
            }
            for line in self.doubts + tally.lines([.different, .conflict, .unsupported])
            where warned.count < 1_000 && warned.insert(line).inserted { self.meter.warn(line) }
            count += tally[.written, .deleted]
            if let round { self.replica?.acknowledge(round) }
            if self.replica?.isAttached ?? true { copiedUpTo = began }
            wasInSync = copiedUpTo == began && tally[.written, .deleted] == 0
            if wasInSync {
                self.meter.show { _ in "following: in sync, \(count) keys copied" }
            } else {
                showLag(tally)
            }
            // Changes of one key add up meanwhile, and the server has time for its clients.
            try await Task.sleep(for: .milliseconds(round == nil ? 1_000 : 100))
        }
        _ = try self.replica?.take()
        self.listener?.cancel()
        self.report.append(("followed", .integer(Int64(count))))
    }

    /// Only a key that is written again with another value can suffer from a write that comes back.
    private var doubts: [String] {
        guard self.command.redis.follow, self.cluster.hasStrayWrite.load(ordering: .relaxed) else { return [] }
        return [
            "a write got no answer, and may bring back what was deleted later; before you switch over, "
                + "run 'gyre repair' with all nodes up, and import again with --overwrite --prune"
        ]
    }

    private func tell(_ name: String, _ tally: ImportTally) {
        self.meter.end()
        self.report.append((name, tally.json))
        if !self.command.cluster.json {
            StandardStreams.writeLine("\(name.replacing("_", with: " ")): \(tally.summary)")
        }
    }

    private func conclude(_ name: String, _ tally: ImportTally) throws {
        self.tell(name, tally)
        let options = self.command.redis
        for line in self.command.cluster.json ? [JSONText.object(self.report).line] : tally.lines() {
            StandardStreams.writeLine(line)
        }
        let problems: [(count: Int, hint: String)] = [
            (
                tally[.conflict],
                "--overwrite replaces all keys that have another value in Gyre, also those that clients have written there"
            ),
            (
                tally[.different],
                "keys differ; stop the writers of the source, and import again with --overwrite unless clients write to Gyre already"
            ),
            (options.skipUnsupported ? 0 : tally[.unsupported], "--skip-unsupported leaves out what Gyre cannot hold"),
            (
                options.follow && self.doubts.isEmpty ? 0 : tally[.changedHere],
                "keys have changed in Gyre during the import"
            ),
        ]
        for line in self.doubts { self.meter.warn(line) }
        for problem in problems where problem.count > 0 { StandardStreams.writeError("gyre: \(problem.hint)") }
        if problems.contains(where: { $0.count > 0 }) { throw ExitCode.different }
    }
}
