import ArgumentParser
import CoreMetrics
import Dispatch
import Glibc
import GyreBase
import GyreHTTP
import GyreInquiries
import GyreMembership
import GyreMessages
import GyreMetrics
import GyreServer
import GyreTracing
import Logging
import ServiceLifecycle

/// Runs a node in the foreground until SIGTERM or SIGINT.
struct ServeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve",
        abstract: "Run a node in the foreground until SIGTERM or SIGINT.",
        discussion: """
            Every setting can also come from the environment (GYRE_NAME, GYRE_DATA, ...) or from a YAML file with the \
            same names. A flag wins over the environment, the environment over the file. The address of a node may leave out \
            port 7400; --http and --resp may leave out the host of --listen.
            """
    )

    @Option(help: "What people call the node; unique in the cluster.") var name: String?
    @Option(help: "The directory that belongs to this node alone.", completion: .directory) var data: String?
    @Option(help: "HOST:PORT to listen on; port 0 takes a free one. Default 127.0.0.1:7400.") var listen: String?
    @Option(help: "HOST:PORT where others reach the node, when it is not the one it listens on.") var advertise: String?
    @Option(
        help:
            "HOST:PORT of a node of the cluster; repeatable, may be this one. A new cluster is founded when more than half of the seeds run (with 1 replica: the first)."
    )
    var seed: [String] = []
    @Option(help: "The cluster's name; nodes of different names refuse each other. Default gyre.") var cluster: String?
    @Option(help: "The failure domain; replicas go to different ones first.") var zone: String?
    @Option(help: "The share of the ring, relative to the others. Default 1.") var weight: Int?
    @Option(help: "Slices of the ring, a power of two, fixed when the cluster is created. Default 1024.")
    var partitions: Int?
    @Option(
        help: "N, the replicas of a key in a new cluster; 'gyre replicas' changes it. Default: the cluster's, or 3.")
    var replicas: Int?
    @Option(help: "R, the replicas that a read asks; more than half once N was changed. Default 2.") var reads: Int?
    @Option(help: "W, the replicas that must have a write on disk. Default: as for R.") var writes: Int?
    @Option(
        help: "When a write counts as on disk: always, interval or none. Default always.",
        completion: .list(["always", "interval", "none"]))
    var durability: String?
    @Option(help: "How often each partition is compared with its other owners, or off. Default 10m.")
    var antiEntropy: String?
    @Option(help: "How long one pass of reading everything through takes. Default 24h.") var scrub: String?
    @Option(help: "How fast repairs, transfers and hints go, 1% to 1000% of what is usual. Default 100%.")
    var pace: String?
    @Option(help: "How long after their time expired values are taken from the disk. Default 2m.")
    var expiryDelay: String?
    @Option(
        help: "How long the node may have been away from a cluster that went on without it, or off. Default 30d.")
    var awayMax: String?
    @Option(
        help:
            "How long a dead node must be down before this one takes its place, if it has its name and an empty disk, or off. Default 10m."
    )
    var replaceAfter: String?
    @Option(help: "How long a request may take before the log has a line about it, or off. Default 500ms.")
    var slow: String?
    @Option(help: "Bytes of hints kept for other nodes, at most; more are refused. Default 1GiB.")
    var hints: String?
    @Option(
        help:
            "Bytes that clients may make the node keep, such as 512MiB: requests, and answers that they do not take. Default: a quarter of the memory that it may use."
    )
    var memory: String?
    @Option(
        help:
            "Bytes for the store's caches, such as 512MiB. Default: half of --memory, and at least 128MiB if the node may use 1GiB or more."
    )
    var cache: String?
    @Option(
        help:
            "Threads that read, write and encrypt for Redis clients. Default: a quarter of the processors, at most 4; with fewer than 8, none."
    )
    var ioThreads: Int?
    @Option(
        help: "Whether healthy nodes are fallbacks for owners that cannot be reached: on or off. Default on.",
        completion: .list(["on", "off"]))
    var sloppy: String?
    @Option(
        help: "Whether Redis clients may run Lua scripts: on or off. Default on.", completion: .list(["on", "off"]))
    var scripts: String?
    @Option(
        help: "Whether a write goes to other owners during the own sync, for slow disks: on or off. Default off.",
        completion: .list(["on", "off"]))
    var sendEarly: String?
    @Option(help: "HOST:PORT of the HTTP interface with the status page; port 0 takes a free one. Off unless given.")
    var http: String?
    @Option(help: "A name besides localhost that HTTP clients on this machine use for the node, or *; repeatable.")
    var httpAllowedHost: [String] = []
    @Option(help: "HOST:PORT to serve Redis clients on; port 0 takes a free one. Default: not served.") var resp:
        String?
    @Option(help: "HOST:PORT where Sentinel clients reach the node, when it is not that of --resp, as behind NAT.")
    var respAdvertise: String?
    @Option(help: "The region of this cluster, such as eu; 'gyre region add' links regions.") var region: String?
    @Option(help: "HOST:PORT where other regions reach the node, when it is not where its peers do.")
    var advertiseRegion: String?
    @Option(
        help:
            "on or off. Off starts a copy of a linked region; once all its nodes have it, it never links again. Default on.",
        completion: .list(["on", "off"]))
    var regionLinks: String?
    @Option(help: "The most bytes of changed names that are kept for other regions and 'gyre watch'. Default 256MiB.")
    var changeLog: String?
    @OptionGroup var tls: TLSServeFlags
    @Option(
        help: "off, audit or on: what this node asks at least, whatever gyre auth says for the cluster.",
        completion: .list(["off", "audit", "on"]))
    var auth: String?
    @OptionGroup var audit: AuditFlags
    @Option(
        help: "A file for the spans of requests that bring a traceparent, as OTLP/JSON lines. Off unless given.",
        completion: .file())
    var traceFile: String?
    @Option(help: "Bytes above which the trace file becomes FILE.1 and a new one begins. Default 64MiB.")
    var traceFileMax: String?
    @Option(
        help: "trace, debug, info, notice, warning, error or critical. Default info.",
        completion: .list(["trace", "debug", "info", "notice", "warning", "error", "critical"]))
    var logLevel: String?
    @Option(help: "A YAML file of settings. Default: GYRE_CONFIG.", completion: .file(extensions: ["yaml", "yml"]))
    var config: String?
    @Flag(help: "Join a cluster that is there, but own nothing before gyre join or gyre replace says so.") var hold =
        false
    @Flag(help: "Check the settings and the files of the certificate, and exit.") var check = false

    func run() async throws {
        ReloadSignal.disarm()
        try await reportingFailures(json: false) {
            let (options, listeners, level) = try await self.settings()
            if self.check {
                try CertificateCheck.run(options)
                StandardStreams.writeLine("ok")
                return
            }
            try await Self.serve(options, listeners, level)
        }
    }

    /// The listeners beside the node's own, and what watches them.
    private struct Listeners {
        var http: PeerAddress?
        var httpHosts: [String] = []
        var traceFile: String?
        var traceFileBytesMax = 64 << 20
    }

    private static func serve(_ options: ServerOptions, _ listeners: Listeners, _ level: Logger.Level) async throws {
        var log = Logger(label: "gyre", factory: StandardStreams.makeLogHandler)
        log.logLevel = level
        log = log.live
        // Without threads for it, the allocator still does so while it is in use.
        Allocator.returnUnusedMemoryInBackground()
        // Before the node, which makes its metrics in what is there.
        let exporter = listeners.http.map { _ in PrometheusExporter() }
        if let exporter { MetricsSystem.bootstrap(exporter) }
        let tracer = try Self.makeTracer(listeners, options)
        let hosts = HostNames(allowed: listeners.httpHosts, dataDirectory: options.dataDirectory)
        let server: GyreServer
        do throws(ServerError) {
            if let address = listeners.http { try HTTPListener.check(address) }
            hosts.noteDirectory()
            server = try await GyreServer.start(options, tracer: tracer, log: log)
            hosts.noteDirectory()
        } catch { throw Self.failure(error) }
        var http: HTTPListener?
        if let address = listeners.http {
            do throws(ServerError) {
                http = try await HTTPListener.start(server, on: address, hosts: hosts, exporter: exporter, log: log)
            } catch {
                try? await server.stop()
                throw Self.failure(error)
            }
        }
        // The first to start is the last to stop, so that it still writes what the others end with. A node that has left the
        // cluster ends by itself, and that is no failure.
        let all: [any Service] = (tracer.map { [$0] } ?? []) + server.services(listeners: http.map { [$0] } ?? [])
        let services = all.map { service in
            ServiceGroupConfiguration.ServiceConfiguration(
                service: service, successTerminationBehavior: .gracefullyShutdownGroup)
        }
        // The group's own lines say nothing that ours do not.
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(services: services, logger: log.quiet(below: .error)))
        let signals = await StopSignals { _ in await group.triggerGracefulShutdown() }
        let reload = ReloadSignal(server)
        defer {
            signals.cancel()
            reload.cancel()
        }
        StandardStreams.writeLine(
            "ready name=\(options.name) node=\(server.node) listen=\(server.listen)"
                + " http=\(http?.address.description ?? "-") resp=\(server.resp?.description ?? "-")")
        do {
            try await group.run()
        } catch let error as ServerError {
            throw Self.failure(error)
        }
        log.info("stopped")
    }

    private static func makeTracer(_ listeners: Listeners, _ options: ServerOptions) throws -> FileTracer? {
        guard let path = listeners.traceFile else { return nil }
        let node = TracedNode(name: options.name, cluster: options.cluster, version: gyreVersion)
        do throws(TraceFileError) {
            return try FileTracer(path: path, bytesMax: listeners.traceFileBytesMax, node: node)
        } catch { throw CommandFailure(.inputOutput, "\(error)") }
    }

    private static func failure(_ error: ServerError) -> CommandFailure {
        switch error {
        case .invalidOption(let text): CommandFailure(.usage, text)
        case .cannotListen(let text), .storage(let text), .refused(let text): CommandFailure(.inputOutput, text)
        }
    }

    /// What of the machine the node may use.
    private func readRoom(_ settings: ServeSettings, _ options: inout ServerOptions) throws {
        if let bytes = try settings.bytes(self.memory, "memory") {
            guard bytes >= 32 << 20 else {
                throw CommandFailure(.usage, "memory must be at least 33554432 bytes, not \(bytes)")
            }
            options.memoryMax = bytes
        }
        if let bytes = try settings.bytes(self.cache, "cache") {
            guard bytes >= 32 << 20 else {
                throw CommandFailure(.usage, "cache must be at least 32MiB")
            }
            guard bytes <= SystemMemory.most else {
                throw CommandFailure(
                    .usage, "cache is more than the \(SystemMemory.most >> 20)MiB of memory that the node may use")
            }
            options.cacheMax = bytes
        }
        if let count = try settings.integer(self.ioThreads, "io-threads") {
            guard (0...ServerOptions.socketThreadsMax).contains(count) else {
                throw CommandFailure(.usage, "io-threads must be 0 to \(ServerOptions.socketThreadsMax), not \(count)")
            }
            options.socketThreads = count
        }
    }

    private func readListeners(_ settings: ServeSettings, host: String) throws -> Listeners {
        var listeners = Listeners(http: try settings.address(self.http, "http", host: host))
        listeners.httpHosts = settings.texts(self.httpAllowedHost, "http-allowed-host").words
        for name in listeners.httpHosts where name != "*" && HostNames.host(in: name) != name.lowercased() {
            throw CommandFailure(.usage, "http-allowed-host must be a name without a port, or *, not '\(name)'")
        }
        listeners.traceFile = try settings.path(self.traceFile, "trace-file")
        if let bytes = try settings.bytes(self.traceFileMax, "trace-file-max") {
            guard bytes >= 1 << 16 else {
                throw CommandFailure(.usage, "trace-file-max must be at least 65536 bytes, not \(bytes)")
            }
            listeners.traceFileBytesMax = bytes
        }
        return listeners
    }

    private func settings() async throws -> (ServerOptions, Listeners, Logger.Level) {
        let file = self.config ?? EnvironmentNames.value("CONFIG")
        let settings = try ServeSettings(file: file)
        guard let name = settings.text(self.name, "name") else {
            throw CommandFailure(.usage, "a node needs a name: add --name")
        }
        guard let data = settings.text(self.data, "data") else {
            throw CommandFailure(.usage, "a node needs a directory of its own: add --data")
        }
        var options = ServerOptions(name: name, dataDirectory: data)
        let standard = PeerAddress.standard
        options.listen =
            try settings.address(self.listen, "listen", host: standard.host, port: standard.port, mayBeOff: false)
            ?? standard
        let listeners = try self.readListeners(settings, host: options.listen.host)
        options.resp = try settings.address(self.resp, "resp", host: options.listen.host)
        options.respAdvertise = try settings.address(self.respAdvertise, "resp-advertise", port: 0)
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
            try settings.value(self.logLevel, "log-level", mustBe: "one of trace to critical") {
                Logger.Level(typed: $0)
            }
            ?? .info
        do throws(ServerError) { try options.validate() } catch { throw Self.failure(error) }
        try Self.checkDistinct([("listen", options.listen), ("http", listeners.http), ("resp", options.resp)])
        options.origins = settings.origins
        options.origins["config"] = file.map { _ in self.config == nil ? .environment : .flag }
        options.otherSettings = [
            "http": listeners.http?.description, "http-allowed-host": listeners.httpHosts.joined(separator: ","),
            "trace-file": listeners.traceFile, "trace-file-max": "\(listeners.traceFileBytesMax)", "config": file,
        ].compactMapValues { $0 }
        return (options, listeners, level)
    }

    /// Two listeners at one address would be found out only when the node has joined. Port 0 is a port of its own each time.
    private static func checkDistinct(_ addresses: [(name: String, address: PeerAddress?)]) throws {
        var owners: [PeerAddress: String] = [:]
        for case (let name, let address?) in addresses where address.port != 0 {
            guard let other = owners.updateValue(name, forKey: address) else { continue }
            throw CommandFailure(.usage, "\(other) and \(name) are both \(address); each needs a port of its own")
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
            guard bytes >= 0 else { throw CommandFailure(.usage, "hints must be a number of bytes, not \(bytes)") }
            options.hintBytesMax = UInt64(bytes)
        }
        options.isSloppy = try settings.isOn(self.sloppy, "sloppy") ?? true
        options.runsScripts = try settings.isOn(self.scripts, "scripts") ?? true
        options.sendsEarly = try settings.isOn(self.sendEarly, "send-early") ?? false
        options.changeLogBytes = try settings.bytes(self.changeLog, "change-log") ?? options.changeLogBytes
    }

    private static func span(_ duration: Duration) -> TimeSpan {
        let (seconds, attoseconds) = duration.components
        return TimeSpan(nanoseconds: seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
    }
}
