import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreSystem
import GyreTLS
import GyreWire
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// The listeners of a node that cannot use its store yet. They refuse every connection with the reason, which
/// `gyre status` shows, except that of `gyre repair --accept-loss`.
final class WaitingNode: Sendable {
    private struct State {
        var reason: String
        var isLossAccepted = false
        var connections = 0
    }

    fileprivate static let connectionsMax = 256

    fileprivate let me: MemberRecord
    fileprivate let cluster: String
    /// Why the store is unusable; nil if there is no loss to accept.
    fileprivate let cause: String?
    /// Whether the loss may be accepted over the network. The users are in the store, so nobody can log in.
    fileprivate let isOpen: Bool
    private let state: Mutex<State>
    private let listeners = Mutex<[any Channel]>([])

    /// `reason` completes the sentence "NAME is waiting because its store".
    init(_ options: ServerOptions, node: NodeID?, reason: String, cause: String?, isOpen: Bool) {
        self.me = MemberRecord(
            node: node ?? NodeID(rawValue: 1), name: options.name, address: options.advertise ?? options.listen,
            state: .normal, softwareVersion: gyreVersion)
        self.cluster = options.cluster
        self.cause = cause
        self.isOpen = isOpen
        self.state = Mutex(State(reason: reason))
    }

    var isLossAccepted: Bool { self.state.withLock { $0.isLossAccepted } }

    /// The text with which connections are refused.
    var refusal: String { "\(self.me.name) is waiting because its store \(self.state.withLock { $0.reason })" }

    /// Returns whether the reason has changed.
    func explain(_ reason: String) -> Bool { self.state.withLock { exchange(&$0.reason, with: reason) != reason } }

    func listen(
        _ options: ServerOptions, in directory: PinnedDirectory, _ tls: ServerTLS?, on loop: any EventLoop,
        _ log: Logger
    )
        async throws(ServerError)
    {
        let door = tls?.door(PlainRefusal.native)
        do {
            let listener = try await self.bootstrap(loop, door, isOwner: false)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .bind(host: options.listen.host, port: Int(options.listen.port)).get()
            self.listeners.withLock { $0.append(listener) }
        } catch { throw .cannotListen(Listeners.explanation(error, options.listen, "--listen")) }
        let bootstrap = self.bootstrap(loop, nil, isOwner: true)
        guard let socket = await Listeners.bindAdminSocket(bootstrap, in: directory, log) else { return }
        self.listeners.withLock { $0.append(socket) }
    }

    func close() async {
        for listener in self.listeners.withLock({ exchange(&$0, with: []) }) { try? await listener.close().get() }
    }

    private func bootstrap(_ loop: any EventLoop, _ makeDoor: (@Sendable () -> TLSDoor)?, isOwner: Bool)
        -> ServerBootstrap
    {
        ServerBootstrap(group: loop).childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                if let makeDoor { try channel.pipeline.syncOperations.addHandler(makeDoor()) }
                try channel.pipeline.syncOperations.addHandler(WaitingConnection(self, isOwner: isOwner))
            }
        }
    }

    fileprivate func countConnection(_ step: Int) -> Int {
        self.state.withLock { state in
            state.connections += step
            return state.connections
        }
    }

    fileprivate func acceptLoss() { self.state.withLock { $0.isLossAccepted = true } }
}

/// One connection to a `WaitingNode`.
private final class WaitingConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let lifetime = TimeAmount.seconds(5)
    private static let bytesMax = 64 << 10

    private let node: WaitingNode
    private let isOwner: Bool
    private var decoder = FrameDecoder()
    private var bytes = 0
    private var isPreviousRelease = false

    init(_ node: WaitingNode, isOwner: Bool) {
        self.node = node
        self.isOwner = isOwner
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        let lifetime = self.node.countConnection(1) > WaitingNode.connectionsMax ? .zero : Self.lifetime
        let timer = context.eventLoop.scheduleTask(in: lifetime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { [node = self.node] _ in
            timer.cancel()
            _ = node.countConnection(-1)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let buffer = self.unwrapInboundIn(data)
        self.bytes += buffer.readableBytes
        guard self.bytes <= Self.bytesMax else { return context.close(promise: nil) }
        self.decoder.append(buffer)
        do {
            while let frame = try self.decoder.next() {
                switch frame {
                case .hello(let hello):
                    guard self.admits(hello, context) else { return context.close(promise: nil) }
                case .request(let tag, _, .admin(let request)):
                    self.send(.response(tag: tag, self.response(to: request)), context)
                case .request, .helloReply, .response, .peer, .batch: return context.close(promise: nil)
                }
            }
        } catch { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func admits(_ hello: Hello, _ context: ChannelHandlerContext) -> Bool {
        self.isPreviousRelease = hello.isOfPreviousRelease
        guard hello.role == .client(name: AcceptLossQuestion.clientName), self.node.cause != nil,
            self.isOwner || self.node.isOpen, hello.cluster.isEmpty || hello.cluster == self.node.cluster
        else {
            self.send(.helloReply(.refused(reason: self.node.refusal, cause: .unusableStore)), context)
            return false
        }
        let version = min(hello.protocolVersion, WireLimits.protocolVersion)
        self.decoder.completeHandshake()
        self.send(
            .helloReply(.welcome(protocolVersion: version, cluster: self.node.cluster, node: self.node.me.node)),
            context)
        return true
    }

    private var status: NodeStatus {
        var status = NodeStatus(
            me: self.node.me.node, cluster: self.node.cluster,
            members: [MemberView(record: self.node.me, ownedSlots: 0)], partitionCount: 1_024, replicas: 1,
            ringEpoch: 0, ringHash: 0, keys: 0, diskBytes: 0)
        status.damage.isUnusable = true
        return status
    }

    private func response(to request: AdminRequest) -> ClientResponse {
        switch request {
        case .relay(self.node.me.node, let request): return self.response(to: request)
        // The previous release asks in this form.
        case .status: return .status(self.status)
        case .inquire(let inquiry) where inquiry.topic == StatusQuestion.topic:
            return StatusQuestion.response(.success(self.status))
        case .inquire(let inquiry) where inquiry.topic == AcceptLossQuestion.topic:
            var report = DamageReport()
            report.unusable = self.node.cause
            self.node.acceptLoss()
            return AcceptLossQuestion.response(.success(report))
        default: return .failed(.badRequest(self.node.refusal))
        }
    }

    private func send(_ frame: Frame, _ context: ChannelHandlerContext) {
        var buffer = ByteBuffer()
        do { try FrameEncoder.encode(frame, forPreviousRelease: self.isPreviousRelease, into: &buffer) } catch {
            return context.close(promise: nil)
        }
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
    }
}
