import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreTLS
import GyreWire
import NIOCore

/// An inbound or outbound connection to a node of another region. It checks the cluster name and the certificate, and
/// leaves all other decisions to the node.
///
/// Confined to the shell's loop.
final class RegionLink: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Published messages are dropped while more than this many bytes are unsent.
    private static let messageBytesMax = 16 << 20

    let number: UInt64
    /// The remote address, if this is an inbound connection.
    private(set) var acceptedAddress: String?
    private let shell: NodeShell
    /// The dialed address. Nil for an inbound connection, whose handshake is already complete.
    private let dialled: PeerAddress?
    private let deadline: Instant
    private var context: ChannelHandlerContext?
    private var decoder: FrameDecoder
    private var greeting = ForeignGreeting()
    private var security = ConnectionSecurity(isEncrypted: false)
    private var output = ByteBuffer()
    private var unsentBytes = 0
    private var isOver = false

    init(_ shell: NodeShell, dialled: PeerAddress?) {
        shell.regions.lastNumber += 1
        self.shell = shell
        self.dialled = dialled
        self.number = shell.regions.lastNumber
        self.decoder = FrameDecoder(handshakeDone: dialled == nil)
        self.deadline = shell.now.instant.advanced(by: shell.limits.handshakeTimeout)
        shell.regions.links[self.number] = self
    }

    func handlerAdded(context: ChannelHandlerContext) {
        guard self.dialled == nil else { return }
        self.context = context
        self.acceptedAddress = context.channel.remoteAddress?.text
        self.shell.deliver(.link(.opened(self.number, dialled: nil)))
    }

    // A host with several addresses is dialed on several channels at once. Only the first that opens belongs to this
    // link.
    func channelActive(context: ChannelHandlerContext) {
        guard self.context == nil, !self.isOver else { return context.close(promise: nil) }
        self.context = context
        let cluster = self.shell.identity.cluster
        self.write(.hello(Hello(protocolVersion: WireLimits.protocolVersion, cluster: cluster, role: .region)))
    }

    func channelInactive(context: ChannelHandlerContext) {
        if context === self.context { self.end("the connection was closed during the handshake") }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard context === self.context else { return context.close(promise: nil) }
        if let address = self.dialled, self.shell.tls?.mode == .prefer, TLSFailure(error)?.mayBePlain ?? false {
            self.shell.plainPeers.insert(address)
        }
        self.end(TLSFailure(error).map { "\($0)" } ?? "the connection was reset")
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard context === self.context, let security = event as? ConnectionSecurity else { return }
        self.security = security
        self.check()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context === self.context else { return }
        self.shell.readClock()
        let bytes = self.unwrapInboundIn(data)
        self.greeting.append(bytes)
        self.decoder.append(bytes)
        do {
            while !self.isOver, let frame = try self.decoder.next() { self.take(frame) }
            if self.decoder.pendingBytes > 0 { self.shell.deliver(.link(.received(self.number, nil))) }
        } catch {
            self.shell.counters.framesRejected += 1
            self.end(self.greeting.diagnosis)
        }
    }

    private func take(_ frame: Frame) {
        switch frame {
        case .peer(let message): self.shell.deliver(.link(.received(self.number, message)))
        case .helloReply(.welcome(let version, let cluster, let node)):
            let welcome = Welcome(protocolVersion: version, cluster: cluster, node: node)
            if let reason = welcome.versionObjection { return self.end("the remote node \(reason)") }
            self.decoder.completeHandshake()
            self.shell.deliver(.link(.opened(self.number, dialled: self.dialled)))
        case .helloReply(.refused(let reason, _)): self.end(reason)
        case .hello, .helloReply, .request, .response, .batch: self.end("the remote node sent an unexpected frame")
        }
    }

    /// Closes the link if its certificate is not acceptable or its handshake has timed out. Call this once a second.
    func check() {
        if let reason = self.shell.objection(to: nil, self.security) { return self.end(reason) }
        if self.decoder.isInHandshake, self.shell.now.instant >= self.deadline { self.end("no response") }
    }

    func send(_ message: PeerMessage) {
        if case .redis = message, self.unsentBytes + self.output.readableBytes > Self.messageBytesMax {
            self.shell.counters.peerMessagesDropped += 1
        } else {
            self.write(.peer(message))
        }
    }

    private func write(_ frame: Frame) {
        if self.output.readableBytes == 0 { self.shell.loop.assumeIsolated().execute(self.flush) }
        do {
            try FrameEncoder.encode(frame, forPreviousRelease: !self.shell.hasAdoptedCurrent, into: &self.output)
        } catch {
            self.shell.counters.framesUnsendable += 1
            self.end("\(error)")
        }
    }

    private func flush() {
        let (output, bytes) = (self.output, self.output.readableBytes)
        self.output = ByteBuffer()
        guard let context = self.context, bytes > 0 else { return }
        self.unsentBytes += bytes
        context.writeAndFlush(self.wrapOutboundOut(output)).assumeIsolated().whenComplete { _ in
            self.unsentBytes -= bytes
        }
    }

    /// Closes the link and notifies the node once. `reason` is reported only for a dial whose handshake did not
    /// complete.
    func end(_ reason: String = "") {
        guard !self.isOver else { return }
        self.isOver = true
        self.flush()
        self.context.take()?.close(promise: nil)
        // Unregister the link last, because the audit log looks up its address while the node handles the close.
        defer { self.shell.regions.links[self.number] = nil }
        guard !self.shell.isOver else { return }
        let failed = self.decoder.isInHandshake ? self.dialled : nil
        self.shell.deliver(.link(failed.map { .failed($0, reason: reason) } ?? .closed(self.number)))
    }
}
