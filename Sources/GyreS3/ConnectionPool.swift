import Glibc
import GyreTLS
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// Keep-alive connections to one host. Each calling thread uses one connection at a time.
///
/// AsyncHTTPClient is not used, because with its HTTP/2, SOCKS and compression modules it would add an eighth to the
/// Swift code that every build compiles.
final class ConnectionPool: Sendable {
    private struct Idle: Sendable {
        let channel: any Channel
        let expiry: NIODeadline
    }

    private static let idleConnectionsMax = 16
    /// How long an idle connection may be reused. Stores and firewalls drop idle connections, and firewalls do so
    /// silently.
    private static let idleTimeMax = TimeAmount.seconds(15)
    private static let unsentBytesMax: SocketOptionValue = 256 << 10
    /// The event loop of all connections. It has its own thread, because callers block theirs while they wait for a
    /// reply. It lasts until the process exits.
    private static let loop: any EventLoop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

    private let address: Endpoint
    private let connectTimeout: TimeAmount
    private let stallTimeout: TimeAmount
    private let tls: TLSClient?
    private let idle = Mutex<[Idle]>([])

    init(address: Endpoint, caBundlePath: String?, connectTimeout: TimeAmount, stallTimeout: TimeAmount) throws(S3Error)
    {
        self.address = address
        self.connectTimeout = connectTimeout
        self.stallTimeout = stallTimeout
        self.tls = try Self.makeTLS(for: address, caBundlePath: caBundlePath)
    }

    deinit {
        for connection in self.idle.withLock({ $0 }) { connection.channel.close(promise: nil) }
    }

    /// Sends the request and waits for the reply, whatever its status.
    func send(_ transfer: Transfer, head: HTTPRequestHead) throws(RequestFailure) -> Reply {
        if let channel = self.takeIdle() {
            do throws(RequestFailure) {
                return try self.wait(for: Self.loop.flatSubmit { Self.start(transfer, head: head, on: channel) })
            } catch {
                // The server may close an idle connection at any time, so retry on a new one without counting an
                // attempt.
                guard error.isUnanswered else { throw error }
            }
        }
        // Starting on the event loop ensures that `ExchangeHandler` sees every error of the new connection.
        let outcome = Self.loop.flatSubmit {
            self.connect().flatMap { channel in Self.start(transfer, head: head, on: channel) }
        }
        return try self.wait(for: outcome)
    }

    private func wait(for future: EventLoopFuture<ExchangeHandler.Outcome>) throws(RequestFailure) -> Reply {
        let outcome: ExchangeHandler.Outcome
        do {
            outcome = try future.wait()
        } catch {
            throw RequestFailure.describing(error)
        }
        if let channel = outcome.reusable { self.keep(channel) }
        return outcome.reply
    }

    private func keep(_ channel: any Channel) {
        let connection = Idle(channel: channel, expiry: NIODeadline.now() + Self.idleTimeMax)
        let oldest = self.idle.withLock { idle -> Idle? in
            idle.append(connection)
            return idle.count > Self.idleConnectionsMax ? idle.removeFirst() : nil
        }
        oldest?.channel.close(promise: nil)
    }

    private func takeIdle() -> (any Channel)? {
        while let connection = self.idle.withLock({ $0.popLast() }) {
            if connection.channel.isActive, NIODeadline.now() < connection.expiry { return connection.channel }
            connection.channel.close(promise: nil)
        }
        return nil
    }

    private func connect() -> EventLoopFuture<any Channel> {
        let tls = self.tls
        let host = self.address.host
        let stallTimeout = self.stallTimeout
        let unsentBytesMax = Self.unsentBytesMax
        return ClientBootstrap(group: Self.loop)
            .connectTimeout(self.connectTimeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    // Without this limit the kernel accepts megabytes at once, and a slow upload looks stalled while
                    // they drain. A kernel that lacks the option can still carry the connection.
                    let lowWaterMark = NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)
                    try? channel.syncOptions?.setOption(ChannelOptions.tcpOption(lowWaterMark), value: unsentBytesMax)
                    let pipeline = channel.pipeline.syncOperations
                    if let tls { try pipeline.addHandlers(tls.handlers(for: host)) }
                    try pipeline.addHTTPClientHandlers()
                    try pipeline.addHandler(ExchangeHandler(stallTimeout: stallTimeout))
                }
            }
            .connect(host: host, port: self.address.port)
    }

    private static func start(
        _ transfer: Transfer, head: HTTPRequestHead, on channel: any Channel
    ) -> EventLoopFuture<ExchangeHandler.Outcome> {
        let promise = channel.eventLoop.makePromise(of: ExchangeHandler.Outcome.self)
        // A closed channel has no handlers.
        if let handler = try? channel.pipeline.syncOperations.handler(type: ExchangeHandler.self) {
            handler.start(transfer, head: head, promise: promise)
        } else {
            promise.fail(ExchangeHandler.closedBeforeReply)
        }
        return promise.futureResult
    }

    /// Loads the trusted certificates immediately, so that a problem with them is reported as a configuration error and
    /// is not retried.
    private static func makeTLS(for address: Endpoint, caBundlePath: String?) throws(S3Error) -> TLSClient? {
        guard address.usesTLS else { return nil }
        let client = TLSClient(authorities: caBundlePath, certificate: nil)
        do {
            _ = try client.handlers(for: address.host)
        } catch let error as TLSFileError {
            throw S3Error.settings("cannot use AWS_CA_BUNDLE: \(error)")
        } catch {
            throw S3Error.settings(
                "cannot set up TLS for \(address): the system has no CA certificates, or the host name is invalid;"
                    + " install the package ca-certificates, or set AWS_CA_BUNDLE")
        }
        return client
    }
}
