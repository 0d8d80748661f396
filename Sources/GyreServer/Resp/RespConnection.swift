import GyreBase
import GyreMessages
import GyreNode
import GyreTLS
import GyreWire
import Logging
import NIOCore

/// A Redis client's connection to this node.
///
/// Commands that arrived together run together and are answered in order, and a client reads its own writes (`RespPipeline`).
/// Confined to the shell's loop.
final class RespConnection: ChannelInboundHandler, AnsweringConnection {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The number that answers carry.
    let id: UInt64
    let shell: NodeShell
    /// What the client chose.
    var session: RespSession
    private(set) var openedAt = Instant.start
    /// What it listens to.
    var topics: Set<Topics.Topic> = []
    /// What it waits for with a command such as `BLPOP`.
    var waiter: Waiter?
    /// Who asks.
    var access = ConnectionAccess()
    /// Who the client is by its certificate.
    private(set) var certified = Requester.unknown
    /// Whether something is under way beside which nothing is begun: a secret is being checked, or a transaction has to come first.
    var isHeldUp = false
    /// The `EXEC` whose commands are being entered.
    var filling: ExecStages?
    /// Commands that are not over and are done though the client is gone.
    var outliving = 0
    /// Whether the channel has ended.
    private(set) var isInactive = false
    /// Whether it stands in the line of `LongCommands`.
    var waitsForTurn = false
    var parser: RespParser
    private(set) var context: ChannelHandlerContext?
    var output = ConnectionOutput()
    var isClosing = false
    var isReadingPaused = false
    var pipeline = RespPipeline()
    private var requestBytes = 0
    var pace = AnswerPace()
    /// Values that are likely to be in the answers that are waited for.
    var valuesWaiting = 0 { didSet { self.shell.coming.count(self.valuesWaiting, inPlaceOf: oldValue) } }
    /// Bytes of answers that are known and wait for an earlier one.
    var answerBytesHeld = 0
    /// Bytes of commands that are not whole or not begun, as far as they are charged.
    var commandBytesHeld = 0
    /// What is charged for commands that wait for `EXEC`, and for topics.
    var queuedBytes = 0
    var topicBytes = 0
    /// Bytes that came from the client.
    private(set) var receivedBytes = 0
    var commandWatch: StallWatch?
    /// Whether the client has said that it has no more to say.
    private(set) var hasClientLeft = false
    /// Whether nothing more is read, for that reason or since the node stops.
    private var isInputClosed = false
    /// What the channel says, kept here since every command asks for it.
    private(set) var isWritable = false
    var countedBytes = 0
    private var farewell: Scheduled<Void>?
    var outputWatch: StallWatch?

    static let idleOutputBytesMax = 4 << 10
    private static let get = RespParser.packed("GET")

    init(id: UInt64, number: UInt64, shell: NodeShell) {
        self.id = id
        self.shell = shell
        self.session = RespSession(number: number, client: shell.clientNumber)
        self.parser = RespParser(limits: shell.limits.resp)
    }

    var caller: Caller { .resp(self) }
    var isAnswered: Bool { self.pipeline.isEmpty }

