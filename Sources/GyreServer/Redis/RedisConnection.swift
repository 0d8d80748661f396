import GyreBase
import GyreData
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

    /// Its place among the callers of the shell.
    let id: UInt64
    let shell: NodeShell
    private let number: UInt64
    private(set) lazy var client = Client(number: self.number, of: self.shell.redis, over: self)
    private(set) var openedAt = Instant.start
    /// Who asks.
    var access = ConnectionAccess()
    /// Who the client is by its certificate.
    private(set) var certified = Requester.unknown
    /// Whether the connection is encrypted, and whose certificate was shown.
    private(set) var security = ConnectionSecurity(isEncrypted: false)
    /// Whether it stands in the line of `LongCommands` or of `Turns`.
    var waitsForTurn = false
    var parser: CommandParser
    private(set) var context: ChannelHandlerContext?
    var output = ConnectionOutput()
    var isClosing = false
    /// Whether no further command is parsed for now.
    var isReadingPaused = false
    /// Whether the socket is read, which can continue while `isReadingPaused`.
    var isReceiving = true
    /// The input that follows the parser's. It is empty unless `isReadingPaused`.
    var backlog: InputBacklog
    var backlogWatch: StallWatch?
    var overflow: Overflow?
    /// For commands that are not whole or not begun.
    var unparsed: Reservation
    /// Bytes that came from the client.
    private(set) var receivedBytes = 0
    var commandWatch: StallWatch?
    /// Whether nothing more is read, since the client has no more to say or the node stops.
    private var isInputClosed = false
    /// What the channel says, kept here since every command asks for it.
    private(set) var isWritable = false
    var countedBytes = 0 { didSet { self.client.unreadBytes = self.countedBytes } }
    private var farewell: Scheduled<Void>?
    var outputWatch: StallWatch?

    static let idleOutputBytesMax = 4 << 10
    /// Bytes that a subscriber may be behind; then its connection ends, as it would only get further behind.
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

    /// The client has no more to say; what it asked before is answered, within bounds, as it may be gone altogether.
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

    /// Answers what has arrived and closes, because the node stops.
    func finish() {
        guard !self.isClosing, let context = self.context else { return }
        self.onInputClosed(context)
        self.client.hurry()
    }

    /// Answers what has arrived and closes, because the node is degraded. A blocked command ends without a reply, so
    /// that its client repeats it on another node.
    func dismiss() {
        guard !self.isClosing, let context = self.context else { return }
        self.client.leave()
        self.onInputClosed(context)
    }

    /// Closes after what is already to be written.
    func close() {
        self.isClosing = true
        self.client.dropPending()
        self.flush()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset or a broken pipe: the other side is gone, which is no news worth a line.
        context.close(promise: nil)
    }

    // MARK: - Commands

    var hasRoom: Bool {
        let client = self.client
        let pending = client.pendingCount
        guard !client.isPaused, !self.waitsForTurn, pending < self.shell.limits.requestsInFlightMax, self.isWritable,
            self.context != nil, self.overflow == nil
        else { return false }
        let (outputBytes, room) = (self.output.unsentBytes, self.shell.answerRoom)
        if pending == 0 { return outputBytes < max(room, 1) }
        let replyBytes = outputBytes + client.bufferedBytes + client.expectedValues * client.pace.bytesExpected
        return client.requests.bytes < self.shell.limits.requestBytesPause && replyBytes < room
    }

    /// Replies that wait for an earlier one are counted by the client.
    var answerBytes: Int { self.output.bytes.readableBytes }

    /// Begins the commands that are there, as far as there is room.
    func readOn() {
        // What is begun now is charged by itself.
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
        // What begins a line of every request over HTTP that a web page can cause without being asked for leave first.
        if command == nil, name == "POST" || name == "HOST:" { return self.refuseBrowser() }
        client.begin(command, at: self.shell.now.instant)
        if self.shell.sheds(behind: client.pendingCount), command?.permissions != nil { return self.shed(command) }
        if self.shell.watches(self.access.requester), let command,
            let refusal = self.refusal(of: command, self.parser.arguments)
        {
            self.parser.consume()
            return client.refuse(refusal)
        }
        if let command, command === Self.get, self.readAlone(command) { return }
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

    /// Replies to a `GET` for which nothing has to be waited for; false for any other.
    private func readAlone(_ command: Command) -> Bool {
        let (client, bucket) = (self.client, self.client.state.bucket)
        guard self.parser.count == 2, client.isIdle, self.shell.readsOne(in: bucket),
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

    /// The flush at the end of the turn reads on, or closes.
    func wake() { self.announceOutput() }

    /// A message cannot wait or be refused, so without memory for it those subscribers go who have more than their share.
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
        let info = Info(shell: self.shell, port: self.context?.localAddress?.port ?? 0)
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
