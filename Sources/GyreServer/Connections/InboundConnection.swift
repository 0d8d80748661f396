import GyreBase
import GyreExecutor
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import GyreTLS
import GyreWire
import Logging
import NIOCore

/// An inbound connection in Gyre's own protocol, from a client or a peer. Replies to a peer use a `PeerLink` instead.
///
/// The first frame must be a `Hello`. An invalid frame is counted, is answered with a reason if possible, and closes
/// only this connection. Confined to the shell's loop.
final class InboundConnection: ChannelInboundHandler, AnsweringConnection {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The state of the connection, and the role of the remote end.
    private enum Phase {
        case handshake
        case client
        case peer(NodeID)
        /// A node of another region. All bytes are passed on to a `RegionLink`.
        case region
        case closed
    }

    /// A request that is not answered yet.
    private struct InFlight {
        let tag: UInt64
        let bytes: Int
        let started: Instant
        let operation: OperationKind
        /// The bucket whose keys the request lists, or nil for any other request.
        var listed: ByteBuffer?
        var isFeed = false
        /// Whether the request is a key operation that returns members of a collection.
        var returnsMembers = false

        /// Whether the answer is likely to carry values.
        var isRead: Bool { self.operation != .put && self.operation != .delete || self.returnsMembers }
    }

    /// The ID in the `ConnectionTable`, by which responses are routed to this connection.
    let id: UInt64
    let shell: NodeShell
    private(set) var context: ChannelHandlerContext?
    private var decoder = FrameDecoder()
    private var phase = Phase.handshake
    var output = ConnectionOutput()
    /// The channel's writability, cached because every frame checks it.
    private(set) var isWritable = false
    var countedBytes = 0
    var isClosing = false
    var isReadingPaused = false
    var outputWatch: StallWatch?
    private var inFlight = RequestSlots<InFlight>()
    private var inFlightCount = 0
    /// The number of requests in flight whose response is likely to carry values.
    private var readsInFlight = 0 { didSet { self.shell.coming.count(self.readsInFlight, inPlaceOf: oldValue) } }
    private var requestBytes = 0
    /// The bytes of an incomplete client frame that are charged to the memory budget.
    private var unfinishedBytes = 0
    private var pace = AnswerPace()
    /// Whether the connection is encrypted, and the certificate that the remote end presented.
    private(set) var security = ConnectionSecurity(isEncrypted: false)
    /// The identity and permissions of the client.
    private(set) var access: ConnectionAccess
    /// The client's name and the time of its handshake. Nil unless the remote end is a client.
    private(set) var hello: (name: String, at: Instant)?
    /// The kind and time of the client's last request.
    private(set) var last: (operation: OperationKind, at: Instant)?
    private(set) lazy var origin = AccessOrigin(
        listener: self.access.requester == .owner && !self.security.isEncrypted ? "socket" : "gyre",
        address: self.remote)
    private(set) var isPreviousRelease = false
    /// When a backup read on this connection was last written to the audit log.
    private var backupNotedAt: Instant?

    static let idleOutputBytesMax = ConnectionOutput.lookBytes

    /// - Parameter access: The client's identity, if it is known before the handshake.
    init(id: UInt64, shell: NodeShell, access: ConnectionAccess) {
        self.id = id
        self.shell = shell
        self.access = access
    }

    var caller: Caller { .native(self) }
    /// Always true, because a closing connection does not wait for its requests in flight.
    var isAnswered: Bool { true }

