import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import GyreTLS
import Logging
import NIOCore

/// A Redis client's socket: reads its commands while there is room for them, and writes its replies. `Client` runs them.
///
/// Confined to the shell's loop.
final class RedisConnection: ChannelInboundHandler, AnsweringConnection, Connection {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The ID in the shell's `ConnectionTable`.
    let id: UInt64
    let shell: NodeShell
    private let number: UInt64
    private(set) lazy var client = Client(number: self.number, of: self.shell.redis, over: self)
    private(set) var openedAt = Instant.start
    /// The identity and permissions of the client.
    var access = ConnectionAccess()
    /// The identity that the client's certificate grants.
    private(set) var certified = Requester.unknown
    /// Whether the connection is encrypted, and the certificate that the client presented.
    private(set) var security = ConnectionSecurity(isEncrypted: false)
    /// Whether the connection is queued in `LongCommands` or `Turns`.
    var waitsForTurn = false
    var parser: CommandParser
    private(set) var context: ChannelHandlerContext?
    var output = ConnectionOutput()
    var isClosing = false
    /// Whether no further command is parsed for now.
    var isReadingPaused = false
    /// Whether the socket is read, which can continue while `isReadingPaused`.
    var isReceiving = true
    /// The received bytes that have not been passed to `parser` yet. It is empty unless `isReadingPaused`.
    var backlog: InputBacklog
    var backlogWatch: StallWatch?
    var overflow: Overflow?
    /// The memory that is charged for commands that are incomplete or have not started.
    var unparsed: Reservation
    /// The total bytes received from the client.
    private(set) var receivedBytes = 0
    var commandWatch: StallWatch?
    /// Whether input has ended, because the client closed its sending side or the node is stopping.
    private var isInputClosed = false
    /// The channel's writability, cached because every command checks it.
    private(set) var isWritable = false
    var countedBytes = 0 { didSet { self.client.unreadBytes = self.countedBytes } }
    private var farewell: Scheduled<Void>?
    var outputWatch: StallWatch?

    static let idleOutputBytesMax = 4 << 10
    /// The maximum unread bytes of a subscriber. Beyond this it is disconnected, because it would only fall further
    /// behind.
    private static let behindBytesMax = 32 << 20
    private static let get = CommandTable.find("GET")
    private static let overloaded = {
        var bytes = ByteBuffer()
        ReplyEncoder.write(.overloaded, .two, into: &bytes)
        return bytes
    }()

    init(id: UInt64, number: UInt64, shell: NodeShell) {
        (self.id, self.number, self.shell) = (id, number, shell)
        self.parser = CommandParser(limits: shell.limits.resp)
        self.unparsed = Reservation(in: shell.requests)
        self.backlog = InputBacklog(in: shell.memory)
    }

    var caller: Caller { .resp(self) }
    var remoteHost: String { self.context?.remoteAddress?.ipAddress ?? "" }
    var isAnswered: Bool { self.client.pendingCount == 0 }

