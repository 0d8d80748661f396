import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Schedules the commands of a pipeline, and sends their replies in order.
extension Client {
    // MARK: - Entering

    /// Replies to a command that needs no request to the node.
    public func reply(_ reply: Reply) {
        self.countImmediateCall(reply)
        guard !self.pipeline.isEmpty else {
            if !self.state.isSilent { self.connection?.write(reply, self.state.version) }
            return
        }
        // `ECHO` can return any data, so the reply counts against the memory limit like a value. Confirmations such as
        // `QUEUED` or the header of an `EXEC` reply are no longer than an error, and are always sent.
        let bytes = reply.bytesExpected
        self.append(
            bytes > Reservation.itemBytes && !self.service.requests.admits(bytes) ? .overloaded : reply, charged: true)
    }

    /// Queues a reply after the pending replies.
    @discardableResult
    func append(_ reply: Reply, charged isCharged: Bool = false) -> PendingCommand {
        let bytes = reply.bytesExpected
        let command = PendingCommand(.none, .other, bytes: isCharged ? bytes : 0, of: self)
        (command.reply, command.replyBytes) = (reply, bytes)
        self.bufferedBytes += bytes
        self.pipeline.append(command)
        return command
    }

    /// Reserves a position for a later reply, and returns the closure that delivers it. If `pausesClient` is set, no
    /// further command runs until then.
    public func replyLater(version: ProtocolVersion? = nil, pausesClient: Bool = false) -> (Reply) -> Void {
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

    /// Adds a job to the pipeline. `bucket` is the bucket of its keys, if that is not the selected database.
    func enter(
        _ access: KeyAccess, _ operation: OperationKind, bytes: Int, values: Int = 0, in bucket: ByteBuffer? = nil,
        joins: @autoclosure () -> Batch.Part? = nil, _ job: @escaping Command.Job
    ) {
        guard let command = self.admit(access, operation, bytes: bytes, values: values, in: bucket) else { return }
        self.schedule(command, .job(job))
        guard command.start != nil else { return }
        command.call = self.dispatched.map(self.call)
        self.noteWaiting(command, joins: joins().map { .part($0) })
    }

    /// Adds a `GET` or `SET` that bypasses the executor to the pipeline.
    func enter(_ request: ClientRequest, _ row: Command, _ arguments: Arguments, _ name: ObjectName) {
        let isWrite = row.flags.contains(.write)
        let access = KeyAccess(isWrite ? .write : .read, name)
        guard let command = self.admit(access, row.operation, bytes: request.valueBytes, values: isWrite ? 0 : 1) else {
            return
        }
        self.schedule(command, .plain(request, row, arguments))
        guard command.start != nil else { return }
        command.call = self.call(row, arguments)
        self.noteWaiting(command, joins: .plain(name))
    }

    /// Prepares a waiting command so that it can run in a `PipelineGroup`.
    private func noteWaiting(_ command: PendingCommand, joins joinable: Joinable?) {
        // A read under `WATCH` runs on its own, because the `Watch` must record the versions that it finds.
        let mayJoin = command.call != nil && (command.access.mode != .read || self.state.watch == nil)
        self.noteWaiting(command, joinable: mayJoin ? joinable : nil)
    }

    /// Records that a command has to wait. A waiting write runs even if the client disconnects.
    func noteWaiting(_ command: PendingCommand, joinable: Joinable?) {
        command.joinable = joinable
        guard command.access.isWrite else { return }
        command.isDelayedWrite = true
        if joinable != nil, command.values > 1 {
            // Count one value, not one per key, so that more commands can queue. The executor limits the reads' memory.
            self.expectedValues -= command.values - 1
            command.values = 1
        }
        self.outliving += 1
    }

    /// Appends a command to the pipeline. If there is no memory for it, replies with an error and returns nil.
    func admit(_ access: KeyAccess, _ operation: OperationKind, bytes: Int, values: Int, in bucket: ByteBuffer? = nil)
        -> PendingCommand?
    {
        guard self.service.requests.admits(bytes) else {
            self.reply(.overloaded)
            return nil
        }
        var access = access
        if access.usesKeys, self.service.host.usesBallots(in: bucket ?? self.state.bucket) { access.makeStrict() }
        // During a ring change, two writes of one key may take different routes, or one may be refused and sent again.
        if access.mode == .write, self.service.host.isRingChanging { access.mode = .update }
        let command = PendingCommand(access, operation, bytes: bytes, of: self)
        command.values = values
        command.row = self.uncounted.take()
        if self.service.slowLog.recordsCommands, command.row != nil { command.slowLogCandidate = self.dispatched }
        self.pipeline.append(command)
        self.expectedValues += values
        if command.outlivesClient { self.outliving += 1 }
        return command
    }

    /// Starts a command or makes it wait.
    func schedule(_ command: PendingCommand, _ start: PendingCommand.Start) {
        if let delayed = self.delayedLeader {
            // Keep the delayed command waiting only if this command or another one may join its group.
            let mayJoin = command.access.isWrite == delayed.access.isWrite && command.access.follows(delayed.access)
            if delayed.followers.isEmpty, !mayJoin { self.releaseDelayedLeader() }
        } else if self.hasMoreInput, self.pipeline.count == 1, command.mayLeadGroup(start) {
            command.start = start
            self.delayedLeader = command
            return
        }
        guard let blocker = self.pipeline.blocker(of: command) else { return self.start(command, start) }
        command.start = start
        blocker.followers.append(command)
    }

    /// Called when the connection has run all received commands, or may not run any more for now.
    public func endInput() {
        self.hasMoreInput = false
        self.releaseDelayedLeader()
    }

    private func releaseDelayedLeader() {
        if let delayed = self.delayedLeader.take() { self.resume(delayed) }
    }

    private func start(_ command: PendingCommand, _ start: PendingCommand.Start) {
        switch start {
        case .job(let job):
            job { reply in
                if command.values > 0 { self.pace.note(reply.bytesExpected) }
                self.complete(command, reply)
            }
        case .plain(let request, let row, let arguments): self.ask(request, for: command, row, arguments)
        }
    }

    /// Sends the request of a `GET` or `SET` that bypasses the executor.
    private func ask(
        _ request: ClientRequest, for command: PendingCommand, _ row: Command, _ arguments: Arguments, repeats: Int = 0
    ) {
        let host = self.service.host
        let began = repeats == 0 ? command.startedAt : host.instant
        host.ask(request, timeout: self.service.timeout) { response in
            let host = self.service.host
            if case .failed = response, host.mayRepeat(request, after: response, since: began, repeats: repeats) {
                return self.ask(request, for: command, row, arguments, repeats: repeats + 1)
            }
            self.pace.note(response)
            let response = host.bounded(response)
            if let reply = Reply(plain: response) { return self.complete(command, reply, response) }
            CommandWork.run(row, arguments, request.name.map { [$0] } ?? [], self.service) {
                self.complete(command, $0.reply)
            }
        }
    }

    /// Starts a waiting command, unless it now has to wait for another one.
    func resume(_ command: PendingCommand) {
        guard command.start != nil else { return }
        if let next = self.pipeline.blocker(of: command) { return next.followers.append(command) }
        if self.beginGroup(with: command) { return }
        command.joinable = nil
        command.startedAt = self.service.host.instant
        if let refusal = command.call.take()?.refusal {
            // Defer the completion, because it resumes the next command, and many refusals would recurse deeply.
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
        if reply.isError, command.access.isWrite { self.written.note(failure: reply) }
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
        if !command.followers.isEmpty { self.resumeFollowers(of: command) }
        guard command.outlivesClient, self.outliving > 0 else { return }
        self.outliving -= 1
        if self.outliving == 0, !self.isConnected { self.dropPending() }
    }

    private func resumeFollowers(of command: PendingCommand) {
        var followers = SmallArray<PendingCommand>()
        swap(&followers, &command.followers)
        if followers.count == 1 { return self.resume(followers[0]) }
        // Restore pipeline order. A command that first waited for a different one may have been appended late.
        for follower in followers.sorted(by: { $0.number &- command.number < $1.number &- command.number }) {
            self.resume(follower)
        }
    }

    /// Sends the reply of the first command, and `-OVERLOADED` for each command that was refused directly after it.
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
