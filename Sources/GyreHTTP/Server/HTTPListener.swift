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

/// The HTTP interface of a node: Riak-style key access, metrics and the status page. Sendable.
///
/// The listener has its own event loops, so that it does not delay the node. It shuts down gracefully with its service
/// group. Outside a group, call `stop`.
package final class HTTPListener: Service, Sendable {
    /// More loops would accept requests faster than the node's one thread can serve them.
    private static let loopsMax = 4

    /// The listening address, with the port that was actually bound.
    package let address: PeerAddress
    private let group: MultiThreadedEventLoopGroup
    private let listener: Server<GuardedChannel>
    private let running: Task<Void, any Error>
    private let clients: [GyreClient]
    private let gate: ConnectionGate
    private let drainTimeout: TimeAmount
    private let stopping = Mutex<Task<Void, Never>?>(nil)

    /// Starts the listener, and returns when it accepts requests.
    /// - Parameters:
    ///   - hosts: The host names that are accepted over loopback.
    ///   - exporter: The source of `/metrics`. If it is nil, that path returns 404.
    /// - Throws: `cannotListen` if the address cannot be used, or `storage` if the node has stopped.
    package static func start(
        _ server: GyreServer, on address: PeerAddress, limits: HTTPLimits = HTTPLimits(),
        hosts: HostNames = HostNames(), exporter: PrometheusExporter?, log: Logger
    ) async throws(ServerError) -> HTTPListener {
        let client: GyreClient
        let internalClient: GyreClient
        do throws(GyreError) {
            var options = ClientOptions()
            options.name = GyreServer.internalClientName
            options.timeout = .seconds(5)
            options.connectTimeout = .seconds(5)
            client = try GyreClient(
                nodes: [Self.reachable(server.listen).description], options: options, encryption: server.peerEncryption)
            // The listener has already authorized each request, so the node does not check it again.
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
            exporter: exporter, gate: gate, limits: limits, hosts: hosts)
        do {
            return try await HTTPListener(address, limits, routes, gate, [client, internalClient], server.tls, log)
        } catch {
            for client in [client, internalClient] { await client.close() }
            throw .cannotListen(Self.explanation(error, address))
        }
    }

    /// Checks that `address` can be bound. `start` would detect a problem only after the node has joined its cluster.
    ///
    /// The socket is bound briefly but never listens, because an accepted client would get no response.
    /// - Throws: `cannotListen`.
    package static func check(_ address: PeerAddress) throws(ServerError) {
        do {
            let place = try SocketAddress.makeAddressResolvingHost(address.host, port: Int(address.port))
            let kind = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
            let descriptor = socket(place.protocol.rawValue, kind, 0)
            guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
            defer { close(descriptor) }
            // With `SO_REUSEADDR`, only a listening socket makes the bind fail (socket(7)).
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
        let group = MultiThreadedEventLoopGroup(numberOfThreads: min(max(1, System.coreCount / 2), Self.loopsMax))
        for loop in group.makeIterator() { ThreadName.set("gyre-http", of: loop) }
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
            // The server failed before it started running, so throw its error.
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

    /// Serves until the service group shuts down, then drains requests and closes.
    package func run() async throws {
        try? await gracefulShutdown()
        await self.stop()
    }

    /// Stops accepting connections, waits for requests in flight, and closes. The wait is limited to
    /// `HTTPLimits.drainTimeout`, so that a slow client cannot delay the shutdown. Later calls wait for the first one.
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
        // Close the clients first. This ends any remaining requests that are waiting for other nodes.
        for client in self.clients { await client.close() }
        _ = await self.running.result
        try? await self.group.shutdownGracefully()
    }

    /// The response to a plaintext client when TLS is required.
    private static let plainRefusal: ByteBuffer = {
        let text = "this node accepts only TLS connections; use https://\n"
        return ByteBuffer(
            string: "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: "
                + "\(text.utf8.count)\r\n\r\n\(text)")
    }()

    /// The address at which this process can connect to its local node.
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
