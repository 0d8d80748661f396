import GyreAdmin
import GyreBase
import GyreCausality
package import GyreMembership
package import GyreMessages
import GyreSockets
package import GyreWire
package import NIOCore
import NIOPosix

/// Why a call on a connection did not receive a response.
package enum CallFailure: Error, Equatable, Sendable {
    /// The request was not sent, so it had no effect. `isSilence` is true if the reason says only that no node has
    /// answered, without naming a cause such as TLS.
    case notSent(reason: String, isSilence: Bool = false)
    /// The connection ended between request and answer.
    case lost(reason: String)
    /// The deadline passed. The request may have been sent.
    case timeout
    /// Too many requests wait already; nothing was sent.
    case overloaded
    /// The deadline passed before the connection had room; nothing was sent.
    case noTurn
    /// The node rejected the credentials. The request was not sent.
    case loginRefused(reason: String)
    /// The request cannot be encoded, so it cannot be sent to any node.
    case unencodable(WireError)

    /// A phrase for the log.
    var reason: String {
        switch self {
        case .notSent(let reason, _), .lost(let reason), .loginRefused(let reason): reason
        case .timeout, .noTurn: "a request timed out"
        case .overloaded: "too many requests are waiting"
        case .unencodable(let error): error.description
        }
    }
}

