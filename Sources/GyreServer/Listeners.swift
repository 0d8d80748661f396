import Glibc
import GyreBase
import GyreMembership
import GyreSockets
import GyreSystem
import GyreTLS
import Logging
import NIOCore
import NIOPosix

/// The node's listening sockets. They accept no connections until `accept` is called.
struct Listeners: Sendable {
    private var all: [any Channel] = []
    /// A second Redis listener, which accepts connections only when `SocketThreads` enables it.
    private var resting: (any Channel)?
    /// The address for peers and native clients, with the port that was bound.
    private(set) var listen: PeerAddress
    /// The address for Redis clients with the port that was bound, or nil if there is no Redis listener.
    private(set) var resp: PeerAddress?
    /// The path of the admin socket. Nil if there is none, or if the path is too long for clients to connect to.
    private(set) var socket: String?

    private let directory: PinnedDirectory

    /// Opens all listeners. On failure, none stays open.
    init(
        _ options: ServerOptions, in directory: PinnedDirectory, _ tls: ServerTLS?, _ loop: any EventLoop,
        _ sockets: SocketThreads?,
        _ shell: GyreServer.ShellBox, _ limits: ShellLimits, _ log: Logger
    ) async throws(ServerError) {
        self.listen = options.listen
        self.directory = directory
        func port(of channel: any Channel, _ wanted: PeerAddress) -> PeerAddress {
            let port = channel.localAddress?.port.flatMap(UInt16.init(exactly:)) ?? wanted.port
            return PeerAddress(host: wanted.host, port: port)
        }
        do {
            let native = try await Self.tcp(loop, limits)
                .childChannelInitializer(
                    Self.initializer(shell, tls?.door(PlainRefusal.native)) { $0.makeConnection() }
                )
                .bind(host: options.listen.host, port: Int(options.listen.port)).get()
            self.all.append(native)
            self.listen = port(of: native, options.listen)
        } catch { throw .cannotListen(Self.explanation(error, options.listen, "--listen")) }
        if let address = options.resp {
            do {
                let resp = try await self.openRedis(address, tls, loop, sockets, shell, limits)
                self.resp = port(of: resp, address)
            } catch {
                await self.close()
                throw .cannotListen(Self.explanation(error, address, "--resp"))
            }
        }
        await self.openSocket(in: options.dataDirectory, loop, shell, limits, log)
    }

    private mutating func openRedis(
        _ address: PeerAddress, _ tls: ServerTLS?, _ loop: any EventLoop, _ sockets: SocketThreads?,
        _ shell: GyreServer.ShellBox, _ limits: ShellLimits
    ) async throws -> any Channel {
        let initializer = Self.initializer(shell, tls?.door(PlainRefusal.redis), (sockets, limits)) {
            $0.makeRedisConnection()
        }
        func listener(_ group: any EventLoopGroup) -> ServerBootstrap {
            // A client that has closed its sending side still receives its replies.
            Self.tcp(group, limits).childChannelOption(.allowRemoteHalfClosure, value: true)
                .childChannelInitializer(initializer)
        }
        let first: any EventLoopGroup = if let sockets, sockets.haveAll { sockets.group } else { loop }
        let listening = try await listener(first).bind(host: address.host, port: Int(address.port)).get()
        self.all.append(listening)
        if let sockets, !sockets.haveAll {
            let far = try await listener(sockets.group).withBoundSocket(Self.copy(of: listening)).get()
            self.resting = far
            sockets.share(near: listening, far: far)
        }
        return listening
    }

    /// Starts to accept connections.
    func accept() async throws {
        for listener in self.all { try await listener.setOption(.autoRead, value: true).get() }
    }

    /// Stops accepting connections, and returns at once.
    func stop() {
        for listener in self.all { listener.close(promise: nil) }
        self.resting?.close(promise: nil)
        // Remove the socket file, because tools that copy a stopped node's directory may not support sockets.
        unlink("\(self.directory.path)/\(Self.socketName)")
    }

    /// Stops accepting connections, and waits until the listeners are closed.
    func close() async {
        self.stop()
        for listener in self.all { try? await listener.closeFuture.get() }
        try? await self.resting?.closeFuture.get()
    }

    // MARK: - The socket in the data directory

    /// The file name of the admin socket, which grants all permissions to the owner of the node's files.
    static let socketName = "admin.sock"
    /// The size of `sun_path` in unix(7), without the terminating zero.
    private static let socketPathBytesMax = 107

    private mutating func openSocket(
        in directory: String, _ loop: any EventLoop, _ shell: GyreServer.ShellBox, _ limits: ShellLimits, _ log: Logger
    ) async {
        let bootstrap = ServerBootstrap(group: loop)
            .serverChannelOption(.autoRead, value: false)
            .childChannelOption(.writeBufferWaterMark, value: Self.waterMark(limits))
            .childChannelInitializer(Self.initializer(shell, nil) { $0.makeConnection(.owner) })
        guard let listener = await Self.bindAdminSocket(bootstrap, in: self.directory, log) else { return }
        self.all.append(listener)
        let path = "\(directory)/\(Self.socketName)"
        if path.utf8.count <= Self.socketPathBytesMax { self.socket = path }
    }

