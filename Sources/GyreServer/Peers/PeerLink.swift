import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreTLS
import GyreWire
import Logging
import NIOCore

/// An outbound connection to a peer. It carries all messages to that peer, including replies. Long messages are passed
/// on to a `BulkSender`.
///
/// After the handshake, frames travel in one direction only. Confined to the shell's loop.
final class PeerLink: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Phase {
        case dialling
        case handshake
        case open(NodeID)
        case closed
    }

    /// The address that was dialed.
    let address: PeerAddress
    private let shell: NodeShell
    private let handshakeDeadline: Instant
    private let outputMost: Int
    private var context: ChannelHandlerContext?
    private var decoder = FrameDecoder()
    private var greeting = ForeignGreeting()
    private var phase = Phase.dialling
    private var output = ConnectionOutput()
    /// The latest short messages. They are appended to `output` before any other frame, and at the end of the turn.
    private var batch = MessageBatch()
    /// The channel's writability, cached because every message checks it.
    private var isWritable = false
    /// The unsent bytes that are currently charged to the memory budget.
    private var countedBytes = 0
    /// The bytes of short messages that were accepted since the link became full.
    private var squeezedBytes = 0
    private var values: WaitingValues
    /// Created for the first long message.
    private var bulk: BulkSender?
    /// Whether the connection is encrypted, and the certificate that the peer presented.
    private(set) var security = ConnectionSecurity(isEncrypted: false)
    /// Whether the other end is this very node.
    private(set) var isLoop = false
    /// Whether the reason for a failed handshake has already been reported to the shell.
    private var isExplained = false
    /// The protocol version that the handshake agreed on.
    private(set) var protocolVersion: UInt16?
    /// The encoded messages for a peer that is being dialed back, and their number. They are sent after the handshake.
    private var early = (node: NodeID?.none, messages: ByteBuffer(), count: UInt64(0))
    /// The size limit of `early`, which holds only the replies to the peer's first requests.
    private static let earlyBytesMax = 1 << 20

    init(address: PeerAddress, shell: NodeShell) {
        self.address = address
        self.shell = shell
        self.outputMost = shell.peerOutputMost
        self.values = WaitingValues(shell.memory, bytesGranted: self.outputMost)
        self.handshakeDeadline = shell.now.instant.advanced(by: shell.limits.handshakeTimeout)
    }

    /// The local end of the connection, once there is one.
    var localAddress: SocketAddress? { self.context?.localAddress }

    /// The peer's end of the connection, once there is one.
    var remoteAddress: SocketAddress? { self.context?.remoteAddress }

    /// Whether the handshake has succeeded.
    var isOpen: Bool { if case .open = self.phase { true } else { false } }

    // MARK: - The channel

    // A host with several addresses is dialed on several channels at once. Only the first that opens belongs to this
    // link.

    func handlerRemoved(context: ChannelHandlerContext) { if context === self.context { self.context = nil } }

    func channelActive(context: ChannelHandlerContext) {
        guard case .dialling = self.phase else { return context.close(promise: nil) }
        self.context = context
        self.isWritable = context.channel.isWritable
        self.phase = .handshake
        let hello = self.shell.hello
        do throws(WireError) { try FrameEncoder.encode(hello, into: &self.output.bytes) } catch { return self.close() }
        self.flush()
        context.fireChannelActive()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context === self.context { self.isWritable = context.channel.isWritable }
        context.fireChannelWritabilityChanged()
    }

    func channelInactive(context: ChannelHandlerContext) {
        if context === self.context {
            self.shell.readClock()
            if case .handshake = self.phase { self.explain(.silent, "the connection was closed during the handshake") }
            self.end()
        }
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context === self.context else { return }
        self.shell.readClock()
        let bytes = self.unwrapInboundIn(data)
        self.greeting.append(bytes)
        self.decoder.append(bytes)
        do {
            while let frame = try self.decoder.next() {
                guard case .handshake = self.phase, case .helloReply(let reply) = frame else {
                    self.shell.counters.framesRejected += 1
                    return self.close()
                }
                self.onReply(reply)
            }
        } catch {
            self.shell.counters.framesRejected += 1
            if self.isOpen {
                self.shell.notice("peer sent an invalid frame", about: self.address, ["error": "\(error)"])
            } else {
                self.explainWrongPort(.refused, self.greeting.diagnosis, ["error": "\(error)"])
            }
            self.close()
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if context === self.context, let security = event as? ConnectionSecurity {
            self.security = security
            if let reason = self.shell.objection(to: nil, security) { self.refuse(reason) }
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Disconnects if the peer's certificate is no longer trusted.
    func checkCertificate() {
        if self.context != nil, self.shell.tls?.stillTrusts(self.security) == false { self.refuse(NodeShell.untrusted) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if context === self.context, !self.isExplained, let failure = TLSFailure(error) {
            self.isExplained = true
            self.shell.noteUnencrypted(self.address, failure)
        }
        context.close(promise: nil)
    }

    /// Rejects the peer's certificate. Pending output is discarded, because the remote end may not be the intended
    /// node.
    private func refuse(_ reason: String) {
        self.shell.notice(
            "rejected the certificate of a peer", about: self.address, ["reason": "\(reason)"], level: .warning)
        self.explain(.certificate, reason)
        self.output = ConnectionOutput()
        self.batch = MessageBatch()
        self.close()
    }

    /// Records only the first failure, which is the cause. The closing of the connection is just its consequence.
    private func explain(_ kind: LinkFault.Kind, _ reason: String) {
        if !self.isExplained { self.shell.noteFault(at: self.address, kind, reason) }
        self.isExplained = true
    }

    /// Records a handshake timeout. A server that accepts the connection but sends no reply may be a Redis listener,
    /// which waits for the end of a line.
    private func explainTimeout() {
        guard self.context != nil, self.shell.member(at: self.address) == nil else {
            return self.explain(.silent, "no response")
        }
        self.explainWrongPort(.silent, "no response to the handshake, so the address may be a Redis port")
    }

    /// Logs a likely wrong port once, not on every dial of the seed.
    private func explainWrongPort(_ kind: LinkFault.Kind, _ reason: String, _ metadata: Logger.Metadata = [:]) {
        if !self.isExplained, self.shell.dialFaults[self.address]?.reason != reason {
            self.shell.notice(
                "cannot connect to a peer at \(self.address): \(reason); --seed must be the --listen address of a node",
                about: self.address, metadata, level: kind == .silent ? .notice : .warning)
        }
        self.explain(kind, reason)
    }

    // MARK: - Handshake

    private func onReply(_ reply: HelloReply) {
        if let welcome = reply.accepted { return self.onWelcome(welcome) }
        if case .refused(let reason, let cause) = reply { self.onRefusal(reason, cause) }
    }

    private func onRefusal(_ reason: String, _ cause: RefusalCause) {
        self.shell.counters.handshakesRefused += 1
        self.shell.notice("peer refused the handshake", about: self.address, ["reason": "\(reason)"])
        if cause == .settings { self.shell.deliver(.peerRefused(self.address)) }
        if case .twin(let twin) = cause {
            self.isLoop = self.shell.onTwin(twin)
            if self.isLoop { self.shell.deliver(.peerUp(self.shell.identity.node, self.address)) }
        }
        self.explain(.refused, reason)
        self.close()
    }

    private func onWelcome(_ welcome: Welcome) {
        let node = welcome.node
        if let region = welcome.region, let refusal = self.shell.refusal(of: node, in: region, at: self.address) {
            return self.onRefusal(refusal.reason, .settings)
        }
        guard welcome.cluster == self.shell.identity.cluster else {
            self.explain(.refused, "the peer belongs to cluster '\(welcome.cluster)'")
            return self.close()
        }
        if let reason = welcome.versionObjection {
            self.explain(.refused, "the peer \(reason)")
            return self.close()
        }
        if let reason = self.shell.objection(to: node, self.security) { return self.refuse(reason) }
        if node == self.shell.identity.node {
            self.isLoop = true
            self.shell.deliver(.peerUp(node, self.address))
            return self.close()
        }
        guard self.shell.isOfThisCluster(welcome, at: self.address) else {
            self.isExplained = true
            return self.close()
        }
        self.decoder.completeHandshake()
        self.protocolVersion = welcome.protocolVersion
        self.phase = .open(node)
        self.releaseEarly(to: node)
        self.shell.linkOpened(self, to: node)
    }

    /// Closes the link unless its peer is one of `peers`, and drops the messages that are buffered for any other node.
    func disconnect(unlessTo peers: [NodeID]) {
        if let node = self.early.node, !peers.contains(node) {
            self.dropEarly()
            self.early = (nil, ByteBuffer(), 0)
        }
        guard case .open(let node) = self.phase, !peers.contains(node) else { return }
        self.close()
        self.end()
    }

    /// Ends a handshake that takes too long.
    func checkHandshake(at now: Instant) {
        switch self.phase {
        case .dialling, .handshake:
            guard now >= self.handshakeDeadline else { return }
            self.explainTimeout()
            self.close()
        case .open, .closed: break
        }
    }

    // MARK: - Output

    /// Buffers a message for `node` until the handshake completes. Returns false if the message was dropped.
    func buffer(_ message: PeerMessage, for node: NodeID) -> Bool {
        switch self.phase {
        case .dialling, .handshake: break
        case .open, .closed: return false
        }
        guard self.early.node == nil || self.early.node == node,
            self.early.messages.readableBytes < Self.earlyBytesMax
        else { return false }
        guard self.shell.encode(message, into: &self.early.messages) else { return false }
        self.early.node = node
        self.early.count += 1
        return true
    }

    /// Sends the buffered messages, or drops them if a different node has answered at the address.
    private func releaseEarly(to node: NodeID) {
        if self.early.node == node {
            self.output.bytes.writeBuffer(&self.early.messages)
        } else {
            self.dropEarly()
        }
        self.early = (nil, ByteBuffer(), 0)
        self.markDirty()
    }

    private func dropEarly() {
        self.shell.counters.peerMessagesDropped += self.early.count
        self.early.count = 0
    }

    private func markDirty() {
        if self.output.announce() { self.shell.markDirty(self) }
    }

    /// Sends a message; false when it was dropped.
    func send(_ message: PeerMessage) -> Bool {
        guard case .open(let node) = self.phase, self.context != nil else { return false }
        if message.recordBytes >= PeerMessage.longBytes {
            let bulk = self.bulk ?? BulkSender(link: self, to: node, shell: self.shell)
            self.bulk = bulk
            return bulk.send(message)
        }
        if let bulk = self.bulk, bulk.delays(message) { return bulk.send(message) }
        return self.sendDirectly(message)
    }

    /// Appends a message to the output of this turn; false when it was dropped.
    func sendDirectly(_ message: PeerMessage) -> Bool {
        if self.isBusy || !self.values.isEmpty, case .forwarded(let tag, .found(let record)) = message,
            record.readableBytes >= WaitingValues.bytesLeast
        {
            return self.values.append(record, tag: tag, at: self.shell.now.instant)
                || self.sendDirectly(.forwarded(tag: tag, .failed(.overloaded)))
        }
        guard self.isWritable, self.output.bytes.readableBytes < self.outputMost else { return self.squeeze(message) }
        self.squeezedBytes = 0
        return self.write(message)
    }

    /// Sends a short message on a full link. Short messages may exceed the output limit by an eighth, so that long ones
    /// cannot starve them.
    private func squeeze(_ message: PeerMessage) -> Bool {
        guard message.isShort, self.squeezedBytes < self.outputMost / 8 else { return false }
        let before = self.output.bytes.readableBytes
        defer { self.squeezedBytes += self.output.bytes.readableBytes - before }
        return self.write(message)
    }

    /// Whether so much output is unsent that long values must wait in `values`. `onWritten` sends them later.
    private var isBusy: Bool { self.countedBytes + self.output.bytes.readableBytes >= 16 * ConnectionOutput.lookBytes }

    private func onWritten() {
        self.countMemory()
        while !self.isBusy, let message = self.values.next() { _ = self.write(message) }
    }

    private func write(_ message: PeerMessage) -> Bool {
        if !self.addToBatch(message) {
            self.batch.end(into: &self.output.bytes)
            guard self.shell.encode(message, into: &self.output.bytes) else { return false }
        }
        self.shell.counters.peerSent[PeerKind.of(message).rawValue] &+= 1
        self.markDirty()
        return true
    }

    /// Returns false if the message needs a frame of its own.
    private func addToBatch(_ message: PeerMessage) -> Bool {
        // Check the size first, so that a large record is not encoded twice.
        guard message.recordBytes < MessageBatch.entryBytesMax,
            self.shell.hasAdoptedCurrent || message.needsNoTranslation, self.batch.append(message)
        else { return false }
        if self.batch.isFull { self.batch.end(into: &self.output.bytes) }
        return true
    }

    /// Writes a long frame for which no second connection could be opened. `done` is not called if the link ends first.
    func write(_ frame: FrameParts, then done: @escaping () -> Void) {
        self.flush()
        guard let context = self.context else { return }
        var frame = frame
        while let part = frame.nextPiece(bytesMax: .max) {
            self.shell.counters.sentBytes &+= UInt64(part.readableBytes)
            context.write(self.wrapOutboundOut(part), promise: nil)
        }
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer())).assumeIsolated().whenSuccess {
            self.onWritten()
            done()
        }
    }

    /// Writes the output of this turn of the event loop.
    func flush() {
        self.batch.end(into: &self.output.bytes)
        guard let context = self.context, var rest = self.output.takeRest() else { return }
        self.shell.counters.sentBytes &+= UInt64(rest.readableBytes)
        if self.output.isLookDue() || self.countedBytes > 0 {
            context.writeAndFlush(self.wrapOutboundOut(rest)).assumeIsolated().whenComplete { _ in self.onWritten() }
            self.countMemory()
        } else {
            context.writeAndFlush(self.wrapOutboundOut(rest), promise: nil)
        }
        self.output.reuse(&rest, upTo: 1 << 20)
    }

    /// Charges the unsent bytes to the memory budget. Less than `lookBytes` counts as zero.
    private func countMemory() {
        let pending = self.context?.pendingBytes ?? 0
        let bytes = pending < ConnectionOutput.lookBytes ? 0 : pending
        self.shell.memory.count(bytes - self.countedBytes)
        self.countedBytes = bytes
    }

    // MARK: - End

    /// Closes the link after writing the buffered output.
    func close() {
        self.flush()
        if let context = self.context { context.close(promise: nil) } else { self.end() }
    }

    /// Releases the link's resources and unregisters it from the shell. It is idempotent.
    func end() {
        let phase = self.phase
        self.phase = .closed
        self.context = nil
        self.countMemory()
        self.dropEarly()
        self.bulk.take()?.end()
        while self.values.next() != nil { self.shell.counters.peerMessagesDropped += 1 }
        if self.shell.linksByAddress[self.address] === self { self.shell.linksByAddress[self.address] = nil }
        if case .open(let node) = phase { self.shell.linkClosed(self, to: node) }
    }
}
