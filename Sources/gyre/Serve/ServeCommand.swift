import ArgumentParser
import CoreMetrics
import Dispatch
import Glibc
import GyreAdmin
import GyreBase
import GyreHTTP
import GyreMembership
import GyreMessages
import GyreMetrics
import GyreRedis
import GyreReports
import GyreSecurity
import GyreServer
import GyreTracing
import Logging
import ServiceLifecycle

/// Runs a node in the foreground until SIGTERM or SIGINT.
struct ServeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve",
        abstract: "Run a node in the foreground.",
        discussion: """
            The node runs until it receives SIGTERM or SIGINT. For example, to start the first of three nodes on a \
            trusted network:

              gyre serve --name n1 --data /var/lib/gyre \\
                --listen 10.0.0.1:7400 --auth off --tls off \\
                --seed 10.0.0.1 --seed 10.0.0.2 --seed 10.0.0.3

            Settings can also come from environment variables (GYRE_NAME, GYRE_DATA and so on) or from a YAML file \
            (--config). Flags override the environment, and the environment overrides the file.

            The port of --listen and --seed defaults to 7400. The host of --http and --resp defaults to the host of \
            --listen. To listen on any free port, use port 0.
            """
    )

    @Option(help: "Name of the node, unique in the cluster. Required.") var name: String?
    @Option(help: "Data directory. Each node needs its own. Required.", completion: .directory) var data: String?
    @Option(help: "HOST:PORT to listen on for other nodes and Gyre clients. Default: 127.0.0.1:7400.") var listen:
        String?
    @Option(help: "HOST:PORT that other nodes and clients use to reach this node, if it differs from --listen.")
    var advertise: String?
    @Option(
        help: """
            HOST:PORT of a node to contact in order to join the cluster. Can be repeated, and can include this node. \
            A new cluster forms when more than half of the seeds are running or, with --replicas 1, when the first \
            seed is running.
            """
    )
    var seed: [String] = []
    @Option(help: "Cluster name. Nodes with different cluster names reject each other. Default: gyre.") var cluster:
        String?
    @Option(help: "Failure domain, such as a rack. Replicas are placed in different zones where possible.") var zone:
        String?
    @Option(help: "This node's share of the ring, relative to other nodes. Default: 1.") var weight: Int?
    @Option(help: "Number of ring partitions, a power of two. It cannot be changed later. Default: 1024.")
    var partitions: Int?
    @Option(
        help: """
            Number of replicas of each key (N) in a new cluster. Use 'gyre replicas' to change it later. Default: the \
            value of the existing cluster, or 3.
            """
    )
    var replicas: Int?
    @Option(
        name: [.long, .customLong("r")],
        help: """
            Read quorum (R), the number of replicas that a read waits for. Default: 2, or a majority of N once 'gyre \
            replicas' has changed N.
            """
    )
    var reads: Int?
    @Option(
        name: [.long, .customLong("w")],
        help: """
            Write quorum (W), the number of replicas that must have a write on disk before it is acknowledged. It has \
            the same default as --reads.
            """
    )
    var writes: Int?
    @Option(
        help: """
            When to fsync writes: always (before acknowledging), interval or none. With interval or none, a power \
            failure can lose acknowledged writes. Default: always.
            """,
        completion: .list(["always", "interval", "none"]))
    var durability: String?
    @Option(help: "How often each partition is compared with its other replicas, or off. Default: 10m.")
    var antiEntropy: String?
    @Option(help: "Duration of one scrub, a background pass that checks all data for corruption. Default: 24h.")
    var scrub: String?
    @Option(
        help:
            "Repair a damaged store automatically, keeping what is replaced in DATA/damaged-N: on or off. Default: on.",
        completion: .list(["on", "off"]))
    var autoRepair: String?
    @Option(
        help: "With on, the cluster keeps its data format, so that you can roll back an upgrade. Default: off.",
        completion: .list(["on", "off"]))
    var holdFormat: String?
    @Option(help: "Speed of repairs, data transfers and hinted handoff, from 1% to 1000%. Default: 100%.")
    var pace: String?
    @Option(help: "How long expired values stay on disk before they are removed. Default: 2m.")
    var expiryDelay: String?
    @Option(
        help: """
            Longest absence from a running cluster after which this node may still rejoin with its data, or off for \
            no limit. Default: 30d.
            """
    )
    var awayMax: String?
    @Option(
        help: """
            If this node is waiting to join while another one is down, replace that node once it has been down for \
            this long. Use off to disable. Default: 10m.
            """
    )
    var replaceAfter: String?
    @Option(help: "Log requests that take at least this long. Use off to disable. Default: 500ms.")
    var slow: String?
    @Option(
        help: """
            Size limit for hints (writes stored on behalf of unreachable nodes). Further hints are rejected. Default: \
            1GiB.
            """
    )
    var hints: String?
    @Option(
        help: """
            Memory limit for client requests and replies, such as 512MiB. Default: a quarter of the memory of the \
            machine or container.
            """
    )
    var memory: String?
    @Option(
        help: """
            Memory limit for the storage caches, such as 512MiB. Default: half of --memory, but at least 128MiB if \
            the machine or container has 1GiB or more.
            """
    )
    var cache: String?
    @Option(
        help: """
            Additional threads for the network I/O and TLS of Redis clients. Default: with 8 or more CPU cores, a \
            quarter of them (at most 4); otherwise none, or 1 with TLS.
            """
    )
    var ioThreads: Int?
    @Option(
        help: "Use sloppy quorums, in which fallback nodes stand in for unreachable replicas: on or off. Default: on.",
        completion: .list(["on", "off"]))
    var sloppy: String?
    @Option(
        help: """
            Make the Redis databases strict: on or off. A new cluster stores the value, and after that only \
            'gyre strict-redis' changes it. Default: on.
            """,
        completion: .list(["on", "off"]))
    var strictRedis: String?
    @Option(
        help: "Allow Redis clients to run Lua scripts: on or off. Default: on.", completion: .list(["on", "off"]))
    var scripts: String?
    @Option(help: "HOST:PORT for the HTTP API, metrics and status page. Disabled by default.")
    var http: String?
    @Option(
        help: """
            HTTP requests over loopback must name localhost or a loopback address in their Host header. This option \
            allows another host name, or * for any name. Can be repeated.
            """
    )
    var httpAllowedHost: [String] = []
    @Option(help: "HOST:PORT for Redis clients. Disabled by default.") var resp: String?
    @Option(help: "HOST:PORT announced to Sentinel and cluster clients, if it differs from --resp (as behind NAT).")
    var respAdvertise: String?
    @Option(
        help: """
            Accept Redis Cluster clients: redirect or off. With redirect, the node behaves as a primary of Redis \
            Cluster. Default: off.
            """,
        completion: .list(["redirect", "off"]))
    var respCluster: String?
    @Option(help: "Region name of this cluster, such as eu. Use 'gyre region add' to link regions.") var region: String?
    @Option(help: "HOST:PORT that other regions use to reach this node, if it differs from --advertise.")
    var advertiseRegion: String?
    @Option(
        help: """
            Connect to linked regions: on or off. Use off when you start nodes from copies of a linked region's \
            disks. Once all the copied nodes have been started this way, the copy is permanently unlinked from the \
            other regions. Default: on.
            """,
        completion: .list(["on", "off"]))
    var regionLinks: String?
    @Option(help: "Size limit for the change log, which other regions and 'gyre watch' read. Default: 256MiB.")
    var changeLog: String?
    @OptionGroup var tls: TLSServeFlags
    @Option(
        help: """
            Minimum authentication mode for this node: off, audit or on. If 'gyre auth' sets a stricter mode for the \
            cluster, that mode applies. Required if the node listens on an address other than loopback.
            """,
        completion: .list(["off", "audit", "on"]))
    var auth: String?
    @OptionGroup var audit: AuditFlags
    @Option(
        help:
            "File for the spans of requests that carry a traceparent, written as OTLP/JSON lines. Disabled by default.",
        completion: .file())
    var traceFile: String?
    @Option(help: "Size at which the trace file is rotated to FILE.1. Default: 64MiB.")
    var traceFileMax: String?
    @Option(
        help: "Log level: \(Logger.Level.choices). Default: info.",
        completion: .list(["trace", "debug", "info", "notice", "warning", "error", "critical"]))
    var logLevel: String?
    @Option(help: "YAML configuration file. Default: GYRE_CONFIG.", completion: .file(extensions: ["yaml", "yml"]))
    var config: String?
    @Flag(help: "Connect to an existing cluster, but own no data until you run 'gyre join' or 'gyre replace'.")
    var hold =
        false
    @Flag(help: "Validate the settings, paths and certificate files, then exit.") var check = false

    func run() async throws {
        ReloadSignal.disarm()
        try await reportingFailures(json: false) {
            let (options, listeners, level) = try await self.settings()
            if self.check {
                try ServePaths.check(dataDirectory: options.dataDirectory)
                try ServePaths.check(file: listeners.traceFile, for: "trace-file")
                try ServePaths.check(file: options.audit?.log.path, for: "audit", after: options.dataDirectory)
                try CertificateCheck.run(options)
                StandardStreams.writeLine("ok")
                return
            }
            try await Self.serve(options, listeners, level)
        }
    }

    /// The settings of the HTTP listener and the trace file.
    struct Listeners {
        var http: PeerAddress?
        var httpHosts: [String] = []
        var traceFile: String?
        var traceFileBytesMax = 64 << 20
    }

    /// Reads the limits on memory, cache size and I/O threads.
    private func readRoom(_ settings: ServeSettings, _ options: inout ServerOptions) throws {
        if let bytes = try settings.bytes(self.memory, "memory") {
            guard bytes >= 32 << 20 else {
                throw CommandFailure(
                    .usage, "\(settings.label("memory")) must be at least 32MiB, not \(countText(bytes, "byte"))")
            }
            options.memoryMax = bytes
        }
        if let bytes = try settings.bytes(self.cache, "cache") {
            guard bytes >= 32 << 20 else {
                throw CommandFailure(.usage, "\(settings.label("cache")) must be at least 32MiB")
            }
            guard bytes <= SystemMemory.most else {
                throw CommandFailure(
                    .usage,
                    "\(settings.label("cache")) must not exceed the \(SystemMemory.most >> 20)MiB of memory "
                        + "available to the node"
                )
            }
            options.cacheMax = bytes
        }
        if let count = try settings.integer(self.ioThreads, "io-threads") {
            guard (0...ServerOptions.socketThreadsMax).contains(count) else {
                throw CommandFailure(
                    .usage,
                    "\(settings.label("io-threads")) must be between 0 and \(ServerOptions.socketThreadsMax), "
                        + "not \(count)"
                )
            }
            options.socketThreads = count
        }
    }

    private func readListeners(_ settings: ServeSettings, host: String) throws -> Listeners {
        var listeners = Listeners(http: try settings.address(self.http, "http", host: host))
        listeners.httpHosts = settings.texts(self.httpAllowedHost, "http-allowed-host").words
        for name in listeners.httpHosts where name != "*" && HostNames.host(in: name) != name.lowercased() {
            throw CommandFailure(
                .usage, "\(settings.label("http-allowed-host")) must be * or a host name without a port, not '\(name)'")
        }
        listeners.traceFile = try settings.path(self.traceFile, "trace-file")
        if let bytes = try settings.bytes(self.traceFileMax, "trace-file-max") {
            guard bytes >= 1 << 16 else {
                throw CommandFailure(
                    .usage,
                    "\(settings.label("trace-file-max")) must be at least 64KiB, not \(countText(bytes, "byte"))")
            }
            listeners.traceFileBytesMax = bytes
        }
        return listeners
    }

    private func settings() async throws -> (ServerOptions, Listeners, Logger.Level) {
        let file = self.config.map(HomePath.expanded) ?? EnvironmentNames.path("CONFIG")
        let settings = try ServeSettings(file: file)
        guard let name = settings.text(self.name, "name") else {
            throw CommandFailure(.usage, "a node name is required; add --name NAME")
        }
        guard let data = settings.text(self.data, "data") else {
            throw CommandFailure(.usage, "a data directory is required; add --data DIR")
        }
        var options = ServerOptions(name: name, dataDirectory: try ServePaths.dataDirectory(data))
        let standard = PeerAddress.standard
        options.listen =
            try settings.address(self.listen, "listen", host: standard.host, port: standard.port, mayBeOff: false)
            ?? standard
        let listeners = try self.readListeners(settings, host: options.listen.host)
        options.resp = try settings.address(self.resp, "resp", host: options.listen.host)
        options.respAdvertise = try settings.address(self.respAdvertise, "resp-advertise", port: 0)
        options.respCluster =
            try settings.mode(
                self.respCluster, "resp-cluster",
                mustBe: "redirect (with hash tags for commands on several keys) or off", on: "on",
                ClusterSupport.init(rawValue:)) ?? .off
        options.otherListeners = listeners.http.map { [$0] } ?? []
        options.tls = try self.tls.settings(settings)
        options.leastAccess =
            try settings.mode(self.auth, "auth", mustBe: "off, audit or on", on: "on") { AccessMode(text: $0) } ?? .off
        options.audit = try self.audit.settings(settings, name: name)
        try self.readRoom(settings, &options)
        options.advertise = try settings.address(self.advertise, "advertise", port: options.listen.port)
        options.seeds = try settings.addresses(self.seed, "seed")
        options.cluster = settings.text(self.cluster, "cluster") ?? options.cluster
        options.zone = settings.text(self.zone, "zone") ?? options.zone
        options.region = settings.text(self.region, "region") ?? ""
        options.regionAdvertise = try settings.address(
            self.advertiseRegion, "advertise-region", port: options.listen.port)
        options.hasRegionLinks = try settings.isOn(self.regionLinks, "region-links") ?? true
        options.weight = try settings.integer(self.weight, "weight") ?? options.weight
        options.partitionCount = try settings.integer(self.partitions, "partitions") ?? options.partitionCount
        try options.set(
            replicas: settings.integer(self.replicas, "replicas"), reads: settings.integer(self.reads, "reads"),
            writes: settings.integer(self.writes, "writes"))
        options.durability =
            try settings.value(self.durability, "durability", mustBe: "always, interval or none") {
                DurabilityOption(rawValue: $0.lowercased())
            } ?? options.durability
        try self.readHealing(settings, into: &options)
        options.isHeld = try settings.isOn(self.hold ? "on" : nil, "hold") ?? false
        let level =
            try settings.value(self.logLevel, "log-level", mustBe: Logger.Level.choices) {
                Logger.Level(typed: $0)
            }
            ?? .info
        do throws(ServerError) { try options.validate() } catch { throw Self.failure(error) }
        try Self.checkDistinct([
            (settings.label("listen"), options.listen), (settings.label("http"), listeners.http),
            (settings.label("resp"), options.resp),
        ])
        options.origins = settings.origins
        try PublicListeners.check(options)
        options.origins["config"] = file.map { _ in self.config == nil ? .environment : .flag }
        options.otherSettings = [
            "http": listeners.http?.description, "http-allowed-host": listeners.httpHosts.joined(separator: ","),
            "trace-file": listeners.traceFile, "trace-file-max": "\(listeners.traceFileBytesMax)", "config": file,
        ].compactMapValues { $0 }
        return (options, listeners, level)
    }

    /// Rejects two listeners with the same address, which would otherwise fail only after the node has joined. Port 0
    /// never conflicts.
    private static func checkDistinct(_ addresses: [(name: String, address: PeerAddress?)]) throws {
        var owners: [PeerAddress: String] = [:]
        for case (let name, let address?) in addresses where address.port != 0 {
            guard let other = owners.updateValue(name, forKey: address) else { continue }
            throw CommandFailure(.usage, "\(other) and \(name) are both set to \(address); give them different ports")
        }
    }

    private func readHealing(_ settings: ServeSettings, into options: inout ServerOptions) throws {
        if let interval = try settings.duration(self.antiEntropy, "anti-entropy", mayBeOff: true) {
            options.antiEntropyInterval = interval.map(Self.span)
        }
        if let period = try settings.duration(self.scrub, "scrub", mayBeOff: false), let period {
            options.scrubPeriod = Self.span(period)
        }
        if let text = settings.text(self.pace, "pace") {
            do throws(ServerError) { options.pace = try ServerOptions.pace(in: text) } catch {
                throw Self.failure(error)
            }
        }
        if let delay = try settings.duration(self.expiryDelay, "expiry-delay", mayBeOff: false), let delay {
            options.expiryDelay = Self.span(delay)
        }
        if let longest = try settings.duration(self.awayMax, "away-max", mayBeOff: true) {
            options.awayMax = longest.map(Self.span)
        }
        if let least = try settings.duration(self.replaceAfter, "replace-after", mayBeOff: true) {
            options.replaceAfter = least.map(Self.span)
        }
        if let threshold = try settings.duration(self.slow, "slow", mayBeOff: true) {
            options.slowThreshold = threshold.map(Self.span)
        }
        if let bytes = try settings.bytes(self.hints, "hints") {
            guard bytes >= 0 else {
                throw CommandFailure(.usage, "\(settings.label("hints")) must be 0 or more bytes, not \(bytes)")
            }
            options.hintBytesMax = UInt64(bytes)
        }
        options.isSloppy = try settings.isOn(self.sloppy, "sloppy") ?? true
        options.holdsFormat = try settings.isOn(self.holdFormat, "hold-format") ?? false
        options.isRedisStrict = try settings.isOn(self.strictRedis, "strict-redis")
        options.runsScripts = try settings.isOn(self.scripts, "scripts") ?? true
        options.repairsItself = try settings.isOn(self.autoRepair, "auto-repair") ?? true
        options.changeLogBytes = try settings.bytes(self.changeLog, "change-log") ?? options.changeLogBytes
    }

    private static func span(_ duration: Duration) -> TimeSpan {
        let (seconds, attoseconds) = duration.components
        return TimeSpan(nanoseconds: seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
    }
}