    /// Returns the listener, or logs a failure and returns nil.
    static func bindAdminSocket(_ bootstrap: ServerBootstrap, in directory: PinnedDirectory, _ log: Logger) async -> (
        any Channel
    )? {
        let path = "\(directory.path)/\(Self.socketName)"
        // Connecting requires write permission on the file. It must be created with the right mode, because a later
        // `chmod` would leave a window. Files that other threads create meanwhile should be private too.
        let mask = umask(0o177)
        defer { umask(mask) }
        do {
            let listener = try await bootstrap.bind(unixDomainSocketPath: path, cleanupExistingSocketFile: true).get()
            // NIO removes the file by this path when it closes the listener.
            listener.closeFuture.whenComplete { _ in withExtendedLifetime(directory) {} }
            return listener
        } catch {
            log.warning(
                "cannot open the admin socket; local administration without credentials is unavailable",
                metadata: ["path": "\(PinnedDirectory.realPaths(in: path))", "error": "\(plainText(of: error))"])
            return nil
        }
    }

    // MARK: - Connection setup

    private static func waterMark(_ limits: ShellLimits) -> ChannelOptions.Types.WriteBufferWaterMark {
        .init(low: limits.clientOutputPauseBytes / 2, high: limits.clientOutputPauseBytes)
    }

    /// - Parameter place: The socket threads to which the connection may belong.
    private static func initializer(
        _ shell: GyreServer.ShellBox, _ makeDoor: (@Sendable () -> TLSDoor)?,
        _ place: (sockets: SocketThreads?, limits: ShellLimits) = (nil, ShellLimits()),
        _ makeHandler: @escaping @Sendable (NodeShell) -> any AnsweringConnection
    ) -> @Sendable (any Channel) -> EventLoopFuture<Void> {
        { channel in
            channel.eventLoop.makeCompletedFuture {
                let (pipeline, direct) = (channel.pipeline.syncOperations, DirectWrites())
                try pipeline.addHandler(direct)
                if let makeDoor { try pipeline.addHandler(makeDoor()) }
                // Direct writes would bypass TLS, so only plaintext listeners use them.
                let outlet = makeDoor == nil ? direct : nil
                let make = { @Sendable in shell.value.map(makeHandler) }
                if let side = place.sockets?.admit(channel) {
                    let bridge = SocketBridge(
                        channel, roomBytes: place.limits.clientOutputPauseBytes, isExact: outlet != nil, make)
                    return try pipeline.addHandler(SocketEnd(side, bridge, outlet))
                }
                guard let handler = make() else { throw ChannelError.ioOnClosedChannel }
                handler.output.outlet = outlet
                try pipeline.addHandler(handler)
            }
        }
    }

    /// Duplicates the file descriptor of a listener's socket.
    private static func copy(of listener: any Channel) async throws -> NIOBSDSocket.Handle {
        try await listener.eventLoop.submit {
            let copy = try listener.pipeline.syncOperations.withUnsafeTransportIfAvailable {
                (socket: NIOBSDSocket.Handle) in fcntl(socket, F_DUPFD_CLOEXEC, 0)
            }
            guard let copy, copy >= 0 else { throw IOError(errnoCode: errno, reason: "fcntl") }
            return copy
        }.get()
    }

    private static func tcp(_ group: any EventLoopGroup, _ limits: ShellLimits) -> ServerBootstrap {
        ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: 1_024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.autoRead, value: false)
            // Accept only a few at a time, so that a burst of new connections does not delay existing clients.
            .serverChannelOption(.maxMessagesPerRead, value: 4)
            // On Linux, accepted connections inherit the following options, which saves system calls.
            .serverChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // TCP_NOTSENT_LOWAT makes the socket writable once fewer bytes than this are unsent. Otherwise it waits
            // until it has room for a megabyte, and for a minute a slow reader looks like a stalled one.
            .serverChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: 25)), value: 128 << 10)
            .serverChannelOption(.socketOption(.so_keepalive), value: 1)
            .serverChannelOption(KeepAlive.idle, value: KeepAlive.idleSeconds)
            .serverChannelInitializer { channel in
                // If file descriptors run out, retry accepting after a delay instead of in a busy loop.
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptBackoffHandler())
                }
            }
            .childChannelOption(.writeBufferWaterMark, value: Self.waterMark(limits))
    }

    static func explanation(_ error: any Error, _ address: PeerAddress, _ flag: String) -> String {
        if error is SocketAddressError {
            return "cannot listen on \(address): the host name cannot be resolved; check \(flag)"
        }
        guard let error = error as? IOError else { return "cannot listen on \(address): \(error)" }
        switch error.errnoCode {
        case EADDRINUSE:
            return "\(address) is in use by another process; stop that process, or choose another address with \(flag)"
        case EACCES: return "cannot listen on \(address): permission denied; choose a port above 1023 with \(flag)"
        case EADDRNOTAVAIL: return "\(address) is not an address of this machine; choose another address with \(flag)"
        default: return "cannot listen on \(address): \(plainText(of: error))"
        }
    }
}
