package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Stands first on a connection, and hands a single short write to the socket by itself while the channel has nothing to send.
///
/// The channel's queue costs a tenth of what a node's thread does for a request. Everything else goes through it: long writes, several before a
/// flush, those with a promise, and what the socket does not take. So do errors, which the channel meets when it tries the same bytes. Where
/// nothing is encrypted it is the connection's `Outlet`. Confined to the channel's loop.
package final class DirectWrites: ChannelOutboundHandler, Outlet {
    package typealias OutboundIn = ByteBuffer

    /// The channel counts no bytes that are held here, so they have to be few.
    private static let bytesMost = 32 << 10

    /// The descriptor is the channel's while that is active: it closes the one and says the other before it calls anybody.
    private var socket: (channel: any Channel, descriptor: NIOBSDSocket.Handle)?
    private var buffered: ByteBuffer?
    /// Whether the channel may have bytes, which nothing must overtake.
    private var isBehind = false

    /// For one channel.
    package init() {}

    package func handlerAdded(context: ChannelHandlerContext) {
        self.socket = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable {
            (descriptor: NIOBSDSocket.Handle) in (context.channel, descriptor)
        }
    }

    package func handlerRemoved(context: ChannelHandlerContext) { (self.socket, self.buffered) = (nil, nil) }

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if let earlier = self.buffered.take() {
            self.isBehind = true
            context.write(NIOAny(earlier), promise: nil)
        } else if !self.isBehind, case .none = promise {
            let bytes = Self.unwrapOutboundIn(data)
            if bytes.readableBytes <= Self.bytesMost {
                self.buffered = bytes
                return
            }
        }
        self.isBehind = true
        context.write(data, promise: promise)
    }

    package var isDrained: Bool { if case .none = self.buffered { !self.isBehind } else { false } }

    package func send(_ bytes: UnsafeRawBufferPointer) -> Int {
        guard self.isDrained, let (channel, descriptor) = self.socket, channel.isActive
        else { return 0 }
        return max(0, sendWithoutSignal(bytes, to: descriptor))
    }

    package func flush(context: ChannelHandlerContext) {
        if var bytes = self.buffered.take() {
            if bytes.leave(through: self) { return }
            self.isBehind = true
            context.write(NIOAny(bytes), promise: nil)
        }
        guard self.isBehind else { return }
        context.flush()
        self.isBehind = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) != 0
    }
}

/// Calls `send` so that a closed socket does not raise `SIGPIPE`.
private func sendWithoutSignal(_ bytes: UnsafeRawBufferPointer, to descriptor: NIOBSDSocket.Handle) -> Int {
    #if canImport(Darwin)
        // NIO has turned the signal off for the socket.
        send(descriptor, bytes.baseAddress, bytes.count, 0)
    #else
        send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
    #endif
}