    // MARK: - The channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.isWritable = context.channel.isWritable
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) {
        self.shell.counters.connectionsAccepted += 1
        self.openedAt = self.shell.now.instant
        if self.shell.connections.count > self.shell.limits.connectionsMax {
            self.shell.counters.connectionsRefused += 1
            self.answer(.error("ERR max number of clients reached"))
            self.endAfterAnswers()
        }
        if self.shell.isStopping { self.finish() }
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        (self.isClosing, self.isInactive) = (true, true)
        self.leaveAll()
        self.waiter?.cancel()
        self.farewell?.cancel()
        if self.outliving == 0 { self.forget() }
        context.fireChannelInactive()
    }

    /// Lets go of all that the connection has.
    func forget() {
        self.pipeline.removeAll()
        self.valuesWaiting = 0
        self.forgetMemory()
        self.charge(-self.requestBytes)
        self.commandBytesHeld = 0
        self.shell.changeCallers { $0.remove(self.id) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { self.receive(self.unwrapInboundIn(data)) }

    func receive(_ bytes: ByteBuffer) {
        guard !self.isClosing else { return }
        self.shell.readClock()
        self.shell.counters.receivedBytes &+= UInt64(bytes.readableBytes)
        self.receivedBytes &+= bytes.readableBytes
        self.parser.append(bytes)
        guard !self.isReadingPaused else { return self.chargeCommands() }
        let beginsCommand = self.parser.bytesHeld == bytes.readableBytes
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
            self.hasClientLeft = true
            self.waiter?.leave()
            self.onInputClosed(context)
        }
        if let security = event as? ConnectionSecurity {
            self.certified = self.shell.tls?.requester(security) ?? .unknown
            self.access.become(self.certified, self.shell.access)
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
        guard !self.pipeline.isEmpty || self.isReadingPaused else { return }
        let span = TimeAmount.nanoseconds(self.shell.limits.respFarewell.nanoseconds)
        self.farewell = context.eventLoop.assumeIsolated().scheduleTask(in: span) { [weak self] in
            self?.context?.close(promise: nil)
        }
    }

    /// Answers what has arrived and closes, because the node stops.
    func finish() {
        guard !self.isClosing, let context = self.context else { return }
        self.onInputClosed(context)
        self.waiter?.hurry()
    }

    /// Closes after what is already to be written.
    func close() {
        self.isClosing = true
        self.pipeline.removeAll()
        self.outliving = 0
        self.flush()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset or a broken pipe: the other side is gone, which is no news worth a line.
        context.close(promise: nil)
    }

    // MARK: - Commands

    var hasRoom: Bool {
        let limits = self.shell.limits
        guard !self.isHeldUp, !self.waitsForTurn, self.pipeline.count < limits.requestsInFlightMax, self.isWritable,
            self.context != nil
        else { return false }
        let outputBytes = self.output.unsentBytes
        let room = self.shell.answerRoom
        if self.pipeline.isEmpty { return outputBytes < max(room, 1) }
        let answerBytes = outputBytes + self.answerBytesHeld + self.valuesWaiting * self.pace.bytesExpected
        return self.requestBytes < limits.requestBytesPause && answerBytes < room
    }

    var answerBytes: Int { self.output.bytes.readableBytes + self.answerBytesHeld }

    /// Begins the commands that are there, as far as there is room.
    func readOn() {
        // What is begun now is charged by itself.
        self.chargeCommands(0)
        defer { self.chargeCommands() }
        let now = self.shell.clusterTime
        do throws(RespError) {
            while !self.isClosing {
                guard self.hasRoom else { return self.pauseReading() }
                guard try self.parser.next() else {
                    return self.isInputClosed ? self.endAfterAnswers() : self.watchCommand()
                }
                self.session.beginCommand()
                if self.shell.sheds(behind: self.pipeline.count), RespCommand(self.parser)?.permissions != nil {
                    self.refuseAtOnce()
                    continue
                }
                let refusal =
                    self.shell.watchesAccess ? RespCommand(self.parser).flatMap(self.refusal) : nil
                if refusal != nil { self.session.queue?.isBroken = true }
                if refusal == nil, self.readAlone() { continue }
                let bytes = self.parser.keptBytes
                if refusal == nil, self.lacksRoom(for: bytes) {
                    self.refuseAtOnce()
                    continue
                }
                let step =
                    refusal.map { .answer($0) } ?? (self.topics.isEmpty ? nil : self.answerListener(self.parser))
                    ?? self.session.step(self.parser, at: now)
                self.parser.consume()
                // What has waited for `EXEC` is its own from now on.
                self.carryOut(step, bytes + self.chargeQueue())
            }
        } catch {
            self.refuseBytes("\(error)")
        }
    }

    /// Answers a `GET` for which nothing has to be waited for; false for any other command.
    private func readAlone() -> Bool {
        guard self.pipeline.isEmpty, let key = self.parser.onlyArgument(of: Self.get), self.session.queue == nil,
            !self.session.isSilent, self.topics.isEmpty, self.shell.readsOne(in: self.session.bucket),
            let name = try? ObjectName(bucket: self.session.bucket, key: key),
            let response = self.shell.readAlone(name)
        else { return false }
        self.parser.consume()
        self.pace.note(response)
        self.shell.counters.record(.get, response, valueBytes: 0, took: .zero)
        self.note(self.output.append(.answered(response), .value, self.session.version))
        return true
    }

    /// Begins a command, or lets it wait for an earlier one.
    func enter(_ slot: RespSlot, _ step: RespStep) {
        guard self.shell.hasRoom(forRequest: slot.bytes) else {
            if slot.access.isWrite { self.filling?.hasFailed = true }
            return self.answer(.overloaded)
        }
        let number = self.append(slot)
        self.valuesWaiting += slot.values
        self.charge(slot.bytes)
        slot.stages = self.filling
        if slot.outlivesClient { self.outliving += 1 }
        if let stages = self.filling, !stages.add(number, slot.access) {
            slot.step = step
            return
        }
        guard let blocker = self.pipeline.blocker(of: slot.access, before: number) else {
            return self.begin(number, step)
        }
        self.wait(number, step, for: blocker)
        guard case .ask(.get, _, _) = step, let index = self.pipeline.index(of: blocker),
            let written = self.pipeline[index].written, let own = self.pipeline.index(of: number)
        else { return }
        // It shows what that `SET` writes, and so nothing has to wait for it.
        self.pipeline.touch(number, .none)
        self.pipeline[own].isAnsweredByWrite = true
        self.pipeline[own].answerBytes = written.readableBytes
        self.pipeline[own].values = 0
        self.answerBytesHeld += written.readableBytes
        self.valuesWaiting -= 1
    }

    func wait(_ number: UInt32, _ step: RespStep, for blocker: UInt32) {
        guard let index = self.pipeline.index(of: number), let earlier = self.pipeline.index(of: blocker) else {
            return
        }
        self.pipeline[index].step = step
        self.pipeline[earlier].followers.append(number)
    }

    func begin(_ number: UInt32, _ step: RespStep) {
        guard self.pipeline.index(of: number) != nil else { return }
        switch step {
        case .ask(let request, _, _):
            self.shell.deliver(
                .client(
                    ReplyAddress(connection: self.id, request: UInt64(number) << 32), request,
                    timeout: self.shell.limits.respTimeout))
        case .run(let job, let access, _, _):
            if access.mode == .update { self.beginUpdate(job, number) } else { self.begin(job, number) }
        case .work(let work, let isExec): self.begin(work, isExec: isExec, number)
        case .loadScript(let body): self.beginLoad(body, number)
        case .findScripts(let hashes): self.findScripts(hashes, number)
        case .publish(let message, let channel):
            self.complete(number, .done(.integer(Int64(self.shell.publish(message, on: channel)))))
        case .act(let name, let id, let run, _):
            self.shell.redis.keySteps.add(KeySteps.Part(id: id, run: run) { self.complete(number, $0) }, to: name)
        case .flush(let buckets, let isAsync):
            self.flush(buckets) { [weak self] failure in
                guard let self else { return }
                if let failure { return self.complete(number, .done(.error("ERR \(failure)"))) }
                RespFlush.begin(buckets, isAsync: isAsync, self.shell) { [weak self] in
                    self?.complete(number, .done($0))
                }
            }
        case .answer, .information, .settings, .login, .acl, .reset, .end, .browser, .time, .transaction,
            .topics, .inspect, .block:
            break
        }
    }

    private func begin(_ job: RespJob, _ number: UInt32) {
        let (shell, timeout) = (self.shell, self.shell.limits.respTimeout)
        job.begin(
            on: shell,
            ask: { [id = self.id] request, part in
                let address = ReplyAddress(connection: id, request: UInt64(number) << 32 | UInt64(part))
                shell.deliver(.client(address, request, timeout: timeout))
            },
            done: { [weak self, isCounted = job.countsAnswers] answer in
                guard !isCounted else { return self?.complete(number, .done(answer)) ?? () }
                self?.pace.note(answer.bytesExpected)
                self?.complete(number, .done(shell.bounded(answer)))
            })
    }

    /// What reads and then writes comes to its end though its client is gone, so that it has either happened or not; so long its bytes
    /// count for the shell alone.
    func detachBytes(of number: UInt32) -> Int {
        guard let index = self.pipeline.index(of: number) else { return 0 }
        let bytes = self.pipeline[index].bytes
        self.pipeline[index].bytes = 0
        self.requestBytes -= bytes
        return bytes
    }

    private func beginUpdate(_ job: RespJob, _ number: UInt32) {
        let bytes = self.detachBytes(of: number)
        let (shell, timeout) = (self.shell, self.shell.limits.respUpdateTimeout)
        job.begin(
            on: shell,
            ask: { [weak self] request, part in
                shell.calls.ask(request, timeout: timeout) { [weak self] response in
                    self?.pace.note(response)
                    job.take(response, part: part, at: shell.clusterTime)
                }
            },
            done: { [weak self] answer in
                shell.requestBytes -= bytes
                self?.complete(number, .done(answer))
            })
    }

    /// Keeps the place of an answer that comes later.
    func reserve(version: RespVersion, bytes: Int = 0) -> UInt32 {
        self.charge(bytes)
        return self.append(
            RespSlot(
                shape: .value, access: .none, operation: .other, version: version, bytes: bytes, values: 0,
                started: self.shell.now.instant))
    }

    func append(_ slot: RespSlot) -> UInt32 {
        let number = self.pipeline.append(slot)
        if self.session.isSilent { self.pipeline[self.pipeline.count - 1].isSilent = true }
        return number
    }

    /// Users have changed; false when this one is let in no more.
    func refreshAccess() -> Bool { self.access.refresh(self.shell.access) }

    /// Charges bytes of requests to the connection and the shell.
    func charge(_ bytes: Int) {
        self.requestBytes += bytes
        self.shell.requestBytes += bytes
    }
}
