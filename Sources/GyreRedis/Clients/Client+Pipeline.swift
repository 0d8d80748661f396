import GyreBase
import GyreData
import GyreMessages
import NIOCore

/// Running commands in their turn, and sending replies in their order.
extension Client {
    // MARK: - Entering

    /// Replies to a command that asks the node nothing.
    package func reply(_ reply: Reply) {
        self.countImmediateCall(reply)
        guard !self.pipeline.isEmpty else {
            if !self.state.isSilent { self.connection?.write(reply, self.state.version) }
            return
        }
        // A client can have anything sent back to it, so this is charged like a value. What tells of something that was done, such as
        // `QUEUED` or the head of an `EXEC`, is no longer than a refusal and always goes out.
        let bytes = reply.bytesExpected
        self.append(
            bytes > Reservation.itemBytes && !self.service.requests.admits(bytes) ? .overloaded : reply, charged: true)
    }

    /// Puts a reply behind those that are waited for.
    @discardableResult
    func append(_ reply: Reply, charged isCharged: Bool = false) -> PendingCommand {
        let bytes = reply.bytesExpected
        let command = PendingCommand(.none, .other, bytes: isCharged ? bytes : 0, of: self)
        (command.reply, command.replyBytes) = (reply, bytes)
        self.bufferedBytes += bytes
        self.pipeline.append(command)
        return command
    }

    /// Keeps the place of a reply that comes later; returns what takes it. With `pausesClient` no further command is run until then.
    package func replyLater(version: ProtocolVersion? = nil, pausesClient: Bool = false) -> (Reply) -> Void {
        let command = PendingCommand(.none, .other, bytes: 0, version: version, of: self)
        command.row = self.uncounted.take()
        if self.service.slowLog.recordsCommands, command.row != nil { command.slowLogCandidate = self.dispatched }
        self.pipeline.append(command)
        if pausesClient { self.isPaused = true }
        return { reply in
            if pausesClient { self.isPaused = false }
            self.complete(command, reply)
        }
    }

    /// Gives a job its place in the pipeline.
    func enter(
        _ access: KeyAccess, _ operation: OperationKind, bytes: Int, values: Int = 0, tokens: Set<UInt64> = [],
        joins: @autoclosure () -> Batch.Part? = nil, _ job: @escaping Command.Job
    ) {
        guard let command = self.admit(access, operation, bytes: bytes, values: values) else { return }
        command.tokens = tokens
        self.schedule(command, .job(job))
        guard command.start != nil else { return }
        command.call = self.dispatched.map(self.call)
        self.noteWaiting(command, joins: joins())
    }

    /// The same for a plain `GET` or `SET`.
    func enter(_ request: ClientRequest, _ row: Command, _ arguments: Arguments, _ name: ObjectName) {
        let isWrite = row.flags.contains(.write)
        let access = KeyAccess(isWrite ? .write : .read, name)
        guard let command = self.admit(access, row.operation, bytes: request.valueBytes, values: isWrite ? 0 : 1) else {
            return
        }
        if isWrite, arguments.count == 3 { command.written = arguments[2] }
        let blocker = self.schedule(command, .plain(request, row, arguments))
        if command.start != nil {
            command.call = self.call(row, arguments)
            self.noteWaiting(command, joins: .command(row, arguments, [name]))
        }
        guard let blocker, let written = blocker.written, !isWrite, command.stages == nil else { return }
        // A newer write may be announced to a tracking client before this reply.
        guard self.tracker == nil else { return }
        // A `SET` that began before this read arrived may already have been replaced by another client's write.
        let hasBegunEarlier = blocker.start == nil && blocker.startedAt < command.startedAt
        if hasBegunEarlier, self.service.host.usesBallots(in: name.bucket) { return }
        // It shows what that `SET` writes, and so nothing has to wait for it.
        self.pipeline.touch(command, .none)
        command.joinable = nil
        (command.readsEarlierWrite, command.replyBytes, command.values) = (true, written.readableBytes, 0)
        self.bufferedBytes += written.readableBytes
        self.expectedValues -= 1
    }

