package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// The first handler of a connection. It sends a single short write directly to the socket if the channel has nothing
/// queued.
///
/// The channel's queue accounts for a tenth of the node thread's work per request. The queue still handles long writes,
/// multiple writes before a flush, writes with a promise, and bytes that the socket does not accept. It also reports
/// errors, which the channel encounters when it retries the same bytes.
///
/// On a plaintext connection, this handler is the `Outlet`. Confined to the channel's loop.
package final class DirectWrites: ChannelOutboundHandler, Outlet {
    package typealias OutboundIn = ByteBuffer

    /// The maximum size of a direct write. It must be low, because the channel's backpressure does not count the bytes
    /// that are buffered here.
    private static let bytesMost = 32 << 10

    /// The channel and its descriptor, which is valid while the channel is active. A closed descriptor is never used,
    /// because the channel that closes it becomes inactive before it calls any handler.
    private var socket: (channel: any Channel, descriptor: NIOBSDSocket.Handle)?
    private var buffered: ByteBuffer?
    /// Whether the channel may have queued bytes, which a direct write must not overtake.
    private var isBehind = false

    /// Creates a handler, which must not be shared between channels.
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
        // NIO has already disabled the signal for this socket.
        send(descriptor, bytes.baseAddress, bytes.count, 0)
    #else
        send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
    #endif
}