/// One connection to one node, with many calls in flight.
///
/// The connection opens when it is created, completes every call exactly once, and is never reopened. It is confined to
/// `loop`: all methods and completions run there, but a completion never runs inside `send`. The calls of one turn of
/// the loop are sent in one write, and one timer enforces all deadlines.
package final class NodeConnection {
    /// Receives the outcome of one call, on the loop.
    package typealias Completion = (Result<ClientResponse, CallFailure>) -> Void

    /// Checks a node's `Welcome`. Returns nil to accept the node, or else a reason that is printed after its address.
    package typealias Admission = (Welcome) -> String?

    /// The maximum number of calls in flight.
    package static let callsMax = 1_024
    /// The maximum number of bytes waiting to be written.
    package static let waitingBytesMax = 64 << 20
    /// The maximum number of operations in flight. It is enough to keep a node busy, and low enough that each operation
    /// is answered well before its deadline. Status requests may exceed it, so that a busy node can still be monitored.
    package static let operationsMax = 256
    private static let answerMarginMax: Int64 = 50_000_000
    private static let reusedBufferBytesMax = 1 << 20

    private enum State { case opening, loggingIn, open, closed }
    /// The tag of the login request. No call uses this tag.
    private static let loginTag = UInt64.max - 1

    private struct Call {
        var tag: UInt64
        var deadline: NIODeadline
        var completion: Completion?
        /// Whether the request or its response may be a large record.
        var mayBeLong = false
    }

    private let loop: any EventLoop
    private let address: PeerAddress
    private let login: ClientLogin?
    private let encryption: ConnectionEncryption?
    private let admission: Admission
    private let isAddressUnconfirmed: Bool
    private var state = State.opening
    /// Whether calls wait for the login before their timeouts start.
    private let hasLoginTimeout: Bool
    private var loginWaiters: [() -> Void] = []
    /// Why the connection ended while calls were waiting for the login.
    private var loginFailure: CallFailure?
    private var channel: (any Channel)?
    private var outlet: (any Outlet)?
    private var decoder = FrameDecoder()
    private var out = ByteBuffer()
    private var isPreviousRelease = false
    private var flushIsScheduled = false
    /// The calls in flight. The lower 32 bits of a tag are the call's index in this array.
    private var calls: [Call] = []
    private var freePlaces: [Int] = []
    private var generation: UInt64 = 0
    private var sweep: Scheduled<Void>?
    private var sweepAt = NIODeadline.distantFuture

    /// When bytes were last received from the node.
    package private(set) var lastReceived = NIODeadline.distantPast
    /// Whether the connection ended because one side rejected the other.
    private(set) var wasRefused = false
    /// Calls that wait for an answer.
    package var callsInFlight: Int {
        self.calls.count - self.freePlaces.count + self.loginWaiters.count
    }
    /// Whether an operation may be sent now. Otherwise it waits in the `NodeLine`.
    var hasRoom: Bool {
        self.callsInFlight < Self.operationsMax && self.out.readableBytes < Self.waitingBytesMax
    }
    /// Whether the node has answered the handshake and is checking the login.
    var isLoggingIn: Bool { self.state == .loggingIn }
    /// Whether the connection has ended; it takes no more calls.
    package var isClosed: Bool { self.state == .closed }

    /// Starts to connect to `address`.
    package init(
        to address: PeerAddress, options: ClientOptions, encryption: ConnectionEncryption? = nil, loop: any EventLoop,
        admission: @escaping Admission = { _ in nil }
    ) {
        self.loop = loop
        self.admission = admission
        self.isAddressUnconfirmed = options.isAddressUnconfirmed
        self.address = address
        // A Unix socket needs neither a login nor TLS: permission to open it authenticates the client, and it is
        // private.
        let encryption = address.socketPath == nil ? encryption : nil
        self.encryption = encryption
        self.login = address.socketPath == nil ? options.login : nil
        self.hasLoginTimeout = self.login != nil && options.loginTimeout != nil
        loop.preconditionInEventLoop()
        let timeout = TimeAmount.nanoseconds(options.connectTimeout.span.nanoseconds)
        let bound = NIOLoopBound(self, eventLoop: loop)
        let hello = Hello(
            protocolVersion: WireLimits.protocolVersion, cluster: options.cluster, role: .client(name: options.name)
        )
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handlers = try encryption?.handlers(address.host) ?? []
                    let direct = DirectWrites()
                    let receiver = Receiver(bound.value, hello: hello, outlet: encryption == nil ? direct : nil)
                    try channel.pipeline.syncOperations.addHandlers([direct] + handlers + [receiver])
                }
            }
        let connecting =
            if let path = address.socketPath {
                bootstrap.connect(unixDomainSocketPath: path)
            } else {
                bootstrap.channelOption(.tcpOption(.tcp_nodelay), value: 1)
                    .connect(host: address.host, port: Int(address.port))
            }
        connecting.assumeIsolated()
            .whenFailure { error in
                self.end("cannot connect to \(address.place): \(ErrorText.text(of: error))", isSilence: true)
            }
        // Capture `self` strongly here and below. A single weak reference would make Swift use slower reference
        // counting for this object from then on.
        loop.assumeIsolated().scheduleTask(in: timeout) {
            if self.state == .opening { self.timeOutHandshake() }
            guard self.state == .loggingIn else { return }
            // Checking a password is slow by design, so the login may take as long as an operation.
            let rest = TimeAmount.nanoseconds((options.loginTimeout ?? options.timeout).span.nanoseconds) - timeout
            loop.assumeIsolated().scheduleTask(in: max(rest, .zero)) {
                if self.state == .loggingIn { self.timeOutHandshake() }
            }
        }
    }

    private func timeOutHandshake() {
        let isSilent = self.channel != nil && self.lastReceived == .distantPast
        if isSilent, self.isAddressUnconfirmed { return self.end(ErrorText.silentServer(at: self.address.place)) }
        self.end("\(self.address.place) did not complete the handshake in time", isSilence: true)
    }

    /// Whether a new call must use `waitForLogin` first.
    var mustWaitForLogin: Bool { self.hasLoginTimeout && (self.state == .opening || self.state == .loggingIn) }

    /// Calls `then` with the time that it has waited, once the connection is open or has ended.
    func waitForLogin(_ then: @escaping (TimeAmount) -> Void) {
        let start = NIODeadline.now()
        self.loginWaiters.append { then(NIODeadline.now() - start) }
    }

    /// Like `send(_:deadline:completion:)`, but `timeout` starts after the login if that has its own timeout.
    func send(_ request: ClientRequest, timeout: TimeSpan, completion: @escaping Completion) {
        guard !self.mustWaitForLogin else {
            return self.waitForLogin { _ in self.send(request, timeout: timeout, completion: completion) }
        }
        self.send(request, deadline: NIODeadline.now() + .nanoseconds(timeout.nanoseconds), completion: completion)
    }

    /// Sends `request` once the handshake is complete. `completion` runs no later than `deadline`.
    package func send(_ request: ClientRequest, deadline: NIODeadline, completion: @escaping Completion) {
        self.loop.assertInEventLoop()
        guard self.state != .closed else {
            let closed = CallFailure.notSent(reason: "the connection to \(self.address.place) is closed")
            return self.later(completion, self.loginFailure ?? closed)
        }
        guard self.callsInFlight < Self.callsMax, self.out.readableBytes < Self.waitingBytesMax else {
            return self.later(completion, .overloaded)
        }
        let left = (deadline - NIODeadline.now()).nanoseconds
        guard left > 0 else { return self.later(completion, .timeout) }
        if self.isPreviousRelease, let refusal = request.refusalForPreviousRelease {
            return self.loop.assumeIsolated().execute { completion(.success(.failed(refusal))) }
        }
        let place = self.freePlaces.popLast() ?? self.calls.count
        self.generation = (self.generation + 1) & 0xFFFF_FFFF
        let tag = self.generation << 32 | UInt64(place)
        do {
            // Give the node a slightly shorter timeout, so that its timeout error arrives before the client's deadline.
            let milliseconds = UInt32(clamping: max(1, (left - min(left / 10, Self.answerMarginMax)) / 1_000_000))
            if self.isPreviousRelease {
                let frame = Frame.request(tag: tag, timeoutMilliseconds: milliseconds, request)
                try FrameEncoder.encode(frame, forPreviousRelease: true, into: &self.out)
            } else {
                try FrameEncoder.encode(request, tag: tag, timeoutMilliseconds: milliseconds, into: &self.out)
            }
        } catch {
            if place < self.calls.count { self.freePlaces.append(place) }
            return self.later(completion, .unencodable(error))
        }
        let call = Call(tag: tag, deadline: deadline, completion: completion, mayBeLong: request.mayMoveLargeRecord)
        if place == self.calls.count { self.calls.append(call) } else { self.calls[place] = call }
        if deadline < self.sweepAt { self.scheduleSweep(at: deadline) }
        if self.state == .open { self.scheduleFlush() }
    }

    /// Whether a call in flight may transfer a large record, which can take longer than the timeout of a health probe.
    var hasLongCall: Bool { self.calls.contains { $0.completion != nil && $0.mayBeLong } }

    /// Ends the connection; calls in flight fail.
    package func close() { self.end("closed by the client") }

    private func complete(_ tag: UInt64, with response: ClientResponse) {
        let place = Int(tag & 0xFFFF_FFFF)
        // If the call has timed out, its slot is empty or belongs to a later call with another tag.
        guard place < self.calls.count, self.calls[place].tag == tag else { return }
        guard let completion = self.calls[place].completion else { return }
        self.calls[place].completion = nil
        self.freePlaces.append(place)
        completion(.success(response))
    }

    private func later(_ completion: @escaping Completion, _ failure: CallFailure) {
        self.loop.assumeIsolated().execute { completion(.failure(failure)) }
    }

    private func scheduleFlush() {
        guard !self.flushIsScheduled else { return }
        self.flushIsScheduled = true
        self.loop.assumeIsolated().execute { self.flush() }
    }

    private func flush() {
        self.flushIsScheduled = false
        guard self.state == .open, self.out.readableBytes > 0, let channel = self.channel else { return }
        guard self.out.leave(through: self.outlet) || channel.isWritable else { return }
        // Swap the buffer out first. A write can trigger another flush, which would otherwise send the same bytes
        // again.
        var rest = ByteBuffer()
        swap(&rest, &self.out)
        if rest.readableBytes > 0 { channel.writeAndFlush(rest, promise: nil) }
        guard self.out.readableBytes == 0, rest.capacity <= Self.reusedBufferBytesMax else { return }
        rest.clear()
        self.out = rest
    }

    private func scheduleSweep(at deadline: NIODeadline) {
        self.sweep?.cancel()
        self.sweepAt = deadline
        self.sweep = self.loop.assumeIsolated().scheduleTask(deadline: deadline) { self.sweepDeadlines() }
    }

    private func sweepDeadlines() {
        let now = NIODeadline.now()
        var earliest = NIODeadline.distantFuture
        var expired: [Completion] = []
        for place in self.calls.indices {
            guard let completion = self.calls[place].completion else { continue }
            if self.calls[place].deadline <= now {
                self.calls[place].completion = nil
                self.freePlaces.append(place)
                expired.append(completion)
            } else {
                earliest = min(earliest, self.calls[place].deadline)
            }
        }
        self.sweepAt = .distantFuture
        if earliest < .distantFuture { self.scheduleSweep(at: earliest) }
        for completion in expired { completion(.failure(.timeout)) }
    }

    // MARK: - Channel events

    fileprivate func onActive(_ channel: any Channel, hello: Hello, outlet: (any Outlet)?) {
        guard self.state == .opening else { return channel.close(promise: nil) }
        (self.channel, self.outlet) = (channel, outlet)
        var buffer = ByteBuffer()
        do {
            try FrameEncoder.encode(hello, into: &buffer)
        } catch {
            return self.end("the client name or the cluster name is too long")
        }
        channel.writeAndFlush(buffer, promise: nil)
    }

    fileprivate func onBytes(_ bytes: ByteBuffer) {
        if self.lastReceived == .distantPast, let reason = ErrorText.wrongServer(at: self.address.place, sending: bytes)
        {
            return self.end(reason)
        }
        self.lastReceived = .now()
        self.decoder.append(bytes)
        do {
            while self.state != .closed, let frame = try self.decoder.next() { self.onFrame(frame) }
        } catch {
            self.end("\(self.address.place) does not speak the Gyre protocol: \(ErrorText.text(of: error))")
        }
    }

    fileprivate func onWritable() { self.flush() }

    fileprivate func onEnd(_ reason: String) {
        guard self.state == .opening else { return self.end(reason) }
        self.end("the handshake with \(self.address.place) failed: \(reason)", isSilence: true)
    }

    fileprivate func onError(_ error: any Error) {
        guard let reason = self.encryption?.reason(error) else { return self.onEnd(ErrorText.text(of: error)) }
        self.refuse("cannot establish a TLS connection to \(self.address.place): \(reason)")
    }

    private func refuse(_ reason: String) {
        if self.state != .closed { self.wasRefused = true }
        self.end(reason)
    }

    private func onFrame(_ frame: Frame) {
        switch frame {
        case .helloReply(.refused(let reason, _)):
            self.refuse("\(self.address.place) refused the connection: \(reason)")
        case .helloReply(let reply):
            guard let welcome = reply.accepted, welcome.region == nil else {
                return self.end("\(self.address.place) sent a message that is not valid on a client connection")
            }
            if let reason = welcome.versionObjection { return self.refuse("\(self.address.place) \(reason)") }
            // Leave `wasRefused` false. Callers take a refusal as proof that the expected member is running, but this
            // answer came from another cluster.
            if let objection = self.admission(welcome) { return self.end("\(self.address.place) \(objection)") }
            self.isPreviousRelease = welcome.isOfPreviousRelease
            if self.isPreviousRelease {
                do {
                    for (tag, refusal) in try FrameEncoder.translateForPreviousRelease(&self.out) {
                        self.loop.assumeIsolated().execute { self.complete(tag, with: .failed(refusal)) }
                    }
                } catch {
                    return self.end("a request cannot be sent to \(self.address.place): \(error)")
                }
            }
            self.decoder.completeHandshake()
            self.onWelcome()
        case .response(Self.loginTag, let response): self.onLogin(response)
        case .response(WireLimits.goodbyeTag, .failed(.notMember)):
            // The node is shutting down, and has not executed any request that it has not answered.
            self.end(.notSent(reason: "\(self.address.place) is shutting down"))
        case .response(let tag, let response): self.complete(tag, with: response)
        case .hello, .request, .peer, .batch:
            self.end("\(self.address.place) sent a message that is not valid on a client connection")
        }
    }

    /// Logs in before any call is sent, if the client has credentials .
    private func onWelcome() {
        guard let login = self.login else { return self.open() }
        var buffer = ByteBuffer()
        guard let request = login.request,
            (try? FrameEncoder.encode(request, tag: Self.loginTag, timeoutMilliseconds: 0, into: &buffer)) != nil
        else {
            return self.end(
                .loginRefused(reason: "'\(login.user)' is not a valid user name, or the secret is too long"))
        }
        self.state = .loggingIn
        self.channel?.writeAndFlush(buffer, promise: nil)
    }

    private func onLogin(_ response: ClientResponse) {
        switch response {
        // The previous release answers with `access`.
        case .done, .access: self.open()
        case .failed(.denied(let reason)): self.end(.loginRefused(reason: reason))
        case .failed(.overloaded): self.end("\(self.address.place) is busy with too many authentication requests")
        default: self.end("\(self.address.place) sent an unexpected response during authentication")
        }
    }

    private func open() {
        self.state = .open
        let waiters = self.loginWaiters
        self.loginWaiters = []
        for waiter in waiters { waiter() }
        self.flush()
    }

    private func end(_ reason: String, isSilence: Bool = false) {
        self.end(self.state == .open ? .lost(reason: reason) : .notSent(reason: reason, isSilence: isSilence))
    }

    private func end(_ failure: CallFailure) {
        guard self.state != .closed else { return }
        self.state = .closed
        self.sweep?.cancel()
        self.sweep = nil
        self.channel?.close(promise: nil)
        self.channel = nil
        self.out = ByteBuffer()
        if !self.loginWaiters.isEmpty { self.loginFailure = failure }
        for waiter in self.loginWaiters { self.loop.assumeIsolated().execute { waiter() } }
        self.loginWaiters = []
        let waiting = self.calls.compactMap(\.completion)
        self.calls = []
        self.freePlaces = []
        guard !waiting.isEmpty else { return }
        self.loop.assumeIsolated().execute {
            for completion in waiting { completion(.failure(failure)) }
        }
    }
}

/// Forwards channel events to the connection. Confined to the connection's loop.
private final class Receiver: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let connection: NodeConnection
    private let hello: Hello
    private let outlet: (any Outlet)?

    init(_ connection: NodeConnection, hello: Hello, outlet: (any Outlet)?) {
        self.outlet = outlet
        self.connection = connection
        self.hello = hello
    }

    func channelActive(context: ChannelHandlerContext) {
        self.connection.onActive(context.channel, hello: self.hello, outlet: self.outlet)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.connection.onBytes(self.unwrapInboundIn(data))
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.connection.onWritable() }
    }

    func channelInactive(context: ChannelHandlerContext) { self.connection.onEnd("the server closed the connection") }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.connection.onError(error)
        context.close(promise: nil)
    }
}

extension ClientRequest {
    fileprivate var mayMoveLargeRecord: Bool {
        switch self {
        case .admin(.inquire(let inquiry)): inquiry.topic == ExplainQuestion.topic
        case .admin where self.isCut: true
        case .write(.put(let put)): put.skipsClientLimits && put.value.readableBytes > WireLimits.frameBytesMax
        case .get(let get): get.journal == .whole
        default: false
        }
    }
}
