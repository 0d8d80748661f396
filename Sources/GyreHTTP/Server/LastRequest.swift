import NIOCore
import NIOHTTP1

/// Adds `Connection: close` to a request that the client has marked in any way as its last, and replies to HTTP/1.0
/// clients in HTTP/1.0. For those clients, a response without a length is not chunked, and ends when the connection
/// closes.
///
/// This handler sits between the parser and the handler that drops the HTTP version from requests. An HTTP/1.0 request
/// is always the last of its connection, because keep-alive is an optional extension of that protocol. Confined to the
/// channel's event loop.
final class LastRequest: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The number of requests whose responses are not complete.
    private var unanswered = 0
    /// The number of responses that precede the response to an HTTP/1.0 request. Nil if there is no such request.
    private var answersBeforeOld: Int?

    /// Adds a handler to the pipeline, directly after the HTTP parser.
    static func add(to pipeline: ChannelPipeline) {
        let pipeline = pipeline.syncOperations
        guard let parser = try? pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self) else { return }
        try? pipeline.addHandler(LastRequest(), position: .after(parser))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(var head) = self.unwrapInboundIn(data) else { return context.fireChannelRead(data) }
        let isOld = (head.version.major, head.version.minor) < (1, 1)
        if isOld {
            self.answersBeforeOld = self.answersBeforeOld ?? self.unanswered
            // HTTP/1.0 clients do not understand `100 Continue`.
            head.headers.remove(name: "expect")
            // `Host` is optional in HTTP/1.0. An empty value means that no host was given.
            if head.headers["host"].isEmpty { head.headers.add(name: "host", value: "") }
        }
        self.unanswered += 1
        if isOld || head.headers[canonicalForm: "connection"].contains(where: { $0.lowercased() == "close" }) {
            head.headers.replaceOrAdd(name: "connection", value: "close")
        }
        context.fireChannelRead(self.wrapInboundOut(.head(head)))
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch self.unwrapOutboundIn(data) {
        case .head(var head) where self.answersBeforeOld == 0:
            head.version = .http1_0
            head.headers.replaceOrAdd(name: "connection", value: "close")
            context.write(self.wrapOutboundOut(.head(head)), promise: promise)
        case .end:
            // The count may already be zero, because an error response can be sent before any request has arrived.
            self.unanswered = max(0, self.unanswered - 1)
            self.answersBeforeOld = self.answersBeforeOld.map { $0 - 1 }
            context.write(data, promise: promise)
        case .head, .body: context.write(data, promise: promise)
        }
    }
}
