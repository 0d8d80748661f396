import NIOCore
import NIOHTTP1
import NIOSSL

/// Sends one request at a time on a connection and collects its reply. It is confined to the channel's event loop.
///
/// It reads while it writes, because a store can refuse an upload before it has received the body.
final class ExchangeHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    struct Outcome: Sendable {
        let reply: Reply
        /// The connection, if it can carry another request. Otherwise it has been closed.
        let reusable: (any Channel)?
    }

    private final class Exchange {
        let transfer: Transfer
        let promise: EventLoopPromise<Outcome>
        var unsent: ByteBuffer
        var reply: Reply?
        var lastProgress = NIODeadline.now()
        var timer: Scheduled<Void>?

        init(transfer: Transfer, promise: EventLoopPromise<Outcome>) {
            self.transfer = transfer
            self.promise = promise
            self.unsent = transfer.body
        }
    }

    /// The body is written in chunks, so that a slow upload shows progress and TLS encrypts no second copy of it.
    private static let chunkBytes = 64 << 10

    private let stallTimeout: TimeAmount
    /// Nil once the connection is closing.
    private var context: ChannelHandlerContext?
    private var current: Exchange?

    init(stallTimeout: TimeAmount) { self.stallTimeout = stallTimeout }

    static var closedBeforeReply: RequestFailure {
        var failure = RequestFailure.network("the connection was closed before a reply arrived")
        failure.isUnanswered = true
        return failure
    }

    func start(_ transfer: Transfer, head: HTTPRequestHead, promise: EventLoopPromise<Outcome>) {
        precondition(self.current == nil, "a connection carries one request at a time")
        guard let context = self.context else {
            promise.fail(Self.closedBeforeReply)
            return
        }
        let exchange = Exchange(transfer: transfer, promise: promise)
        self.current = exchange
        self.watch(exchange)
        context.write(self.wrapOutboundOut(.head(head)), promise: nil)
        self.sendChunk(of: exchange)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.connectionEnded() }

    func channelInactive(context: ChannelHandlerContext) { self.connectionEnded() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let exchange = self.current else {
            self.close()
            return
        }
        exchange.lastProgress = .now()
        do throws(RequestFailure) {
            switch self.unwrapInboundIn(data) {
            case .head(let head):
                exchange.reply = try Reply(head, to: exchange.transfer)
            case .body(let chunk):
                try exchange.reply?.append(chunk)
                if exchange.reply?.hasSurplus == true { self.finish(exchange) }
            case .end:
                self.finish(exchange)
            }
        } catch {
            self.fail(error)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Many servers close without a TLS alert. The HTTP parser still reports a body that is cut short.
        if case NIOSSLError.uncleanShutdown = error { return }
        guard self.current?.reply == nil, (error as? HTTPParserError) != .invalidEOFState else {
            self.fail(Self.cutShort)
            return
        }
        var failure = RequestFailure.describing(error)
        failure.isUnanswered = failure.isTransient
        self.fail(failure)
    }

    private static var cutShort: RequestFailure { .network("the connection failed in the middle of the reply") }

    private func sendChunk(of exchange: Exchange) {
        guard self.current === exchange, let context = self.context else { return }
        let length = min(Self.chunkBytes, exchange.unsent.readableBytes)
        let written = context.eventLoop.makePromise(of: Void.self)
        // Only success is handled. A failed write closes the channel, and that ends the request after any early reply.
        written.futureResult.assumeIsolated().whenSuccess {
            exchange.lastProgress = .now()
            guard exchange.unsent.readableBytes > 0 else { return }
            // Scheduling the next chunk lets the event loop read, and avoids recursion when writes complete at once.
            self.context?.eventLoop.assumeIsolated().execute { self.sendChunk(of: exchange) }
        }
        let chunk = exchange.unsent.readSlice(length: length) ?? ByteBuffer()
        guard exchange.unsent.readableBytes == 0 else {
            context.writeAndFlush(self.wrapOutboundOut(.body(.byteBuffer(chunk))), promise: written)
            return
        }
        context.write(self.wrapOutboundOut(.body(.byteBuffer(chunk))), promise: written)
        context.writeAndFlush(self.wrapOutboundOut(.end(nil)), promise: nil)
    }

    private func watch(_ exchange: Exchange) {
        guard self.current === exchange, let context = self.context else { return }
        let deadline = exchange.lastProgress + self.stallTimeout
        guard NIODeadline.now() < deadline else {
            let seconds = self.stallTimeout.nanoseconds / 1_000_000_000
            self.fail(.network("the store made no progress for \(seconds) s"))
            return
        }
        exchange.timer = context.eventLoop.assumeIsolated().scheduleTask(deadline: deadline) { self.watch(exchange) }
    }

    private func finish(_ exchange: Exchange) {
        guard let reply = exchange.reply else { preconditionFailure("the decoder delivers the head first") }
        if reply.isSuccess, exchange.unsent.readableBytes > 0 {
            self.fail(.notS3("the server confirmed the upload before it had received the data"))
            return
        }
        // After a refused upload, the server may not have consumed the body, so the connection is not reused.
        let isRefusedUpload = !reply.isSuccess && exchange.transfer.body.readableBytes > 0
        self.current = nil
        exchange.timer?.cancel()
        if isRefusedUpload || reply.hasSurplus || !reply.head.isKeepAlive { self.close() }
        exchange.promise.succeed(Outcome(reply: reply, reusable: self.context?.channel))
    }

    private func connectionEnded() {
        self.context = nil
        self.fail(self.current?.reply == nil ? Self.closedBeforeReply : Self.cutShort)
    }

    private func fail(_ failure: RequestFailure) {
        let exchange = self.current
        self.current = nil
        exchange?.timer?.cancel()
        self.close()
        exchange?.promise.fail(failure)
    }

    private func close() {
        let context = self.context
        self.context = nil
        context?.close(promise: nil)
    }
}