    // MARK: - The channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.isWritable = context.channel.isWritable
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) {
        self.shell.counters.connectionsAccepted += 1
        // Peers have capacity beyond the client limit, so that a flood of clients cannot partition the cluster.
        if self.shell.connections.count > self.shell.limits.connectionsMax + self.shell.limits.peerConnectionsMax {
            self.refuseConnection()
        }
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.phase = .closed
        self.readsInFlight = 0
        self.forgetMemory()
        self.chargeUnfinished(0)
        self.shell.requests.count(-self.requestBytes)
        self.requestBytes = 0
        self.shell.changeCallers { $0.remove(self.id) }
        self.shell.peerClaims[self.id] = nil
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { self.receive(self.unwrapInboundIn(data)) }

    func receive(_ bytes: ByteBuffer) {
        guard !self.isClosing else { return }
        if case .region = self.phase { return self.context?.fireChannelRead(NIOAny(bytes)) ?? () }
        self.shell.readClock()
        self.shell.counters.receivedBytes &+= UInt64(bytes.readableBytes)
        self.readFrames(after: bytes)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if case .region = self.phase { return }
        self.isWritable = context.channel.isWritable
        self.countMemory()
        if self.isWritable { self.resumeReading() }
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let security = event as? ConnectionSecurity {
            self.security = security
            self.refreshCertificate()
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset or a broken pipe means that the remote end is gone, which is not worth logging.
        context.close(promise: nil)
    }

    // MARK: - Frames

    /// Appends `bytes` to the decoder and processes all complete frames.
    ///
    /// The decoder is moved out of its property meanwhile, to avoid an exclusivity check at every access. If the
    /// connection is closing, its remaining input is discarded.
    private func readFrames(after bytes: ByteBuffer? = nil) {
        var decoder = FrameDecoder()
        swap(&decoder, &self.decoder)
        self.chargeUnfinished(0)
        defer {
            if case .client = self.phase, !self.isClosing { self.chargeUnfinished(decoder.pendingBytes) }
            if !self.isClosing { swap(&decoder, &self.decoder) }
        }
        if let bytes { decoder.append(bytes) }
        do {
            while !self.isClosing {
                guard self.hasRoom else { return self.pauseReading() }
                guard let frame = try decoder.next() else { return }
                self.onFrame(frame)
                if decoder.isInHandshake { self.noteHandshake(&decoder) }
            }
        } catch {
            self.shell.counters.framesRejected += 1
            self.shell.notice("rejected an invalid frame", ["error": "\(error)", "remote": "\(self.remote)"])
            self.refuse("unreadable frame: \(error)")
        }
    }

    /// Charges an incomplete long frame to the memory budget, and closes the connection if the frame does not fit.
    private func chargeUnfinished(_ pending: Int) {
        let bytes = max(0, pending - ConnectionOutput.lookBytes)
        guard bytes != self.unfinishedBytes else { return }
        let total = self.shell.requests.bytes + bytes - self.unfinishedBytes
        guard bytes == 0 || total <= self.shell.limits.requestBytesMax + WireLimits.requestFrameBytesMax else {
            return self.refuse("the node has reached its memory limit for requests (--memory); try again later")
        }
        self.shell.requests.count(bytes - self.unfinishedBytes)
        self.unfinishedBytes = bytes
    }

    /// Allows other kinds of frame once the handshake has been accepted.
    private func noteHandshake(_ decoder: inout FrameDecoder) {
        switch self.phase {
        case .handshake, .region, .closed: break
        case .client, .peer: decoder.completeHandshake()
        }
    }

    private func onFrame(_ frame: Frame) {
        switch frame {
        case .peer(let message):
            guard case .peer(let node) = self.phase else { return self.refuseFrame() }
            self.shell.receive(message, from: node)
        case .batch(let messages):
            guard case .peer(let node) = self.phase else { return self.refuseFrame() }
            self.shell.receive(messages, from: node)
        case .request(let tag, let timeout, let request):
            guard case .client = self.phase else { return self.refuseFrame() }
            if case .admin(.login(let user, let secret)) = request { return self.onLogin(tag, user, secret) }
            self.onRequest(tag, timeout: .milliseconds(Int64(timeout)), request)
        case .hello(let hello):
            guard case .handshake = self.phase else { return self.refuseFrame() }
            self.onHello(hello)
        case .helloReply, .response: self.refuseFrame()
        }
    }

    private func refuseFrame() {
        if case .closed = self.phase { return }
        self.shell.counters.framesRejected += 1
        self.shell.notice("rejected an unexpected frame", ["remote": "\(self.remote)"])
        self.refuse("the node received a frame that is not allowed at this point")
    }

    private func onRequest(_ tag: UInt64, timeout: TimeSpan, _ request: ClientRequest) {
        let bytes = request.valueBytes
        var entry = InFlight(
            tag: tag, bytes: bytes, started: self.shell.now.instant, operation: OperationKind.of(request))
        self.last = (entry.operation, entry.started)
        if case .list(let list) = request { entry.listed = list.bucket }
        if case .admin(.changes) = request.unrelayed { entry.isFeed = true }
        if let operation = request.keyOperation { entry.returnsMembers = operation.returnsMembers }
        let hasRoom = self.shell.requests.admits(bytes)
        self.inFlightCount += 1
        if entry.isRead { self.readsInFlight += 1 }
        self.requestBytes += bytes
        self.shell.requests.count(bytes)
        let address = ReplyAddress(connection: self.id, request: self.inFlight.insert(entry))
        guard hasRoom else {
            return self.reply(.failed(.overloaded), to: address.request)
        }
        if let commit = request.commit { return self.onCommit(commit, address.request) }
        if let operation = request.keyOperation {
            if let reason = self.shell.refusal(ofAnyOf: operation.parts, from: self.access, self.origin) {
                return self.reply(.failed(.denied(reason)), to: address.request)
            }
            return self.shell.perform(operation, for: address, timeout: timeout, trace: nil)
        }
        if case .admin = request { return self.deliverIfAllowed(address, request, timeout: timeout) }
        let isWatched = self.shell.watches(self.access.requester)
        guard !isWatched || self.shell.audit == nil && self.access.allows(request.accessNeed) else {
            return self.deliverIfAllowed(address, request, timeout: timeout)
        }
        self.shell.take(request, for: address, timeout: timeout)
    }

    private func onCommit(_ commit: ClientCommit, _ request: UInt64) {
        if let reason = self.shell.refusal(ofAnyOf: commit.parts, from: self.access, self.origin) {
            return self.reply(.failed(.denied(reason)), to: request)
        }
        for write in commit.writes { self.shell.redis.traffic.note(write.name, isWrite: true) }
        self.shell.redis.executor.commit(commit) { response in
            // A closed connection has already released the memory of its requests.
            if case .client = self.phase { self.reply(response, to: request) }
        }
    }

    // MARK: - Access control

    private func deliverIfAllowed(_ address: ReplyAddress, _ request: ClientRequest, timeout: TimeSpan) {
        self.shell.admit(request, from: self.access, self.origin, timeout: timeout) { failure in
            guard let failure else {
                if case .admin(.cut) = request.unrelayed { self.noteBackup() }
                return self.shell.take(request, for: address, timeout: timeout)
            }
            // A closed connection has already released the memory of its requests.
            guard case .client = self.phase else { return }
            self.reply(.failed(failure), to: address.request)
        }
    }

    /// Writes at most one audit line per minute, because a backup consists of thousands of requests.
    private func noteBackup() {
        let now = self.shell.now.instant
        guard self.backupNotedAt.map({ now.since($0) >= .seconds(60) }) ?? true else { return }
        self.backupNotedAt = now
        self.shell.audit?.log.note(self.shell.event(.read, "backup", nil, self.access, self.origin, result: "ok"))
    }

    private func onLogin(_ tag: UInt64, _ user: UserName, _ secret: ByteBuffer) {
        let bound = NIOLoopBound(self, eventLoop: self.shell.loop)
        self.inFlightCount += 1
        self.shell.logIn(user.bytes, secret, self.origin) { result in
            let connection = bound.value
            connection.inFlightCount -= 1
            if case .user(let name) = result { connection.access.become(.user(name), connection.shell.accessSnapshot) }
            connection.append(.response(tag: tag, connection.answer(to: result)))
        }
    }

    private func answer(to result: LoginResult) -> ClientResponse {
        switch result {
        case .user: self.isPreviousRelease ? .access(AccessReport(mode: self.shell.access.mode, users: [])) : .done
        case .wrong:
            .failed(.denied("authentication failed: the user name or secret is wrong, or the user is disabled"))
        case .busy: .failed(.overloaded)
        }
    }

    /// Reloads the user's permissions after a change. Returns false if the user may no longer connect.
    func refreshAccess() -> Bool { self.access.refresh(self.shell.accessSnapshot) }

    /// Updates the identity that the client's certificate grants, unless a user has logged in.
    func refreshCertificate() {
        guard self.access.requester.user == nil, let requester = self.shell.tls?.requester(self.security) else {
            return
        }
        self.access.become(requester, self.shell.accessSnapshot)
    }

    /// Removes the keys that the client may not see from a response.
    private func shown(_ response: ClientResponse, for entry: InFlight) -> ClientResponse {
        if entry.isFeed { return self.shell.delivered(feed: response, to: self.access, self.origin) }
        if let bucket = entry.listed, case .listed(var page) = response {
            page.names = self.shell.accessSnapshot.visible(page.names, in: bucket, to: self.access.requester)
            return .listed(page)
        }
        return response
    }

    /// Appends the answer to the output of this turn.
    func reply(_ response: ClientResponse, to request: UInt64) {
        guard let entry = self.inFlight.take(request) else { return }
        let response = self.shell.bounded(response)
        self.inFlightCount -= 1
        self.requestBytes -= entry.bytes
        self.shell.requests.count(-entry.bytes)
        let span = self.shell.now.instant.since(entry.started)
        self.shell.counters.record(entry.operation, response, valueBytes: entry.bytes, took: span)
        let bytes: Int
        if response.recordBytes >= PeerMessage.longBytes, case .client = self.phase {
            bytes = self.write(long: response, tag: entry.tag)
        } else {
            bytes = self.write(self.shown(response, for: entry), tag: entry.tag)
        }
        guard entry.isRead else { return }
        self.readsInFlight -= 1
        self.pace.note(bytes)
    }

    func append(_ frame: Frame) {
        do throws(WireError) {
            try FrameEncoder.encode(frame, forPreviousRelease: self.isPreviousRelease, into: &self.output.bytes)
        } catch {
            self.shell.counters.framesUnsendable += 1
        }
        self.announceOutput()
    }

    // MARK: - Back pressure

    var hasRoom: Bool {
        let limits = self.shell.limits
        guard self.inFlightCount < limits.requestsInFlightMax, self.isWritable, self.context != nil else {
            return false
        }
        let room = self.shell.answerRoom
        if self.inFlightCount == 0 { return self.output.unsentBytes < max(room, 1) }
        return self.requestBytes < limits.requestBytesPause
            && self.output.unsentBytes + self.readsInFlight * self.pace.bytesExpected < room
    }

    var answerBytes: Int { self.output.bytes.readableBytes + self.output.queuedBytes }

    func readOn() { self.readFrames() }

    // MARK: - Handshake

    private func onHello(_ hello: Hello) {
        let identity = self.shell.identity
        self.isPreviousRelease = hello.isOfPreviousRelease
        if let reason = hello.versionObjection { return self.refuseHandshake(reason) }
        switch hello.role {
        case .client(let name):
            if self.shell.connections.count > self.shell.limits.connectionsMax { return self.refuseConnection() }
            guard hello.cluster.isEmpty || hello.cluster == identity.cluster else {
                return self.refuseHandshake(
                    "this node belongs to cluster '\(identity.cluster)', not to '\(hello.cluster)'")
            }
            self.phase = .client
            self.hello = (name, self.shell.now.instant)
        case .peer(let node, let address, let partitionCount, let replicas):
            let mine = (identity.cluster, identity.partitionCount, self.shell.node.handshakeReplicas)
            if let refusal = SettingsRefusal(
                address: identity.address, mine: mine, yours: (hello.cluster, partitionCount, replicas))
            {
                return self.refuseHandshake(refusal.reason, .settings, from: address)
            }
            if let reason = self.shell.objection(to: node, self.security) {
                return self.refuseHandshake(reason, from: address)
            }
            if let refusal = self.shell.refusal(ofFormatIn: hello) {
                // The peer's reply tells whether this is a wiped member, which then gives up its newer format.
                if self.shell.withNode({ $0.isUnusedAndAlone }) { self.shell.dialBack(node, address) }
                return self.refuseHandshake(refusal.reason, .settings, from: address)
            }
            if node == identity.node {
                let isLoop = self.shell.isLocalDial(from: self.context?.remoteAddress)
                guard isLoop else {
                    self.shell.noteTwin(at: address)
                    return self.refuseHandshake(self.shell.asTwin.reason, .twin(self.shell.asTwin))
                }
            }
            self.shell.peerClaims[self.id] = (node, address)
            self.phase = .peer(node)
            self.shell.deliver(.peerAccepted(node))
            self.shell.dialBack(node, address)
        case .region:
            if let reason = self.shell.objection(toRegion: hello, self.security) { return self.refuseHandshake(reason) }
            let link = RegionLink(self.shell, dialled: nil)
            do { try self.context?.pipeline.syncOperations.addHandler(link) } catch { link.end() }
            self.phase = .region
        }
        self.append(.helloReply(self.shell.welcome(hello)))
    }

    private func refuseConnection() {
        self.shell.counters.connectionsRefused += 1
        self.refuse(
            "the node has reached its limit of \(self.shell.limits.connectionsMax) connections; try another node")
    }

    private func refuseHandshake(_ reason: String, _ cause: RefusalCause = .other, from peer: PeerAddress? = nil) {
        self.shell.counters.handshakesRefused += 1
        self.shell.notice("handshake refused", about: peer, ["reason": "\(reason)", "remote": "\(self.remote)"])
        self.refuse(reason, cause)
    }

    /// Closes the connection unless it has completed its handshake.
    func handshakeTimedOut() {
        guard case .handshake = self.phase, !self.isClosing else { return }
        self.refuseHandshake("no handshake received within \(self.shell.limits.handshakeTimeout.wholeMilliseconds) ms")
    }

    // MARK: - End

    /// Sends `reason` in the form that suits the phase, and closes the connection once it is written.
    private func refuse(_ reason: String, _ cause: RefusalCause = .other) {
        switch self.phase {
        case .handshake: self.append(.helloReply(.refused(reason: reason, cause: cause)))
        // The error belongs to no request, so it has a tag that no client uses.
        case .client: self.append(.response(tag: .max, .failed(.badRequest(reason))))
        case .peer, .region, .closed: break
        }
        self.isClosing = true
        self.decoder = FrameDecoder()
        self.announceOutput()
    }

    /// Tells a client that its unanswered requests were not accepted, so that it can retry them on another node.
    func sayGoodbye() {
        guard case .client = self.phase, self.inFlightCount == 0, !self.isClosing else { return }
        self.append(.response(tag: WireLimits.goodbyeTag, .failed(.notMember)))
    }

    /// Closes the connection after writing the buffered output.
    func close() {
        self.isClosing = true
        self.flush()
    }
}
