import GyreSockets
import GyreTLS
import NIOCore
import Synchronization

/// The last handler of a socket whose connection is served on the node's loop. Confined to the socket's loop.
final class SocketEnd: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Reading pauses after this many bytes, until the node's loop acknowledges them.
    private static let windowBytes = 256 << 10
    /// The interval at which the progress of a long reply is checked.
    private static let lookInterval = TimeAmount.seconds(1)

    private let bridge: SocketBridge
    private let side: SocketSide
    private let outlet: (any Outlet)?
    /// The number by which both loops identify the connection, or nil once it is closed.
    private var number: Int?
    private var context: ChannelHandlerContext?
    /// The bytes received since the last acknowledgment from the node's loop.
    private var unansweredBytes = 0
    private var waitsForAnswer = false
    private var isToRead = true
    private var writtenBytes = 0
    private var wantsRoom = false
    private var isDirty = false
    /// The channel's writability, cached because every flush checks it.
    private var isWritable = true
    /// Whether the next flush must determine exactly how many bytes have been sent.
    private var mustLook = false
    private var unseenBytes = 0
    private var isLooking = false

    init(_ side: SocketSide, _ bridge: SocketBridge, _ outlet: (any Outlet)?) {
        (self.side, self.bridge, self.outlet) = (side, bridge, outlet)
    }

    private func tell(_ what: consuming SocketNews.What) {
        if let number = self.number { self.side.news?.send(SocketNews(number: number, what: what)) }
    }

    // MARK: - Socket events

    func channelActive(context: ChannelHandlerContext) {
        self.context = context
        self.isWritable = context.channel.isWritable
        self.number = self.side.add(self)
        self.tell(.opened(self.bridge))
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        self.tell(.closed)
        if let number = self.number.take() { self.side.remove(number) }
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let number = self.number, let news = self.side.news else { return }
        self.side.pace.noteRead(of: number)
        let bytes = self.unwrapInboundIn(data)
        if bytes.readableBytes < LoopMail<SocketNews>.longBytes {
            self.tell(.receivedShort(bytes.withUnsafeReadableBytes { news.enclose($0) }))
        } else {
            self.side.memory.count(bytes.readableBytes)
            self.tell(.received(bytes))
        }
        self.unansweredBytes += bytes.readableBytes
        guard !self.waitsForAnswer, self.unansweredBytes >= Self.windowBytes || self.side.memory.left == 0 else {
            return
        }
        self.tell(.waiting)
        self.waitsForAnswer = true
        self.setReading()
    }

    /// The event is not forwarded, because no handler follows.
    func channelReadComplete(context: ChannelHandlerContext) {}

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.isWritable = context.channel.isWritable
        self.noteProgress()
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case let event as ConnectionSecurity: self.tell(.event(event))
        case let event as ChannelEvent: self.tell(.event(event))
        default: break
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.tell(.failed(error)) }

    // MARK: - Orders

    /// Executes an order. Returns true for the first order that requires a flush.
    func carryOut(_ order: SocketOrder.What, _ enclosed: UnsafeRawBufferPointer) -> Bool {
        switch order {
        case .writeShort(let range):
            let sent = self.outlet?.send(UnsafeRawBufferPointer(rebasing: enclosed[range])) ?? 0
            self.writtenBytes += sent
            guard sent == range.count else {
                let rest = ByteBuffer(bytes: UnsafeRawBufferPointer(rebasing: enclosed[range.dropFirst(sent)]))
                return self.carryOut(.write(rest, nil, wantsRoom: false), enclosed)
            }
            self.bridge.sentBytes.store(self.writtenBytes, ordering: .relaxed)
        case .write(let bytes, let promise, let wantsRoom):
            self.writtenBytes += bytes.readableBytes
            self.unseenBytes += bytes.readableBytes
            if wantsRoom { self.wantsRoom = true }
            self.write(bytes, promise)
            defer { self.isDirty = true }
            return !self.isDirty
        case .goOn:
            self.unansweredBytes = 0
            self.waitsForAnswer = false
            self.setReading()
        case .read(let isToRead):
            self.isToRead = isToRead
            self.setReading()
        case .close:
            self.flush()
            self.context?.close(promise: nil)
        case .forget: break
        }
        return false
    }

    private func write(_ bytes: ByteBuffer, _ promise: EventLoopPromise<Void>?) {
        guard let promise else { return self.context?.write(self.wrapOutboundOut(bytes), promise: nil) ?? () }
        self.mustLook = true
        // Update `sentBytes` first, because the promise's callback reads it.
        self.context?.write(self.wrapOutboundOut(bytes)).assumeIsolated().whenComplete { result in
            self.noteProgress()
            promise.completeWith(result)
        }
    }

    private func setReading() {
        try? self.context?.channel.syncOptions?.setOption(.autoRead, value: self.isToRead && !self.waitsForAnswer)
    }

    func flush() {
        guard self.isDirty else { return }
        self.isDirty = false
        self.context?.flush()
        if self.outlet?.isDrained == false { self.mustLook = true }
        // Short replies are assumed to be sent at once. For a slow client, one of these conditions soon forces a check.
        if self.mustLook || !self.isWritable || self.wantsRoom || self.unseenBytes >= ConnectionOutput.lookBytes {
            self.noteProgress()
        } else {
            self.bridge.sentBytes.store(self.writtenBytes, ordering: .relaxed)
        }
    }

    /// Publishes the number of sent bytes, and notifies the node's loop if it is waiting for room.
    private func noteProgress() {
        guard let context = self.context else { return }
        let pending = context.pendingBytes
        self.unseenBytes = 0
        self.mustLook = pending > 0
        self.bridge.sentBytes.store(self.writtenBytes - pending, ordering: .relaxed)
        if self.wantsRoom, self.isWritable {
            self.wantsRoom = false
            self.tell(.writable)
        }
        guard pending > 0, !self.isLooking else { return }
        self.isLooking = true
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.lookInterval) {
            self.isLooking = false
            self.noteProgress()
        }
    }
}
