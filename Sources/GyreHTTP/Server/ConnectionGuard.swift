import GyreAdmin
import GyreBase
import GyreMessages
import GyreServer
import GyreTLS
import HTTPTypes
import HummingbirdCore
import NIOCore
import NIOHTTP1
import NIOHTTPTypes
import Synchronization

/// Tracks the listener's open connections. Sendable: a lock protects the table.
final class ConnectionGate: Sendable {
    private struct Open {
        let channel: any Channel
        /// Whether the connection is encrypted, and which certificate the client presented.
        var security = ConnectionSecurity(isEncrypted: false)
        /// The user named in the client certificate, cached after the first lookup.
        var certified: Requester?
        /// The user who last authenticated on this connection.
        var user: ByteBuffer?
        let openedAt = NIODeadline.now()
        /// The method and time of the latest request.
        var last: (method: HTTPRequest.Method, at: NIODeadline)?
        /// The `User-Agent` of the first request.
        var agent: [UInt8] = []
    }

    private let open = Mutex<[ObjectIdentifier: Open]>([:])
    private let most: Int

    init(most: Int) { self.most = most }

    /// The number of open connections, including those that are being refused.
    var count: Int { self.open.withLock { $0.count } }

    /// Registers a connection. Returns false if it exceeds the limit and must be refused. The caller must call `leave`
    /// in either case.
    func enter(_ channel: any Channel) -> Bool {
        self.open.withLock { open in
            open[ObjectIdentifier(channel)] = Open(channel: channel)
            return open.count <= self.most
        }
    }

    /// Unregisters a connection.
    func leave(_ channel: any Channel) { self.open.withLock { $0[ObjectIdentifier(channel)] = nil } }

    /// Records whether a new connection is encrypted, and its client certificate.
    func note(_ security: ConnectionSecurity, _ channel: any Channel) {
        self.open.withLock { $0[ObjectIdentifier(channel)]?.security = security }
    }

    /// Records the start of a request.
    func note(_ request: HTTPRequest, _ channel: any Channel) {
        self.open.withLock { open in
            guard let index = open.index(forKey: ObjectIdentifier(channel)) else { return }
            if open.values[index].last == nil, let agent = request.headerFields[.userAgent] {
                open.values[index].agent = Array(agent.utf8.prefix(ClientConnection.nameBytesMax))
            }
            open.values[index].last = (request.method, .now())
        }
    }

    /// All connections, in the form that is reported to operators.
    var clients: [ClientConnection] {
        let (all, now) = (self.open.withLock { Array($0.values) }, NIODeadline.now())
        return all.map { open in
            ClientConnection(
                listener: "http", address: open.channel.remoteAddress?.text,
                user: open.user.flatMap { try? UserName($0) } ?? open.certified?.user, name: open.agent,
                isEncrypted: open.security.isEncrypted, age: TimeSpan(nanoseconds: (now - open.openedAt).nanoseconds),
                idle: TimeSpan(nanoseconds: (now - (open.last?.at ?? open.openedAt)).nanoseconds),
                lastCommand: open.last?.method.rawValue)
        }
    }

    /// The security state from the start of the connection. Its certificate may no longer be trusted.
    func security(of channel: any Channel) -> ConnectionSecurity {
        self.open.withLock { $0[ObjectIdentifier(channel)]?.security ?? ConnectionSecurity(isEncrypted: false) }
    }

    /// Identifies the client by its certificate. A node's certificate is evaluated on every call, because the node may
    /// have been removed from the cluster.
    func certified(_ channel: any Channel, _ tls: ServerTLS?) -> Requester {
        let id = ObjectIdentifier(channel)
        if let known = self.open.withLock({ $0[id]?.certified }) { return known }
        let requester = tls?.requester(self.security(of: channel)) ?? .unknown
        if case .user = requester { self.open.withLock { $0[id]?.certified = requester } }
        return requester
    }

    /// Records a login, and returns whether the user differs from the previous one on this connection. HTTP
    /// authenticates every request, so most logins are repeats.
    func isFirstLogin(of user: ByteBuffer, _ channel: any Channel) -> Bool {
        self.open.withLock { open in
            guard open[ObjectIdentifier(channel)]?.user != user else { return false }
            open[ObjectIdentifier(channel)]?.user = user
            return true
        }
    }

    /// Closes every connection, even if a request is in flight.
    func closeAll() {
        // Close outside the lock, because closing a channel can call `leave` on this thread.
        for open in self.open.withLock({ Array($0.values) }) { open.channel.close(promise: nil) }
    }
}

