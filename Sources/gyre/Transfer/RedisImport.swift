import ArgumentParser
import GyreBackup
import GyreClient
import GyreImportExport
import GyreRedis
import GyreReports
import NIOCore
import Synchronization

/// The flags of an import from Redis.
struct RedisImportOptions: ParsableArguments {
    @Flag(help: "After the initial copy, keep copying changes from the server until you press Ctrl-C.")
    var follow = false
    @Flag(help: "Read the keys with SCAN and DUMP instead of requesting a snapshot.") var scan = false
    @Flag(help: "Skip keys that Gyre cannot store. By default, such a key stops the import before anything is written.")
    var skipUnsupported = false
    @Flag(
        help: """
            Delete keys that are in the cluster but not in the source. Databases that are empty in the source are not \
            pruned.
            """
    )
    var prune = false
    @Flag(
        help: "With --prune: confirm that the RDB file comes from a standalone server, not from a Redis Cluster node.")
    var standalone = false
    @Option(help: "How long to wait for the source server when it is temporarily unavailable.")
    var sourceTimeout = TimeText(seconds: 30)
    @Option(
        help: "File with the CA certificates used to verify a rediss:// server. Default: the system's CAs.",
        completion: .file(), transform: HomePath.expanded)
    var sourceCa: String?
    @Option(
        help: "File with the client certificate to present to a rediss:// server.", completion: .file(),
        transform: HomePath.expanded)
    var sourceCert: String?
    @Option(help: "File with the private key for --source-cert.", completion: .file(), transform: HomePath.expanded)
    var sourceKey: String?

    var tls: TLSOptions { TLSOptions(authorities: self.sourceCa, certificate: self.sourceCert, key: self.sourceKey) }
    var needsServer: Bool { self.follow || self.scan || self.tls != TLSOptions() }
}

/// An import from an RDB file or a Redis server: check, copy, follow, compare (docs/using/from-redis.md).
final class RedisImport {
    private let command: ImportCommand
    private let cluster: RedisDatabases
    private let server: SourceServer?
    private let copier: KeyCopier
    private let libraries: LibraryCopier
    private let meter: WorkMeter
    private var replica: Replica?
    private var listener: Task<Void, Never>?
    private var report: [(String, JSONText)] = []
    /// How many keys the source had at the start.
    private var planned = 0
    /// The reason why `--prune` is not applied. Nil if the source is known to cover the whole key space that would be
    /// pruned.
    private var pruneObjection: String?

    init(_ command: ImportCommand, _ client: GyreClient) async throws {
        let address = command.isServer ? try SourceAddress(command.source, tls: command.redis.tls) : nil
        let meter = WorkMeter(isQuiet: command.cluster.json)
        defer { meter.end() }
        self.command = command
        self.meter = meter
        self.cluster = try await RedisDatabases(client)
        if let address {
            self.server = try await SourceServer(address, timeout: command.redis.sourceTimeout.duration) { reason in
                meter.show { _ in "waiting: \(reason)" }
            }
        } else {
            self.server = nil
        }
        self.copier = KeyCopier(
            self.cluster, scope: self.server?.scope ?? SourceScope(), skipsUnsupported: command.redis.skipUnsupported)
        self.libraries = LibraryCopier(self.cluster, meter: meter, isDry: command.dryRun)
        self.copier.rule.hasVagueExpiries = self.server?.tellsExpiries == false
    }

    func run() async throws {
        defer {
            self.listener?.cancel()
            self.meter.end()
        }
        do { try await self.copyAndCompare() } catch {
            guard let count = self.copier.changeCount else { throw error }
            throw partialFailure(error, after: "the import stopped after changing at least \(countText(count, "key"))")
        }
    }

    private func copyAndCompare() async throws {
        let status = try await self.server?.currentStatus()
        let started = ContinuousClock.now
        let source: any KeySource
        if let server = self.server, let status {
            source = try await self.open(server, status)
        } else {
            source = try self.openFile()
        }
        let largeDatabases = await self.cluster.largeDatabases()
        self.server?.largeDatabases = largeDatabases
        (source as? RDBFile)?.largeDatabases = largeDatabases
        // This request also throws if the server's data set or hash slots were replaced while it made the snapshot.
        let statusAfterSnapshot = try await self.server?.status()
        if self.command.redis.follow { self.server?.timeout = { nil } }
        let libraries = try await self.check(source)
        try await self.libraries.copy(libraries, overwrites: self.command.overwrite)
        if self.server == nil, let file = source as? RDBFile { self.judge(file.origin) }
        self.copier.rule.overwrites = self.command.overwrite
        self.copier.rule.prunes = self.command.redis.prune && self.pruneObjection == nil
        let copied = try await self.pass(
            self.command.dryRun ? "comparing" : "copying", source, writes: !self.command.dryRun)
        // From here on, any value that this run did not write belongs to a client.
        (self.copier.rule.overwrites, self.copier.rule.prunes) = (false, false)
        guard !self.command.dryRun else { return try self.conclude("dry_run", copied) }
        self.tell("copied", copied)
        if self.command.redis.follow, let server = self.server {
            for line in copied.lines([.conflict, .failed, .onlyHere]) { self.meter.warn(line) }
            return try self.conclude("compared", try await self.follow(server, copiedUpTo: started).asComparison)
        }
        let compared = try await self.pass("comparing", source, writes: false)
        if source is RDBFile, let statusAfterSnapshot { await self.warnOfWrites(since: statusAfterSnapshot) }
        try self.conclude("compared", compared.asComparison)
    }

