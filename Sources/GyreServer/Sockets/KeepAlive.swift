import Glibc
package import NIOCore

/// How a connection whose other machine has vanished is found out: by the keepalive probes of tcp(7).
package enum KeepAlive {
    /// Seconds without traffic before the first probe, as in Redis. The system's own are two hours, for which a dead client would keep
    /// its place, its subscriptions and its turn in a queue.
    package static let idleSeconds: SocketOptionValue = 300

    /// The option that takes `idleSeconds`; it counts only together with SO_KEEPALIVE.
    package static var idle: ChannelOptions.Types.SocketOption {
        .tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPIDLE))
    }

    /// Turns the probes on, for a connection whose listener cannot be given options. On the connection's loop.
    package static func begin(on channel: any Channel) throws {
        try channel.syncOptions?.setOption(self.idle, value: self.idleSeconds)
        try channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
    }
}
