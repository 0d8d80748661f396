import GyreMembership
import GyreSockets
import GyreTLS
import NIOCore
import NIOPosix

extension NodeShell {
    /// Opens a connection to another node for `link`, encrypted unless `contexts` is nil.
    func connect(
        _ link: any ChannelHandler, to address: PeerAddress, encryptedBy contexts: TLSContexts?, timeout: TimeAmount,
        onFailure: @escaping (any Error) -> Void
    ) {
        let bound = NIOLoopBound(link, eventLoop: self.loop)
        let limits = self.limits
        let outputMost = self.peerOutputMost
        let bootstrap = ClientBootstrap(group: self.loop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.tcpUserTimeout, value: limits.peerSilenceMilliseconds)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(KeepAlive.idle, value: KeepAlive.idleSeconds)
            .channelOption(
                .writeBufferWaterMark,
                value: .init(low: outputMost / 2, high: outputMost)
            )
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handlers = try contexts?.peerHandlers() ?? []
                    try channel.pipeline.syncOperations.addHandlers([DirectWrites()] + handlers + [bound.value])
                }
            }
        // A literal address needs no resolver, which would cost a thread each time.
        let connecting: EventLoopFuture<any Channel>
        if let literal = try? SocketAddress(ipAddress: address.host, port: Int(address.port)) {
            connecting = bootstrap.connect(to: literal)
        } else {
            connecting = bootstrap.connect(host: address.host, port: Int(address.port))
        }
        connecting.assumeIsolated().whenFailure(onFailure)
    }
}

extension ChannelOption where Self == ChannelOptions.Types.SocketOption {
    /// How long sent data may stay unacknowledged before the system ends the connection, in milliseconds (RFC 5482).
    fileprivate static var tcpUserTimeout: Self { Self(level: .tcp, name: .init(rawValue: 18)) }
}