    // MARK: - The channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.isWritable = context.channel.isWritable
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.client.disconnect()
    }

    func channelActive(context: ChannelHandlerContext) {
        self.shell.counters.connectionsAccepted += 1
        self.openedAt = self.shell.now.instant
        self.become(self.certified)
        if self.shell.connections.count > self.shell.limits.connectionsMax {
            self.shell.counters.connectionsRefused += 1
            self.client.reply(.error("ERR max number of clients reached"))
            self.endAfterReplies()
        }
        if self.shell.isStopping { self.finish() }
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.isClosing = true
        self.farewell?.cancel()
        self.client.disconnect()
        self.unparsed.bytes = 0
        self.backlog.removeAll()
        self.forgetMemory()
        self.shell.changeCallers { $0.remove(self.id) }
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { self.receive(self.unwrapInboundIn(data)) }

    func receive(_ bytes: ByteBuffer) {
        guard !self.isClosing else { return }
        self.shell.readClock()
        self.shell.counters.receivedBytes &+= UInt64(bytes.readableBytes)
        self.receivedBytes &+= bytes.readableBytes
        guard !self.isReadingPaused, self.backlog.bytes == 0 else {
            self.backlog.append(bytes)
            return self.regulateInput()
        }
        self.parser.append(bytes)
        let beginsCommand = self.parser.bufferedBytes == bytes.readableBytes
        self.readOn()
        self.noteInput(bytes.readableBytes, beginsCommand: beginsCommand)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.isWritable = context.channel.isWritable
        self.countMemory()
        if self.isWritable { self.resumeReading() }
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .some(.inputClosed) = event as? ChannelEvent {
            self.client.leave()
            self.onInputClosed(context)
        }
        if let security = event as? ConnectionSecurity {
            self.security = security
            self.certified = self.shell.tls?.requester(security) ?? .unknown
            self.become(self.certified)
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Handles the end of input. Pending commands are still answered, but only until a timeout, because the client may
    /// be gone.
    private func onInputClosed(_ context: ChannelHandlerContext) {
        self.isInputClosed = true
        if !self.isReadingPaused, !self.isClosing {
            self.shell.readClock()
            self.readOn()
        }
        guard !self.isAnswered || self.isReadingPaused else { return }
        let span = TimeAmount.nanoseconds(self.shell.limits.respFarewell.nanoseconds)
        self.farewell = context.eventLoop.assumeIsolated().scheduleTask(in: span) { [weak self] in
            self?.context?.close(promise: nil)
        }
    }

    /// Answers the commands that have arrived and closes the connection, because the node is stopping.
    func finish() {
        guard !self.isClosing, let context = self.context else { return }
        self.onInputClosed(context)
        self.client.hurry()
    }

    /// Answers the commands that have arrived and closes the connection, because the node is degraded. A blocked
    /// command ends without a reply, so that its client repeats it on another node.
    func dismiss() {
        guard !self.isClosing, let context = self.context else { return }
        self.client.leave()
        self.onInputClosed(context)
    }

    /// Closes the connection after writing the buffered output.
    func close() {
        self.isClosing = true
        self.client.dropPending()
        self.flush()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset or a broken pipe means that the client is gone, which is not worth logging.
        context.close(promise: nil)
    }

    // MARK: - Commands

    var hasRoom: Bool {
        let client = self.client
        let pending = client.pendingCount
        // While a group commits, the next one can be read in full.
        let pendingMax = self.shell.limits.requestsInFlightMax * (client.runningGroups > 0 ? 2 : 1)
        guard !client.isPaused, !self.waitsForTurn, pending < pendingMax, self.isWritable,
            self.context != nil, self.overflow == nil
        else { return false }
        let (outputBytes, room) = (self.output.unsentBytes, self.shell.answerRoom)
        if pending == 0 { return outputBytes < max(room, 1) }
        let replyBytes = outputBytes + client.bufferedBytes + client.expectedValues * client.pace.bytesExpected
        return client.requests.bytes < self.shell.limits.requestBytesPause && replyBytes < room
    }

    /// The size of the buffered replies. Replies that wait for an earlier reply are excluded, because `Client` counts
    /// them.
    var answerBytes: Int { self.output.bytes.readableBytes }

    /// Starts the received commands for as long as the limits allow.
    func readOn() {
        // Release the charge for buffered input. `chargeCommands` charges again for whatever does not start.
        self.unparsed.bytes = 0
        defer {
            self.client.endInput()
            self.chargeCommands()
        }
        do throws(ParseError) {
            while !self.isClosing {
                guard self.hasRoom else { return self.pauseReading() }
                guard try self.parser.next() else {
                    if self.refillParser() { continue }
                    return self.isInputClosed ? self.endAfterReplies() : self.watchCommand()
                }
                self.runCommand()
                if self.parser.bufferedBytes > 0, self.shell.isTurnOver { self.readOnLater() }
            }
        } catch {
            self.refuseBytes("\(error)")
        }
    }

    func readOnLater() {
        self.waitsForTurn = true
        self.shell.goOnLater {
            self.waitsForTurn = false
            self.resumeReading()
        }
    }

    /// Runs or refuses the command that the parser holds.
    private func runCommand() {
        let (client, name) = (self.client, self.parser.name)
        let command = CommandTable.find(name)
        // Every HTTP request that a web page can send without a CORS preflight has a line that begins like this.
        if command == nil, name == "POST" || name == "HOST:" { return self.refuseBrowser() }
        client.begin(command, at: self.shell.now.instant)
        if self.shell.sheds(behind: client.pendingCount), command?.permissions != nil { return self.shed(command) }
        if self.shell.watches(self.access.requester), let command,
            let refusal = self.refusal(of: command, self.parser.arguments)
        {
            self.parser.consume()
            return client.refuse(refusal)
        }
        if let command, command === Self.get, self.readAlone(command, for: client) { return }
        if client.lacksRoom(for: command, count: self.parser.count, bytes: self.parser.commandBytes) {
            return self.shed(command)
        }
        let arguments = self.parser.arguments
        self.parser.consume()
        client.hasMoreInput = self.parser.bufferedBytes > 0
        client.run(command, arguments)
    }

    private func shed(_ command: Command?) {
        self.parser.consume()
        self.shell.counters.record(.other, .overloaded, took: .zero)
        self.client.shed(command)
    }

    /// Replies at once to a `GET` that needs neither the disk nor another node. Returns false otherwise.
    private func readAlone(_ command: Command, for client: Client) -> Bool {
        let bucket = client.state.bucket
        guard self.shell.readsOne(in: bucket), self.parser.count == 2, client.isIdle,
            let name = try? ObjectName(bucket: bucket, key: self.parser.argument(1)),
            let response = self.shell.readAlone(name),
            let reply = Reply(plain: response)
        else { return false }
        self.parser.consume()
        client.pace.note(response)
        self.shell.redis.traffic.note(name, isWrite: false)
        self.shell.counters.record(.get, response, valueBytes: 0, took: .zero)
        client.statistics.count(command.row, reply, took: .zero)
        self.note(self.output.append(reply, client.state.version))
        return true
    }

    // MARK: - Replies

    func write(_ reply: Reply, _ version: ProtocolVersion) {
        if case .bulk(let value) = reply, value.readableBytes >= ConnectionOutput.lookBytes {
            ReplyEncoder.beginBulk(count: value.readableBytes, into: &self.output.bytes)
            self.pass(value)
            return ReplyEncoder.endLine(&self.output.bytes)
        }
        let added = self.output.append(reply, version)
        self.note(added)
        if added.hasPiece { self.countMemory() }
    }

    func writeOverloaded(times: Int) { self.note(self.output.append(Self.overloaded, times: times)) }

    /// Schedules a flush at the end of the turn, which resumes reading or closes the connection.
    func wake() { self.announceOutput() }

    /// Whether a published message can be buffered. A message cannot be delayed or refused, so a subscriber that is too
    /// far behind, or that exceeds its share when memory is short, is disconnected.
    func admits(_ message: Reply, behind bufferedBytes: Int) -> Bool {
        guard !self.isClosing, let context = self.context else { return false }
        let (memory, bytes) = (self.shell.memory, message.bytesExpected)
        let behind = self.output.bytes.readableBytes + context.pendingBytes + bufferedBytes
        let share = max(memory.most / max(1, self.shell.connections.count), Reservation.freeBytes)
        if bytes <= memory.left ? behind <= Self.behindBytesMax : behind + bytes <= min(share, Self.behindBytesMax) {
            return true
        }
        self.shell.counters.slowReaders += 1
        self.shell.notice(
            behind > Self.behindBytesMax
                ? "closed the connection of a subscriber that reads its messages too slowly"
                : "closed a subscriber's connection because the --memory limit was reached",
            ["bytes": "\(behind)", "remote": "\(self.remote)"])
        self.isClosing = true
        context.close(promise: nil)
        return false
    }

    func run(_ request: ServerRequest) throws -> Reply? {
        let info = Info(
            shell: self.shell, port: self.context?.localAddress?.port ?? 0, isForClusterClient: self.client.usesSlots)
        switch request {
        case .info(let sections): return .text(info.text(sections, for: self.client.user))
        case .settings(let patterns): return try info.settings(patterns)
        case .resetStatistics: return info.resetStatistics()
        case .clients(let arguments): return try self.reply(aboutClients: arguments)
        case .acl(let words): self.carryOut(acl: words)
        case .login(let login): self.logIn(login)
        case .logOut: self.become(self.certified)
        }
        return nil
    }
}