    private func openFile() throws -> RDBFile {
        // Reject an AOF base file by its name. Its contents can look like a snapshot, if a replica reused its
        // primary's.
        guard !self.command.uncompressedName.hasSuffix(".base.rdb") else {
            throw InputError("cannot read \(self.command.source): \(RDBError.appendOnly)")
        }
        guard !self.command.uncompressedName.hasSuffix(".incr.aof") else {
            throw InputError(
                "cannot read \(self.command.source): it is a part of an append-only file; import from the running "
                    + "server, or from a file created with 'redis-cli --rdb'")
        }
        return try RDBFile.open(self.command.source, temporaryFolder: EnvironmentNames.temporaryFolder)
    }

    /// Sets `pruneObjection` if the file may contain only one shard of a Redis Cluster.
    private func judge(_ origin: RDBOrigin) {
        let name = self.command.source
        if origin.isShard {
            self.meter.warn(
                "\(name) contains only one shard of a Redis Cluster; import the files of the other shards too")
            self.pruneObjection =
                "\(name) contains only one shard of a Redis Cluster; to prune, import from "
                + "the running primary of each shard"
        } else if !origin.hasWholeDatabases, !self.command.redis.standalone {
            self.pruneObjection =
                "cannot tell whether \(name) is from one shard of a Redis Cluster; if it is from a "
                + "standalone server, add --standalone"
        }
    }

    /// Returns a snapshot of the server, or the server itself if its keys must be read with `SCAN`.
    private func open(_ server: SourceServer, _ status: SourceStatus) async throws -> any KeySource {
        if let policy = status.evictionPolicy {
            self.meter.warn(
                "\(server.address) evicts keys (maxmemory-policy \(TerminalText.escaped(String(policy)))), but Gyre "
                    + "never does, so a cache grows until the disks are full. Give each database a default TTL, for "
                    + "example with 'gyre bucket set redis ttl=7d' for database 0. The default applies only to later "
                    + "writes: imported keys without a TTL stay until you use EXPIRE or delete them.")
        }
        if let shard = status.shard {
            self.meter.warn(
                "\(server.address) serves \(shard.servedCount) of the \(ClusterShard.slotCount) hash slots of a "
                    + "Redis Cluster; run an import from the primary of each shard"
            )
            if status.isReplica {
                self.pruneObjection =
                    "the source is a replica in a Redis Cluster, which does not see slot "
                    + "migrations; import from its primary"
            }
        }
        guard !self.command.redis.scan else { return server }
        if status.isWritableReplica, self.command.redis.follow {
            self.meter.warn(
                "\(server.address) is a writable replica, which does not replicate its own writes; using SCAN instead")
            return server
        }
        let replica = Replica(of: server.address, runID: status.runID)
        self.meter.say("waiting for a snapshot of \(server.address)")
        do {
            return try await server.retrying { try await self.snapshot(from: replica) }
        } catch let refusal as Replica.Refusal {
            self.meter.warn("\(refusal); falling back to SCAN and DUMP, which does not give a point-in-time snapshot")
            return server
        }
    }

    private func snapshot(from replica: Replica) async throws -> RDBFile {
        let file = try RDBFile.temporary(for: "the snapshot", in: EnvironmentNames.temporaryFolder)
        // The connection is passed to the listener task below, and is not used here afterwards.
        nonisolated(unsafe) let connection = try await replica.attach { piece in
            try file.write(piece)
            self.meter.show { _ in "receiving the snapshot: \(file.length >> 20) MiB" }
        }
        if self.command.redis.follow {
            file.takesLongLists = false
            self.replica = replica
            self.listener = Task { await replica.listen(on: connection) }
        }
        return file
    }

    private func warnOfWrites(since snapshot: SourceStatus) async {
        guard let server = self.server else { return }
        server.timeout = { .zero }
        // Errors are ignored, because the import of the snapshot is already complete.
        guard let status = try? await server.status(), status.hasChanged(since: snapshot) == true else { return }
        self.meter.warn(
            "\(server.address) has accepted writes since the snapshot, and they were not copied; use --follow "
                + "to keep copying until you switch over"
        )
    }

