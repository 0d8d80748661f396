import Glibc
package import NIOCore

/// Detects connections whose remote machine has disappeared, using the keepalive probes of tcp(7).
package enum KeepAlive {
    /// The idle time before the first probe, as in Redis. With the system default of two hours, a dead client would
    /// keep its connection slot, its subscriptions and its position in a queue for that long.
    package static let idleSeconds: SocketOptionValue = 300

    /// The socket option for `idleSeconds`. It takes effect only together with SO_KEEPALIVE.
    package static var idle: ChannelOptions.Types.SocketOption {
        .tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPIDLE))
    }

    /// Enables keepalive on a connection whose listener cannot be configured. Call this on the connection's loop.
    package static func begin(on channel: any Channel) throws {
        try channel.syncOptions?.setOption(self.idle, value: self.idleSeconds)
        try channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
    }
}
