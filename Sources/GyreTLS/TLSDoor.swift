package import NIOCore
import NIOSSL

/// Detects from the first byte whether an inbound connection uses TLS, sets up the pipeline accordingly, and removes
/// itself.
///
/// A TLS connection begins with the byte 0x16, unlike Gyre's protocol, the Redis protocol and HTTP.
package final class TLSDoor: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// The first byte of a TLS handshake record (RFC 8446, 5.1).
    private static let handshakeByte: UInt8 = 0x16

    private let contexts: TLSContexts
    private let refusal: ByteBuffer?
    private let queues: HandshakeQueues
    private var isRefused = false
    /// The bytes that the client has sent while its handshake is queued.
    private var hello: ByteBuffer?
    private var hasPausedReading = false

    /// - Parameters:
    ///   - contexts: The TLS contexts that are current when the connection is accepted.
    ///   - queues: The queues that pace handshakes.
    ///   - refusal: The error to send before closing a plaintext connection, or nil to accept plaintext.
    package init(_ contexts: TLSContexts, _ queues: HandshakeQueues, refusal: ByteBuffer?) {
        self.contexts = contexts
        self.queues = queues
        self.refusal = refusal
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        if self.hello?.writeBuffer(&bytes) != nil { return }
        guard !self.isRefused, let first = bytes.readableBytesView.first else { return }
        guard first == Self.handshakeByte else { return self.letIn(context, data) }
        self.hello = bytes
        self.queues.queue(of: context.eventLoop).begin { self.shakeHands(context) }
        guard self.hello != nil, let options = context.channel.syncOptions else { return }
        guard (try? options.getOption(.autoRead)) == true else { return }
        self.hasPausedReading = true
        try? options.setOption(.autoRead, value: false)
    }

    package func handlerRemoved(context: ChannelHandlerContext) { self.hello = nil }

    private func shakeHands(_ context: ChannelHandlerContext) {
        guard let hello = self.hello else { return }
        self.hello = nil
        let handlers: [any ChannelHandler] = [
            NIOSSLServerHandler(context: self.contexts.server), TLSWitness(trust: self.contexts.trust),
        ]
        do {
            try context.pipeline.syncOperations.addHandlers(handlers, position: .after(self))
        } catch { return context.close(promise: nil) }
        context.fireChannelRead(self.wrapInboundOut(hello))
        context.fireChannelReadComplete()
        let channel = context.channel
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
        if self.hasPausedReading { try? channel.syncOptions?.setOption(.autoRead, value: true) }
    }

    private func letIn(_ context: ChannelHandlerContext, _ data: NIOAny) {
        if let refusal = self.refusal {
            self.isRefused = true
            let channel = context.channel
            context.writeAndFlush(self.wrapOutboundOut(refusal)).assumeIsolated().whenComplete { _ in
                channel.close(promise: nil)
            }
            return
        }
        context.fireUserInboundEventTriggered(ConnectionSecurity(isEncrypted: false))
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }
}