    /// Prepares a single command that has to wait for running in a group, as `part`.
    private func noteWaiting(_ command: PendingCommand, joins part: Batch.Part?) {
        // A watch must see the keys that its client reads.
        guard let part, let call = command.call, command.access.mode != .read || self.state.watch == nil else {
            return self.noteWaiting(command, joinable: nil)
        }
        var names: [ObjectName] = []
        if case .command(_, _, let commandNames) = part { names = commandNames }
        self.noteWaiting(
            command,
            joinable: Joinable(
                parts: [part], calls: [call], names: names, isExec: false, hasScript: false, isCounted: true))
    }

    /// A command has to wait. A write is then run even if the client disconnects.
    func noteWaiting(_ command: PendingCommand, joinable: Joinable?) {
        guard command.stages == nil else { return }
        command.joinable = joinable
        guard command.access.isWrite else { return }
        command.isDelayedWrite = true
        if joinable != nil, command.values > 1 {
            // Its keys are read under the memory limit of the executor. Counting each would keep groups small.
            self.expectedValues -= command.values - 1
            command.values = 1
        }
        self.outliving += 1
    }

    /// Nil where there is no memory for it, which is then its reply.
    func admit(_ access: KeyAccess, _ operation: OperationKind, bytes: Int, values: Int) -> PendingCommand? {
        guard self.service.requests.admits(bytes) else {
            if access.isWrite { self.filling?.hasFailed = true }
            self.reply(.overloaded)
            return nil
        }
        var access = access
        if self.filling != nil { access.isPlainSet = false }
        // Two writes of one key may then go different ways, or one may be refused and sent again.
        if access.isBlindWrite, self.service.host.isRingChanging { access.mode = .update }
        let command = PendingCommand(access, operation, bytes: bytes, of: self)
        (command.values, command.stages) = (values, self.filling)
        command.row = self.uncounted.take()
        if self.service.slowLog.recordsCommands, command.row != nil { command.slowLogCandidate = self.dispatched }
        self.pipeline.append(command)
        self.expectedValues += values
        if command.outlivesClient { self.outliving += 1 }
        return command
    }

    /// Begins a command, or lets it wait; returns the command that it waits for.
    @discardableResult
    func schedule(_ command: PendingCommand, _ start: PendingCommand.Start) -> PendingCommand? {
        if let delayed = self.delayedWrite {
            // Waiting gains nothing unless the next write would otherwise need a commit of its own.
            let needsOwnCommit = command.access.isWrite && command.access.follows(delayed.access)
            if delayed.followers.isEmpty, !needsOwnCommit { self.releaseDelayedWrite() }
        } else if self.hasMoreInput, self.pipeline.count == 1, command.mayLeadGroup {
            command.start = start
            self.delayedWrite = command
            return nil
        }
        if let stages = command.stages, !stages.add(command) {
            command.start = start
            return nil
        }
        guard let blocker = self.pipeline.blocker(of: command) else {
            self.start(command, start)
            return nil
        }
        command.start = start
        blocker.followers.append(command)
        return blocker
    }

    /// The connection has run all commands that it has, or may run no more for now.
    package func endInput() {
        self.hasMoreInput = false
        self.releaseDelayedWrite()
    }

    private func releaseDelayedWrite() {
        if let delayed = self.delayedWrite.take() { self.resume(delayed) }
    }

    private func start(_ command: PendingCommand, _ start: PendingCommand.Start) {
        switch start {
        case .job(let job):
            job { reply in
                if command.values > 0 { self.pace.note(reply.bytesExpected) }
                self.complete(command, reply)
            }
        case .plain(let request, let row, let arguments):
            self.service.ask(request) { response in
                self.pace.note(response)
                let response = self.service.host.bounded(response)
                if let reply = Reply(plain: response) { return self.complete(command, reply, response) }
                CommandWork.run(row, arguments, request.name.map { [$0] } ?? [], self.service) {
                    self.complete(command, $0.reply)
                }
            }
        }
    }

