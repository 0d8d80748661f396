import GyreBase
import GyreInquiries
import GyreMessages
import GyreServer
import GyreTLS
import HTTPTypes
import HummingbirdCore
import NIOCore
import NIOHTTP1
import NIOHTTPTypes
import Synchronization

/// Knows the connections of the listener. Sendable: a lock around them.
final class ConnectionGate: Sendable {
    private struct Open {
        let channel: any Channel
        /// Whether it is encrypted, and whose certificate was shown.
        var security = ConnectionSecurity(isEncrypted: false)
        /// The user that the certificate names, once it was read.
        var certified: Requester?
        /// Whoever logged in last over it.
        var user: ByteBuffer?
        let openedAt = NIODeadline.now()
        /// Its last request.
        var last: (method: HTTPRequest.Method, at: NIODeadline)?
        /// The `User-Agent` of its first one.
        var agent: [UInt8] = []
    }

    private let open = Mutex<[ObjectIdentifier: Open]>([:])
    private let most: Int

    init(most: Int) { self.most = most }

    /// Open connections, those included that are being refused.
    var count: Int { self.open.withLock { $0.count } }

    /// Takes in one more; false when there are too many, and then it is to be refused and yet to be left.
    func enter(_ channel: any Channel) -> Bool {
        self.open.withLock { open in
            open[ObjectIdentifier(channel)] = Open(channel: channel)
            return open.count <= self.most
        }
    }

    /// Forgets one.
    func leave(_ channel: any Channel) { self.open.withLock { $0[ObjectIdentifier(channel)] = nil } }

    /// A client has begun its connection.
    func note(_ security: ConnectionSecurity, _ channel: any Channel) {
        self.open.withLock { $0[ObjectIdentifier(channel)]?.security = security }
    }

    /// A request begins to arrive.
    func note(_ request: HTTPRequest, _ channel: any Channel) {
        self.open.withLock { open in
            guard let index = open.index(forKey: ObjectIdentifier(channel)) else { return }
            if open.values[index].last == nil, let agent = request.headerFields[.userAgent] {
                open.values[index].agent = Array(agent.utf8.prefix(ClientConnection.nameBytesMax))
            }
            open.values[index].last = (request.method, .now())
        }
    }

    /// All connections, as operators are shown them.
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

    /// How it began. What its certificate is worth may have changed since.
    func security(of channel: any Channel) -> ConnectionSecurity {
        self.open.withLock { $0[ObjectIdentifier(channel)]?.security ?? ConnectionSecurity(isEncrypted: false) }
    }

    /// Who the client of a connection is by its certificate. That of a node is read each time, since the node may have been removed.
    func certified(_ channel: any Channel, _ tls: ServerTLS?) -> Requester {
        let id = ObjectIdentifier(channel)
        if let known = self.open.withLock({ $0[id]?.certified }) { return known }
        let requester = tls?.requester(self.security(of: channel)) ?? .unknown
        if case .user = requester { self.open.withLock { $0[id]?.certified = requester } }
        return requester
    }

    /// Whether the last login over a connection was another user's. HTTP has one with every request.
    func isFirstLogin(of user: ByteBuffer, _ channel: any Channel) -> Bool {
        self.open.withLock { open in
            guard open[ObjectIdentifier(channel)]?.user != user else { return false }
            open[ObjectIdentifier(channel)]?.user = user
            return true
        }
    }

    /// Closes every connection, whatever is on its way.
    func closeAll() {
        // Closing one makes it leave, on this very thread.
        for open in self.open.withLock({ Array($0.values) }) { open.channel.close(promise: nil) }
    }
}

/// Keeps the limits that are about a connection: how many there are, how long a request may take to arrive, and how long a client
/// may leave its answer unread. Confined to the channel's loop.
final class ConnectionGuard: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    /// How long a connection above the limit may take to send the head of a health probe.
    private static let probeTime = TimeAmount.seconds(2)

    private enum Standing {
        /// Within the limit of connections.
        case admitted
        /// Above it. A full listener is still healthy, so the first request is served if it is a probe.
        case excess
        /// Above it, and its probe is arriving.
        case probing
        /// Above it, and nothing more is read.
        case finished
    }

    private let gate: ConnectionGate
    /// Tells the cluster's time, which `Date` must agree with because `Last-Modified` does.
    private let local: LocalClient
    private let memory: MemoryBudget
    private let timeout: TimeAmount
    private let lingerTimeout: TimeAmount
    private var standing = Standing.admitted
    /// Requests whose heads came and whose answers have not ended.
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
            // Whoever writes goes on as soon as the channel has it, long before the client does.
            let (memory, bytes) = (self.memory, body.readableBytes)
            let written = promise ?? context.eventLoop.makePromise()
            memory.count(bytes)
            written.futureResult.whenComplete { _ in memory.give(bytes) }
            return context.write(data, promise: written)
        case .body: break
        case .end:
            self.unanswered = max(0, self.unanswered - 1)
            // The last one was answered before it arrived in full: what is left of it need not be waited for.
            if self.arrival != nil, self.unanswered == 0 { self.closeSoon(context) }
            if self.standing == .finished {
                // The response to a probe ends its connection.
                let written = promise ?? context.eventLoop.makePromise()
                written.futureResult.whenComplete { [channel = context.channel] _ in channel.close(promise: nil) }
                return context.write(data, promise: written)
            }
        }
        context.write(data, promise: promise)
    }

    /// Every answer says when it was given (RFC 9110 §6.6.1), also those that the library makes.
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
        // A head that the parser let through and that is no request of this protocol: the client is to be told as well.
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