    /// Reads the whole source before anything is written, and returns its function libraries.
    private func check(_ source: any KeySource) async throws -> [ByteBuffer] {
        let scope = self.server?.scope ?? SourceScope()
        var (refused, databases) = (ImportTally(), Set<Int>())
        let libraries = try await source.read { entries in
            for entry in entries where scope.contains(database: entry.key.database) {
                try self.server?.checkOwnership(of: entry.key)
                self.planned += 1
                switch entry.value {
                case .failure(.unsupported(let reason)):
                    refused.add(entry.key, .unsupported, reason: reason.description)
                case .failure(.unreadable): break
                case .success(let value): if value != nil { databases.insert(entry.key.database) }
                }
            }
            self.meter.show { _ in "checking: \(countText(self.planned, "key"))" }
        }
        // Do not reject a Gyre export: it may be the last copy of a cluster, and its keys cannot be changed to fit the
        // limits.
        let isExport = (source as? RDBFile)?.origin.isGyreExport == true
        if refused.total > 0, !self.command.dryRun, !isExport {
            for line in refused.lines() { self.meter.warn(line) }
            guard self.command.redis.skipUnsupported else {
                throw CommandFailure(
                    .usage,
                    "Gyre cannot store \(refused.total) of \(countText(self.planned, "key")), so nothing was "
                        + "written; use --skip-unsupported to import the rest"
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

    private func pass(_ verb: String, _ source: any KeySource, writes: Bool) async throws -> ImportTally {
        try await self.copier.pass(over: source, writes: writes) { tally in
            self.meter.show { _ in "\(verb): \(tally.total) of \(max(tally.total, self.planned)) keys" }
        }
    }

    /// Copies changes until a signal arrives, and returns the tally of the last pass over all keys.
    private func follow(_ server: SourceServer, copiedUpTo: ContinuousClock.Instant) async throws -> ImportTally {
        let follower = try await Follower(
            server, replica: self.replica, copier: self.copier, meter: self.meter, copiedUpTo: copiedUpTo)
        try await follower.follow(timeout: self.command.redis.sourceTimeout.duration) { self.doubts }
        self.report.append(("followed", .integer(Int64(follower.copiedCount))))
        try await self.libraries.copy(try await server.libraries(), overwrites: false)
        return try await follower.finish { writes in
            try await self.pass(writes ? "copying the last changes" : "comparing", server, writes: writes)
        }
    }

    /// The warning about unacknowledged writes. It applies only to `--follow`, because such a write can harm only a key
    /// that is later written with another value.
    private var doubts: [String] {
        guard self.command.redis.follow, self.cluster.hasStrayWrite.load(ordering: .relaxed) else { return [] }
        return [
            "a write to Gyre was not acknowledged and may still take effect, which could bring back data that "
                + "was deleted later; before you switch over, run 'gyre repair' with all nodes up, then import "
                + "again with --overwrite --prune"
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
        if self.libraries.hasResults {
            self.report.append(("libraries", self.libraries.json))
            if !self.command.cluster.json { StandardStreams.writeLine("function libraries: \(self.libraries.summary)") }
        }
        let options = self.command.redis
        for line in self.command.cluster.json ? [JSONText.object(self.report).line] : tally.lines() {
            StandardStreams.writeLine(line)
        }
        let problems: [(count: Int, hint: String)] = [
            (
                tally[.conflict],
                "some keys already exist in Gyre with a different value; use --overwrite to replace them, "
                    + "including any that clients have written to Gyre"
            ),
            (
                tally[.different],
                "some keys differ from the source; stop all writes to the source and import again with "
                    + "--overwrite, unless clients are already writing to Gyre"
            ),
            (tally[.failed], "some keys could not be read, written or compared; fix the cause and import again"),
            (self.libraries.skippedCount, "some function libraries were skipped; fix the cause and import again"),
            (
                self.server?.hiddenLibraryCount ?? 0,
                "the source denied FUNCTION LIST, so its function libraries were not read; allow it and import again"
            ),
            (
                options.prune && self.pruneObjection != nil ? tally[.onlyHere] : 0,
                "--prune did not delete anything: \(self.pruneObjection ?? "")"
            ),
            (
                options.skipUnsupported ? 0 : tally[.unsupported],
                "Gyre cannot store some keys; use --skip-unsupported to skip them"
            ),
            (
                options.follow && self.doubts.isEmpty ? 0 : tally[.changedHere],
                "some keys were modified in Gyre during the import"
            ),
        ]
        for line in self.doubts { self.meter.warn(line) }
        for problem in problems where problem.count > 0 { StandardStreams.writeError("gyre: \(problem.hint)") }
        guard problems.contains(where: { $0.count > 0 }) else { return }
        throw tally[.failed] > 0 && self.copier.wasDenied ? ExitCode.usage : ExitCode.different
    }
}
