import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreTLS
import GyreWire
import NIOCore

/// A second connection to the peer of a `PeerLink`, for long messages. To the peer, it looks like an ordinary link.
/// Confined to the shell's loop.
final class BulkConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Phase {
        case opening
        case open
        /// Everything is written, and the peer has not closed its side yet.
        case finishing
        case closed
    }

    private let link: PeerLink
    private let node: NodeID
    private let shell: NodeShell
    private let sender: BulkSender
    private var phase = Phase.opening
    private var decoder = FrameDecoder()
    private var security = ConnectionSecurity(isEncrypted: false)
    private var handshakeTimer: Scheduled<Void>?
    /// The channel, or nil while there is no connection.
    private(set) var channel: (any Channel)?

    init(link: PeerLink, to node: NodeID, shell: NodeShell, sender: BulkSender) {
        self.link = link
        self.node = node
        self.shell = shell
        self.sender = sender
    }

    /// Connects to the IP address that the link is connected to, with encryption if the link has it.
    func dial() {
        guard let host = self.link.remoteAddress?.ipAddress else { return self.fail("the link is closed") }
        let timeout = TimeAmount.nanoseconds(self.shell.limits.handshakeTimeout.nanoseconds)
        self.handshakeTimer = self.shell.loop.assumeIsolated().scheduleTask(in: timeout) { self.fail("no response") }
        let address = PeerAddress(host: host, port: self.link.address.port)
        let contexts = self.link.security.isEncrypted ? self.shell.tls?.contexts : nil
        self.shell.connect(self, to: address, encryptedBy: contexts, timeout: self.shell.limits.connectTimeout) {
            self.fail(self.shell.fault(of: $0, at: address).reason)
        }
    }

    /// Closes the sending side. The peer closes the connection when it has read all frames.
    func finish() {
        self.phase = .finishing
        self.channel?.close(mode: .output, promise: nil)
    }

    /// Closes the connection without notifying the `BulkSender`.
    func abandon() {
        self.phase = .closed
        self.handshakeTimer.take()?.cancel()
        self.channel.take()?.close(promise: nil)
    }

    private func fail(_ reason: String) {
        let phase = self.phase
        self.abandon()
        self.shell.readClock()
        switch phase {
        case .opening: self.sender.onDialFailed(reason)
        case .open, .finishing: self.sender.onBroken()
        case .closed: break
        }
    }

    // MARK: - The channel

    func channelActive(context: ChannelHandlerContext) {
        guard case .opening = self.phase else { return context.close(promise: nil) }
        self.channel = context.channel
        var hello = ByteBuffer()
        do throws(WireError) { try FrameEncoder.encode(self.shell.hello, into: &hello) } catch {
            return self.fail("\(error)")
        }
        context.writeAndFlush(self.wrapOutboundOut(hello), promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard case .finishing = self.phase else { return self.fail("the peer closed the connection") }
        self.abandon()
        self.shell.readClock()
        self.sender.onFinished()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Unlike a timeout or a reset, an unclean TLS shutdown still shows that the peer has finished reading.
        if case .finishing = self.phase, !(error is IOError) { return context.close(promise: nil) }
        self.fail(TLSFailure(error).map { "\($0)" } ?? plainText(of: error))
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let security = event as? ConnectionSecurity else { return }
        self.security = security
        if let reason = self.shell.objection(to: self.node, security) { self.fail(reason) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .opening = self.phase else { return self.fail("the peer sent an unexpected frame") }
        self.decoder.append(self.unwrapInboundIn(data))
        let frame: Frame?
        do throws(WireError) { frame = try self.decoder.next() } catch { return self.fail("\(error)") }
        guard let frame else { return }
        if let reason = self.objection(to: frame) { return self.fail(reason) }
        self.handshakeTimer.take()?.cancel()
        self.phase = .open
        self.sender.onOpened()
    }

    /// Checks that the handshake reply comes from the same peer as the link's. Returns the reason for rejecting it, or
    /// nil.
    private func objection(to frame: Frame) -> String? {
        if case .helloReply(.refused(let reason, _)) = frame { return reason }
        guard case .helloReply(let reply) = frame, let welcome = reply.accepted else {
            return "the peer sent an unexpected frame"
        }
        guard welcome.node == self.node, welcome.cluster == self.shell.identity.cluster,
            welcome.protocolVersion == self.link.protocolVersion,
            self.security.isEncrypted == self.link.security.isEncrypted
        else { return "another node or version answers at the address" }
        return self.shell.node.mismatch(with: welcome)?.description
    }
}
