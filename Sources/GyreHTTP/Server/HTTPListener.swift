import CoreMetrics
import Glibc
import GyreBase
import GyreClient
package import GyreMembership
package import GyreMetrics
package import GyreServer
import HTTPTypes
import HummingbirdCore
package import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization

/// The HTTP interface of a node: keys as in Riak, figures, and the status page.
///
/// It has a loop of its own, so that what it does does not hold the node up. Sendable. A service that ends gracefully with the group
/// it is in; `stop` does the same without one.
package final class HTTPListener: Service, Sendable {
    /// Where it listens, with the port it got.
    package let address: PeerAddress
    private let group: MultiThreadedEventLoopGroup
    private let listener: Server<GuardedChannel>
    private let running: Task<Void, any Error>
    private let clients: [GyreClient]
    private let gate: ConnectionGate
    private let drainTimeout: TimeAmount
    private let stopping = Mutex<Task<Void, Never>?>(nil)

    /// Listens; returns once requests can come.
    /// - Parameters:
    ///   - hosts: the names it answers to over loopback.
    ///   - exporter: what `/metrics` shows; nil answers 404 there.
    /// - Throws: `cannotListen` when the address cannot be used, `storage` when the node has stopped.
    package static func start(
        _ server: GyreServer, on address: PeerAddress, limits: HTTPLimits = HTTPLimits(),
        hosts: HostNames = HostNames(), exporter: PrometheusExporter?, log: Logger
    ) async throws(ServerError) -> HTTPListener {
        let client: GyreClient
        let internalClient: GyreClient
        do throws(GyreError) {
            var options = ClientOptions()
            options.name = "http listener"
            options.timeout = .seconds(5)
            options.connectTimeout = .seconds(5)
            client = try GyreClient(
                nodes: [Self.reachable(server.listen).description], options: options, encryption: server.peerEncryption)
            // What this listener has allowed, the node does not ask about again.
            internalClient =
                try server.socket.map { path throws(GyreError) in try GyreClient(nodes: [path], options: options) }
                ?? client
        } catch { throw .invalidOption("\(error)") }
        let local = try await server.makeLocalClient()
        let board = try await server.statsSnapshot()
        let gate = ConnectionGate(most: min(limits.connectionsMax, OpenFiles.share(of: OpenFiles.most)))
        local.show { gate.clients }
        let routes = HTTPRoutes(
            objects: ObjectRoutes(local: local, limits: limits), server: server, client: client,
            internalClient: internalClient, board: board,
            exporter: exporter, gate: gate, limits: limits, hosts: hosts, log: log)
        do {
            return try await HTTPListener(address, limits, routes, gate, [client, internalClient], server.tls, log)
        } catch {
            for client in [client, internalClient] { await client.close() }
            throw .cannotListen(Self.explanation(error, address))
        }
    }

    /// Fails if nothing can listen on `address`: what `start` would find out only when the node has joined its cluster.
    ///
    /// The address is taken for a moment without listening on it: a client that was let in would never be answered.
    /// - Throws: `cannotListen`.
    package static func check(_ address: PeerAddress) throws(ServerError) {
        do {
            let place = try SocketAddress.makeAddressResolvingHost(address.host, port: Int(address.port))
            let kind = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
            let descriptor = socket(place.protocol.rawValue, kind, 0)
            guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
            defer { close(descriptor) }
            // With it, only a socket that somebody listens on is in the way (socket(7)).
            var isReused: Int32 = 1
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isReused, socklen_t(MemoryLayout<Int32>.size))
            let result = place.withSockAddr { bind(descriptor, $0, socklen_t($1)) }
            guard result == 0 else { throw IOError(errnoCode: errno, reason: "bind") }
        } catch { throw .cannotListen(self.explanation(error, address)) }
    }

    private init(
        _ address: PeerAddress, _ limits: HTTPLimits, _ routes: HTTPRoutes, _ gate: ConnectionGate,
        _ clients: [GyreClient], _ tls: ServerTLS?, _ log: Logger
    ) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        ThreadName.set("gyre-http", of: group.next())
        let quiet = log.quiet(below: .warning)
        let configuration = HTTP1Channel.Configuration(
            additionalChannelHandlers: [ConnectionGuard(gate, limits, routes.memory, routes.objects.local)],
            idleTimeout: .nanoseconds(limits.idleTimeout.nanoseconds),
            httpDecoderConfiguration: .init(
                maxHeaderFieldSize: limits.headBytesMax, maxHeaderListSize: limits.headBytesMax,
                maxHeaderFieldCount: limits.headersMax))
        let (ports, arrived) = AsyncStream<Int?>.makeStream(bufferingPolicy: .bufferingOldest(1))
        let listener = Server(
            childChannelSetup: GuardedChannel(
                base: HTTP1Channel(responder: routes.serve, configuration: configuration),
                makeDoor: tls?.door(Self.plainRefusal)),
            configuration: ServerConfiguration(
                address: .hostname(address.host, port: Int(address.port)), backlog: 1_024),
            onServerRunning: { channel in
                arrived.yield(channel.localAddress?.port)
                arrived.finish()
            },
            eventLoopGroup: group, logger: quiet)
        let running = Task {
            defer { arrived.finish() }
            try await listener.run()
        }
        var iterator = ports.makeAsyncIterator()
        guard let port = await iterator.next() else {
            // It ended without ever running, so that its error says why.
            let result = await running.result
            try? await group.shutdownGracefully()
            try result.get()
            throw ServerError.cannotListen("cannot listen on \(address)")
        }
        self.address = PeerAddress(host: address.host, port: port.flatMap(UInt16.init(exactly:)) ?? address.port)
        self.group = group
        self.listener = listener
        self.running = running
        self.clients = clients
        self.gate = gate
        self.drainTimeout = .nanoseconds(limits.drainTimeout.nanoseconds)
    }

    /// Serves until the group it is in shuts down, then lets requests end and closes.
    package func run() async throws {
        try? await gracefulShutdown()
        await self.stop()
    }

    /// Stops accepting, lets requests that are being answered end within `HTTPLimits.drainTimeout`, and closes. A client that sends
    /// or reads slowly would hold the stop up otherwise. Again asked, it waits for the first stop.
    package func stop() async {
        let stopping = self.stopping.withLock { stopping in
            let task = stopping ?? Task { await self.end() }
            stopping = task
            return task
        }
        await stopping.value
    }

    private func end() async {
        let gate = self.gate
        let end = self.group.next().scheduleTask(in: self.drainTimeout) { gate.closeAll() }
        try? await self.listener.shutdownGracefully()
        end.cancel()
        // Before the last requests are waited for, whose clients are gone: those that ask other nodes end with it.
        for client in self.clients { await client.close() }
        _ = await self.running.result
        try? await self.group.shutdownGracefully()
    }

    /// What a client without encryption is told where there has to be some.
    private static let plainRefusal: ByteBuffer = {
        let text = "this node accepts only TLS connections; use https://\n"
        return ByteBuffer(
            string: "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: "
                + "\(text.utf8.count)\r\n\r\n\(text)")
    }()

    /// Where this process reaches its own node.
    private static func reachable(_ address: PeerAddress) -> PeerAddress {
        switch address.host {
        case "0.0.0.0": PeerAddress(host: "127.0.0.1", port: address.port)
        case "::": PeerAddress(host: "::1", port: address.port)
        default: address
        }
    }

    private static func explanation(_ error: any Error, _ address: PeerAddress) -> String {
        guard let error = error as? IOError else { return "cannot listen on \(address) for HTTP: \(error)" }
        switch error.errnoCode {
        case EADDRINUSE:
            return "\(address) is in use by another process; stop that process, or choose another address with --http"
        case EACCES: return "no permission to listen on \(address); choose a port above 1023 for --http"
        case EADDRNOTAVAIL: return "\(address) is not an address of this machine; choose another address with --http"
        default: return "cannot listen on \(address) for HTTP: \(error)"
        }
    }
}
