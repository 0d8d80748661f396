import GyreSockets
import NIOCore
import Synchronization

/// A channel on the node's loop whose socket belongs to another loop. To its handler, it behaves like an ordinary
/// channel.
///
/// `@unchecked Sendable`, like every channel: the mutable state is accessed only on the node's loop.
final class BridgedChannel: Channel, ChannelCore, Outlet, @unchecked Sendable {
    let allocator = ByteBufferAllocator()
    let eventLoop: any EventLoop
    let parent: (any Channel)? = nil
    private(set) lazy var pipeline = ChannelPipeline(channel: self)
    private(set) var isWritable = true
    private(set) var isActive = true
    private let bridge: SocketBridge
    private let ended: EventLoopPromise<Void>
    private var handedBytes = 0
    /// The cached sum of the bridge's `sentBytes` and `roomBytes`. Writes fit while `handedBytes` stays within it.
    private var roomUntil = 0
    private var isReading = true
    /// The only handler in the pipeline, or nil once the channel is closed.
    private(set) var handler: (any AnsweringConnection)?
    private let number: Int
    private let orders: LoopMail<SocketOrder>?

    /// Opens the channel with its handler, or closes it if no handler can be created.
    init(_ number: Int, of side: NodeSide, _ bridge: SocketBridge) {
        (self.number, self.orders, self.bridge) = (number, side.orders, bridge)
        self.eventLoop = side.loop
        self.ended = side.loop.makePromise()
        guard let handler = bridge.make(), (try? self.pipeline.syncOperations.addHandler(handler)) != nil else {
            self.close(promise: nil)
            return
        }
        self.handler = handler
        handler.output.outlet = self
        self.pipeline.syncOperations.fireChannelActive()
    }

    var localAddress: SocketAddress? { self.bridge.local }
    var remoteAddress: SocketAddress? { self.bridge.remote }
    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }
    var closeFuture: EventLoopFuture<Void> { self.ended.futureResult }

    /// The last known number of written bytes that the socket has not accepted yet.
    private var pendingBytes: Int { self.handedBytes - self.bridge.sentBytes.load(ordering: .relaxed) }

    // MARK: - Socket events

    /// Handles an event from the socket. Received bytes bypass this method and go directly to the handler.
    func take(_ what: SocketNews.What) {
        guard self.isActive else { return }
        let pipeline = self.pipeline.syncOperations
        switch what {
        case .opened, .receivedShort, .received: break
        case .waiting: self.order(.goOn)
        case .event(let event): pipeline.fireUserInboundEventTriggered(event)
        case .failed(let error): pipeline.fireErrorCaught(error)
        case .writable:
            guard !self.isWritable, self.pendingBytes <= self.bridge.roomBytes else { return }
            self.isWritable = true
            pipeline.fireChannelWritabilityChanged()
        case .closed: self.end()
        }
    }

    private func order(_ what: SocketOrder.What) {
        self.orders?.send(SocketOrder(number: self.number, what: what))
    }

    private func end() {
        guard self.isActive else { return }
        self.isActive = false
        self.handler = nil
        self.pipeline.syncOperations.fireChannelInactive()
        self.pipeline.syncOperations.fireChannelUnregistered()
        // Remove the handlers later, because the call that closed the channel may still be running in the pipeline.
        self.eventLoop.assumeIsolated().execute {
            self.removeHandlers(pipeline: self.pipeline)
            self.ended.succeed()
        }
    }

    // MARK: - Outbound operations

    var isDrained: Bool { self.bridge.isExact && self.pendingBytes == 0 }

    /// Whether `bytes` more may be buffered. It reads `sentBytes` only when necessary, because another CPU writes it.
    private func hasRoom(for bytes: Int) -> Bool {
        if self.handedBytes + bytes > self.roomUntil {
            self.roomUntil = self.bridge.sentBytes.load(ordering: .relaxed) + self.bridge.roomBytes
        }
        return self.handedBytes + bytes <= self.roomUntil
    }

    func send(_ bytes: UnsafeRawBufferPointer) -> Int {
        guard self.isActive, bytes.count < LoopMail<SocketOrder>.longBytes,
            self.hasRoom(for: bytes.count), let range = self.orders?.enclose(bytes)
        else { return 0 }
        self.handedBytes += bytes.count
        self.order(.writeShort(range))
        return bytes.count
    }

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard self.isActive else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        let bytes = self.unwrapData(data, as: ByteBuffer.self)
        let isFull = !self.hasRoom(for: bytes.readableBytes)
        self.handedBytes += bytes.readableBytes
        self.order(.write(bytes, promise, wantsRoom: isFull))
        guard isFull, self.isWritable else { return }
        self.isWritable = false
        self.pipeline.syncOperations.fireChannelWritabilityChanged()
    }

    /// Does nothing, because the socket is flushed after each turn's writes.
    func flush0() {}

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard self.isActive else { return promise?.fail(ChannelError.alreadyClosed) ?? () }
        self.order(.close)
        if let promise { self.closeFuture.cascade(to: promise) }
        self.end()
    }

    fileprivate func setReading(_ isReading: Bool) {
        guard self.isActive, isReading != self.isReading else { return }
        self.isReading = isReading
        self.order(.read(isReading))
    }

    // MARK: - Other channel requirements

    func localAddress0() throws -> SocketAddress { try self.known(self.localAddress) }
    func remoteAddress0() throws -> SocketAddress { try self.known(self.remoteAddress) }

    private func known(_ address: SocketAddress?) throws -> SocketAddress {
        guard let address else { throw ChannelError.operationUnsupported }
        return address
    }

    // These operations are unsupported, because the channel is connected from the start and is read automatically.
    func register0(promise: EventLoopPromise<Void>?) { promise?.fail(ChannelError.operationUnsupported) }
    func registerAlreadyConfigured0(promise: EventLoopPromise<Void>?) { self.register0(promise: promise) }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { self.register0(promise: promise) }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { self.register0(promise: promise) }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { self.register0(promise: promise) }
    func read0() {}
    // Data and errors that no handler consumes are discarded.
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}

    var syncOptions: (any NIOSynchronousChannelOptions)? { Options(channel: self) }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        self.eventLoop.submit { try Options(channel: self).setOption(option, value: value) }
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        self.eventLoop.submit { try Options(channel: self).getOption(option) }
    }

    /// The channel options that the handlers use.
    private struct Options: NIOSynchronousChannelOptions {
        let channel: BridgedChannel

        func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) throws {
            guard option is ChannelOptions.Types.AutoReadOption, let isReading = value as? Bool else {
                throw ChannelError.operationUnsupported
            }
            self.channel.setReading(isReading)
        }

        func getOption<Option: ChannelOption>(_ option: Option) throws -> Option.Value {
            let value: Any =
                switch option {
                case is ChannelOptions.Types.AutoReadOption: self.channel.isReading
                case is ChannelOptions.Types.BufferedWritableBytesOption: self.channel.pendingBytes
                default: throw ChannelError.operationUnsupported
                }
            guard let value = value as? Option.Value else { throw ChannelError.operationUnsupported }
            return value
        }
    }
}