/// Enforces the connection limits: the number of connections, the time to receive a request, and the time that a client
/// may leave a response unread. Confined to the channel's event loop.
final class ConnectionGuard: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    /// How long a connection that exceeds the connection limit may take to send the headers of a health probe.
    private static let probeTime = TimeAmount.seconds(2)

    private enum Standing {
        /// Within the limit of connections.
        case admitted
        /// Over the limit. The connection's first request is still served if it is a health probe, because a full
        /// listener does not make the node unhealthy.
        case excess
        /// Over the limit, and receiving a health probe.
        case probing
        /// Over the limit, and ignoring further input.
        case finished
    }

    private let gate: ConnectionGate
    /// Provides the cluster time. `Date` must use it to be consistent with `Last-Modified`.
    private let local: LocalClient
    private let memory: MemoryBudget
    private let timeout: TimeAmount
    private let lingerTimeout: TimeAmount
    private var standing = Standing.admitted
    /// The number of requests whose heads have arrived and whose responses are not complete.
    private var unanswered = 0
    private var arrival: Scheduled<Void>?
    private var departure: Scheduled<Void>?

    init(_ gate: ConnectionGate, _ limits: HTTPLimits, _ memory: MemoryBudget, _ local: LocalClient) {
        self.gate = gate
        self.local = local
        self.memory = memory
        self.timeout = .nanoseconds(limits.receiveTimeout.nanoseconds)
        self.lingerTimeout = .nanoseconds(limits.lingerTimeout.nanoseconds)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        LastRequest.add(to: context.pipeline)
        self.standing = self.gate.enter(context.channel) ? .admitted : .excess
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.gate.leave(context.channel)
        self.arrival?.cancel()
        self.departure?.cancel()
    }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        guard self.standing == .excess else { return }
        self.arrival = context.eventLoop.assumeIsolated().scheduleTask(in: Self.probeTime) {
            self.refuse(.get, context)
        }
    }

    private func refuse(_ method: HTTPRequest.Method, _ context: ChannelHandlerContext) {
        self.standing = .finished
        let refusal = Refusal(
            .serviceUnavailable, "overloaded", "too many connections are open",
            try: "try again later, or use another node")
        let response = refusal.answer.response(to: method)
        var head = response.head
        head.headerFields[.connection] = "close"
        context.write(self.wrapOutboundOut(.head(self.dated(head))), promise: nil)
        if method != .head { context.write(self.wrapOutboundOut(.body(refusal.answer.body)), promise: nil) }
        context.writeAndFlush(self.wrapOutboundOut(.end(nil)), promise: nil)
        self.closeSoon(context)
    }

    private static func isProbe(_ request: HTTPRequest) -> Bool {
        guard request.method == .get || request.method == .head, let target = request.path else { return false }
        return Route.Fixed(rawValue: String(target.prefix { $0 != "?" }))?.isProbe ?? false
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.standing != .finished else { return }
        switch self.unwrapInboundIn(data) {
        case .head(let request):
            if self.standing == .excess {
                guard Self.isProbe(request) else { return self.refuse(request.method, context) }
                self.standing = .probing
            }
            self.gate.note(request, context.channel)
            self.unanswered += 1
            self.arrival?.cancel()
            self.arrival = self.schedule(self.timeout, context)
        case .body: break
        case .end:
            if self.standing == .probing { self.standing = .finished }
            self.arrival?.cancel()
            self.arrival = nil
        }
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch self.unwrapOutboundIn(data) {
        case .head(var head):
            if self.standing != .admitted { head.headerFields[.connection] = "close" }
            return context.write(self.wrapOutboundOut(.head(self.dated(head))), promise: promise)
        case .body(let body) where body.readableBytes > MemoryBudget.shortAnswerBytes:
            // Count the body in the memory budget until it is sent, because the writer continues as soon as the channel
            // has queued it.
            let (memory, bytes) = (self.memory, body.readableBytes)
            let written = promise ?? context.eventLoop.makePromise()
            memory.count(bytes)
            written.futureResult.whenComplete { _ in memory.give(bytes) }
            return context.write(data, promise: written)
        case .body: break
        case .end:
            self.unanswered = max(0, self.unanswered - 1)
            // The last request was answered before it had fully arrived, so do not wait for the rest of it.
            if self.arrival != nil, self.unanswered == 0 { self.closeSoon(context) }
            if self.standing == .finished {
                // This connection exceeds the limit, so close it once the response to its health probe is written.
                let written = promise ?? context.eventLoop.makePromise()
                written.futureResult.whenComplete { [channel = context.channel] _ in channel.close(promise: nil) }
                return context.write(data, promise: written)
            }
        }
        context.write(data, promise: promise)
    }

    /// Adds the `Date` header (RFC 9110 §6.6.1). This also covers responses that the HTTP library generates.
    private func dated(_ head: HTTPResponse) -> HTTPResponse {
        guard head.status.kind != .informational else { return head }
        var head = head
        head.headerFields[.date] = HTTPDate.text(milliseconds: self.local.clusterTime.milliseconds)
        return head
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let security = event as? ConnectionSecurity { self.gate.note(security, context.channel) }
        context.fireUserInboundEventTriggered(event)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.departure?.cancel()
        self.departure = context.channel.isWritable ? nil : self.schedule(self.timeout, context)
        context.fireChannelWritabilityChanged()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        case is HTTPParserError, is IOError, is ChannelError: context.fireErrorCaught(error)
        // The parser accepted a head that is not a valid request. Report a parser error, so that the client gets a
        // response.
        default: context.fireErrorCaught(HTTPParserError.invalidURL)
        }
        if !(error is IOError) { self.closeSoon(context) }
    }

    private func closeSoon(_ context: ChannelHandlerContext) {
        self.arrival?.cancel()
        self.arrival = self.schedule(self.lingerTimeout, context)
    }

    private func schedule(_ time: TimeAmount, _ context: ChannelHandlerContext) -> Scheduled<Void> {
        let channel = context.channel
        return context.eventLoop.scheduleTask(in: time) { channel.close(promise: nil) }
    }
}
