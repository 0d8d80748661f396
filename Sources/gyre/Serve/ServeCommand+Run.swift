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
import GyreReports
import GyreSecurity
import GyreServer
import GyreTracing
import Logging
import ServiceLifecycle

/// Runs the node and its services.
extension ServeCommand {
    static func serve(_ options: ServerOptions, _ listeners: Listeners, _ level: Logger.Level) async throws {
        // Only the node's user may read what the node writes, even if the data directory is open to others.
        umask(0o077)
        var options = options
        options.isOwnProcess = true
        var log = LogQueue.shared.start()
        log.logLevel = level
        log = log.live
        // Without this, the allocator returns unused memory to the system only while the process is active.
        Allocator.returnUnusedMemoryInBackground()
        // The metrics backend must be installed before the node creates its metrics.
        let exporter = listeners.http.map { _ in PrometheusExporter() }
        if let exporter { MetricsSystem.bootstrap(exporter) }
        let tracer = try Self.makeTracer(listeners, options)
        let hosts = HostNames(allowed: listeners.httpHosts)
        let server: GyreServer
        do throws(ServerError) {
            if let address = listeners.http { try HTTPListener.check(address) }
            server = try await GyreServer.start(options, tracer: tracer, log: log)
        } catch { throw Self.failure(error) }
        if !Allocator.isJemalloc {
            log.warning(
                """
                this binary was built without jemalloc, so the node is slower and may not release unused memory; \
                for production, build it with cluster/build
                """)
        }
        var http: HTTPListener?
        if let address = listeners.http {
            do throws(ServerError) {
                http = try await HTTPListener.start(server, on: address, hosts: hosts, exporter: exporter, log: log)
            } catch {
                try? await server.stop()
                // The node may have found a fault in its store as soon as it met its peers.
                throw server.wantsRestart ? Self.restart() : Self.failure(error)
            }
        }
        // The tracer starts first and stops last, so that it records the final spans of the other services. A node that
        // has left the cluster stops by itself, which is not a failure.
        let all: [any Service] = (tracer.map { [$0] } ?? []) + server.services(listeners: http.map { [$0] } ?? [])
        let services = all.map { service in
            ServiceGroupConfiguration.ServiceConfiguration(
                service: service, successTerminationBehavior: .gracefullyShutdownGroup)
        }
        // The service group's routine log lines would only duplicate the node's.
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(services: services, logger: log.quiet(below: .error)))
        let signals = await StopSignals { _ in await group.triggerGracefulShutdown() }
        let reload = ReloadSignal(server)
        defer {
            signals.cancel()
            reload.cancel()
        }
        LogQueue.shared.announce(
            "ready name=\(options.name) node=\(server.node) listen=\(server.listen)"
                + " http=\(http?.address.description ?? "-") resp=\(server.resp?.description ?? "-")")
        do {
            try await group.run()
        } catch let error as ServerError {
            throw Self.failure(error)
        }
        if server.wantsRestart, !signals.hasReceived { throw Self.restart() }
        log.info("stopped", metadata: ["name": "\(options.name)"])
    }

    private static func makeTracer(_ listeners: Listeners, _ options: ServerOptions) throws -> FileTracer? {
        guard let path = listeners.traceFile else { return nil }
        let node = TracedNode(name: options.name, cluster: options.cluster, version: gyreVersion)
        do throws(TraceFileError) {
            return try FileTracer(path: path, bytesMax: listeners.traceFileBytesMax, node: node)
        } catch { throw CommandFailure(.inputOutput, "\(error)") }
    }

    static func failure(_ error: ServerError) -> CommandFailure {
        switch error {
        case .invalidOption(let text): CommandFailure(.usage, text)
        case .cannotListen(let text), .storage(let text), .refused(let text): CommandFailure(.inputOutput, text)
        }
    }

    /// Replaces the process by a new run of the same command, because LevelDB cannot recover from a failed compaction.
    /// The process ID stays the same, so a supervisor notices nothing. Returns only if that fails.
    private static func restart() -> CommandFailure {
        LogQueue.shared.flush()
        var signals = sigset_t()
        sigemptyset(&signals)
        pthread_sigmask(SIG_SETMASK, &signals, nil)
        for number in [SIGTERM, SIGINT] { signal(number, SIG_DFL) }
        // The real path keeps the name of the process. It does not exist if an upgrade has replaced the program.
        let link = "/proc/self/exe"
        if let path = realpath(link, nil) { execv(path, CommandLine.unsafeArgv) }
        execv(link, CommandLine.unsafeArgv)
        let cause = String(cString: strerror(errno))
        return CommandFailure(.inputOutput, "cannot restart to repair the store: \(cause); start the node again")
    }
}