    /// Begins a command that has waited, unless it has to wait for another one.
    func resume(_ command: PendingCommand) {
        guard command.start != nil else { return }
        if let next = self.pipeline.blocker(of: command) { return next.followers.append(command) }
        if self.beginGroup(with: command) { return }
        command.joinable = nil
        command.startedAt = self.service.host.instant
        if let refusal = command.call.take()?.refusal {
            // Not from within, or the refusals of a whole pipeline would nest.
            command.start = nil
            return self.service.host.goOnLater { self.complete(command, refusal) }
        }
        if let start = command.start.take() { self.start(command, start) }
    }

    // MARK: - Ending

    func complete(_ command: PendingCommand, _ reply: Reply, _ response: ClientResponse? = nil) {
        guard self.pipeline.contains(command), case .none = command.reply else { return }
        let host = self.service.host
        self.pipeline.touch(command, .none)
        self.expectedValues -= command.values
        self.bufferedBytes -= command.replyBytes
        let took = host.instant.since(command.startedAt)
        host.record(command.operation, response, isError: reply.isError, bytes: command.request.bytes, took: took)
        if let row = command.row { self.statistics.count(row, reply, took: command.isBlocking ? .zero : took) }
        if let candidate = command.slowLogCandidate.take() {
            self.service.slowLog.note(candidate, of: self, took: command.isBlocking ? .zero : took)
        }
        (command.request.bytes, command.start, command.call) = (0, nil, nil)
        command.joinable = nil
        if reply.isError, command.access.isWrite { self.written.note(failure: reply, behindWaits: command.waitsBefore) }
        let written = command.written.take()
        if command === self.pipeline.first {
            self.send(reply, of: command)
            while let next = self.pipeline.first, let reply = next.reply {
                self.bufferedBytes -= next.replyBytes
                self.send(reply, of: next)
            }
        } else {
            (command.reply, command.replyBytes) = (reply, reply.bytesExpected)
            self.bufferedBytes += command.replyBytes
        }
        if !command.followers.isEmpty { self.resumeFollowers(of: command, written: reply.isError ? nil : written) }
        guard command.outlivesClient, self.outliving > 0 else { return }
        self.outliving -= 1
        if let stages = command.stages.take() { self.noteEnd(of: command, reply, in: stages) }
        if self.outliving == 0, !self.isConnected { self.dropPending() }
    }

    private func resumeFollowers(of command: PendingCommand, written: ByteBuffer?) {
        var followers = command.followers.takeAll()
        // A follower that has waited for another command before may have been added after a later one.
        followers.sort { $0.number &- command.number < $1.number &- command.number }
        for follower in followers {
            if follower.readsEarlierWrite { self.read(follower, written: written) } else { self.resume(follower) }
        }
    }

    /// The `SET` before a `GET` of its key is over.
    private func read(_ command: PendingCommand, written: ByteBuffer?) {
        if let written { return self.complete(command, .bulk(written)) }
        guard self.pipeline.contains(command) else { return }
        // The write did not happen, or not for certain: the read has to be done. It must not show what came behind it.
        self.bufferedBytes -= command.replyBytes
        (command.readsEarlierWrite, command.replyBytes) = (false, 0)
        guard !self.pipeline.isOvertaken(command) else {
            return self.complete(
                command,
                .error(
                    "ERR this pipelined read has no valid result: the write before it failed, "
                        + "and a later write to the same key follows it; retry the read"))
        }
        self.pipeline.touch(command, command.access)
        self.resume(command)
    }

    /// Sends the reply of the first command, and of those that were refused behind it.
    private func send(_ reply: Reply, of command: PendingCommand) {
        self.pipeline.removeFirst()
        if command.isSilent { self.connection?.wake() } else { self.connection?.write(reply, command.version) }
        if command.releasesMessages { self.releaseMessages() }
        self.tracker?.sendDue()
        guard command.refusedBehind > 0 else { return }
        self.bufferedBytes -= command.refusedBehind * Reply.overloaded.bytesExpected
        self.connection?.writeOverloaded(times: command.refusedBehind)
    }
}
