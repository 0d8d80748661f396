public import GyreBase
import GyreCausality
public import GyreExecutor
import GyreMessages
import NIOCore

/// One Redis client of a node, without its socket. It receives commands and passes the replies to its connection in
/// order.
///
/// Commands that arrive together share their requests to other nodes where they can (`Pipeline`).
public final class Client {
    let service: RedisService
    /// Nil once the client has disconnected.
    private(set) var connection: (any Connection)?
    /// The settings of the connection.
    public var state: ClientState
    /// The authenticated user.
    public var user = User()
    var pipeline = Pipeline()
    /// The memory used by the client's requests.
    public let requests: Account
    /// The memory for the commands that wait for `EXEC`, and for watched keys.
    private var queued: Reservation
    /// Cancels the timer that expires a large open transaction.
    private var cancelExpiry: (() -> Void)?
    /// The size of the finished replies that wait for an earlier reply.
    public internal(set) var bufferedBytes = 0 {
        didSet { self.bufferedReservation.bytes = self.bufferedBytes > Reservation.freeBytes ? self.bufferedBytes : 0 }
    }
    private var bufferedReservation: Reservation
    /// The size of the replies buffered in the connection that count against the memory limit.
    public var unreadBytes = 0
    /// The number of values expected in the pending replies.
    public internal(set) var expectedValues = 0 {
        didSet {
            if self.expectedValues != oldValue {
                self.service.host.expect(values: self.expectedValues, inPlaceOf: oldValue)
            }
        }
    }
    /// Estimates the size of the expected values.
    public var pace = AnswerPace()
    /// Whether a command is in progress during which no further command may run.
    public internal(set) var isPaused = false
    /// The latest command and its arrival time.
    public private(set) var last: (command: Command?, at: Instant)
    /// The subcommand of the latest command, if that command has subcommands.
    private var subcommand: String?
    /// The command that is being dispatched.
    private(set) var dispatched: (Command, Arguments)?
    /// The statistics row of the dispatched command, until it is counted or a `PendingCommand` takes it over.
    var uncounted: CommandRow?
    /// Whether the dispatched command belongs to an `EXEC`, so that it must not block.
    var isInExec = false
    /// Whether the connection has more input, and will call `endInput` once it has run the commands in it.
    public var hasMoreInput = false
    /// The first command of a pipeline, while it waits for the commands that may join its group.
    var delayedLeader: PendingCommand?
    /// The number of unfinished commands that run even if the client disconnects.
    public internal(set) var outliving = 0 { didSet { self.service.outliving += self.outliving - oldValue } }
    /// The state of a blocking command such as `BLPOP`.
    var blocked: BlockedClient?
    /// Whether the client has closed its side of the connection.
    private(set) var hasLeft = false
    /// The client's subscriptions, or nil if it has never subscribed.
    var subscriber: Subscriber?
    /// Nil unless `CLIENT TRACKING` is on.
    var tracker: Tracker?
    var written = ConnectionWrites()

    /// `number` is the serial number of the connection on this node.
    public init(number: UInt64, of service: RedisService, over connection: any Connection) {
        (self.service, self.connection, self.last) = (service, connection, (nil, service.host.instant))
        self.state = ClientState(number: number, client: service.clientNumber, cluster: service.clusterMode.newSession)
        self.requests = Account(most: .max, of: service.requests)
        self.queued = Reservation(in: self.requests)
        self.bufferedReservation = Reservation(in: service.memory)
        service.clients[number] = ClientReference(client: self)
    }

    var isConnected: Bool { self.connection != nil }
    /// The blocks of the `SlotMap` that the client's listings cover, or nil for all.
    var listedBlocks: Set<Int>? { self.service.clusterMode.redirection(for: self)?.listedBlocks }
    /// The number of replies that have not been sent yet.
    public var pendingCount: Int { self.pipeline.count }
    /// The number of `PipelineGroup`s that are running as transactions.
    public internal(set) var runningGroups = 0
    public var isBlocked: Bool { self.blocked != nil }
    /// The latest command, as `CLIENT LIST` shows it.
    public var lastCommandName: String {
        guard let command = self.last.command else { return "NULL" }
        return command.name + (command.flags.contains(.container) ? self.subcommand.map { "|" + $0 } ?? "" : "")
    }
    /// Whether the connection may answer a `GET` without going through this object. That requires an empty pipeline and
    /// no mode that affects the command.
    public var isIdle: Bool {
        self.pipeline.isEmpty && self.state.queue == nil && self.state.watch == nil && !self.state.isSilent
            && !self.isSubscribed && self.service.monitors.isEmpty && self.tracker == nil
            && self.service.slowLog.thresholdMicroseconds != 0
            && !self.state.cluster.isOn
    }

    // MARK: - Commands

    /// Records the arrival of a command, which is nil if it is unknown. A call to `run` or a refusal follows.
    public func begin(_ command: Command?, at now: Instant) {
        self.state.beginCommand()
        if self.tracker != nil { self.expireCachingChoice() }
        self.last = (command, now)
    }

    /// Runs the command, or queues it for `EXEC`.
    public func run(_ command: Command?, _ arguments: Arguments) {
        do {
            if let reply = self.replyAsSubscriber(command, arguments) {
                self.countSubscriberCall(command, reply)
                return self.reply(reply)
            }
            guard let command else { throw Self.unknown(arguments) }
            guard command.accepts(arguments.count) else { throw ReplyError.arity(arguments) }
            try command.checkLengths(of: arguments)
            if self.state.cluster.isOn, !command.keys.isNone {
                try self.service.clusterMode.checkKeys(of: command, arguments, for: self)
            }
            if !self.service.monitors.isEmpty, !self.isMonitor {
                let (bucket, origin) = (self.state.queue?.bucket ?? self.state.bucket, self.connection?.remote ?? "")
                self.service.monitors.show(Monitors.line(command, arguments, in: bucket, from: origin))
            }
            if command.flags.contains(.container) {
                self.subcommand =
                    arguments.count > 1 ? arguments.shown(1, 16).lowercased().filter { $0.isASCII && $0 > " " } : nil
            }
            if self.state.queue != nil, command.isQueued {
                try self.enqueue(command, arguments)
            } else {
                try self.dispatch(command, arguments)
            }
        } catch { self.refuse(Reply(thrown: error)) }
        self.chargeQueue()
    }

    /// Refuses the command, and marks an open transaction as failed.
    public func refuse(_ reply: Reply) {
        // If `uncounted` is set, a handler has thrown the error, and `reply` counts it as a failed call.
        if self.uncounted == nil { self.statistics.countRejection(self.last.command?.row, reply) }
        self.state.queue?.isBroken = true
        self.chargeQueue()
        self.reply(reply)
    }

    /// Whether a command with `count` arguments of `bytes` in total must be refused for lack of memory before it is
    /// processed.
    public func lacksRoom(for command: Command?, count: Int, bytes: Int) -> Bool {
        guard !self.service.requests.admits(bytes + (count + 1) * Reservation.itemBytes, after: self.queued.bytes)
        else { return false }
        return count >= 1_024 || command === Transactions.watch
            || self.state.queue?.isBroken == false && command?.isQueued == true
    }

    /// Refuses the command with `-OVERLOADED`. Overload causes many refusals, so each must be as cheap as possible.
    public func shed(_ command: Command?) {
        self.statistics.countOverload(command?.row)
        if command === Transactions.watch, self.state.queue == nil { self.watch.isBroken = true }
        self.state.queue?.isBroken = true
        self.chargeQueue()
        guard !self.state.isSilent else { return }
        guard let last = self.pipeline.last else { return self.connection?.writeOverloaded(times: 1) ?? () }
        last.refusedBehind += 1
        self.bufferedBytes += Reply.overloaded.bytesExpected
    }

    /// Updates the memory charged for queued commands and watched keys. A large transaction gets an expiry timer.
    func chargeQueue() {
        self.queued.bytes = (self.state.queue?.keptBytes ?? 0) + (self.state.watch?.keptBytes ?? 0)
        guard self.queued.bytes > Reservation.freeBytes else { return self.cancelExpiry.take()?() ?? () }
        guard self.cancelExpiry == nil else { return }
        self.cancelExpiry = self.service.host.schedule(after: QueuedCommands.openMost) { [weak self] in
            self?.expireTransaction()
        }
    }

    private static func unknown(_ arguments: Arguments) -> ReplyError {
        let shown = (1..<max(1, min(arguments.count, 20))).map { "'\(arguments.shown($0, 128))' " }
        return ReplyError(
            "ERR unknown command '\(arguments.shown(0, 128))', with args beginning with: \(shown.joined())")
    }

    /// Starts a command whose arity has been checked, according to the kind of its handler.
    func dispatch(_ command: Command, _ arguments: Arguments) throws {
        self.dispatched = (command, arguments)
        defer { self.dispatched = nil }
        self.uncounted = command.row(for: arguments)
        switch command.handler {
        case .data: try self.dispatchData(command, arguments)
        case .client(let run):
            if let reply = try run(arguments, self) { self.reply(self.bounded(reply)) }
            self.countImmediateCall(.ok)
        case .server(let prepare):
            let (job, names) = (try prepare(arguments, self), try command.names(arguments, in: self.state.bucket))
            self.service.traffic.note(names, isWrite: command.flags.contains(.write))
            guard !command.flags.contains(.write) else {
                self.written.note(names)
                return self.enter(
                    KeyAccess(.update, names), command.operation, bytes: arguments.keptBytes, in: names.first?.bucket,
                    job)
            }
            // A listing counts as 128 expected values, which keeps other commands from starting while it runs.
            let values = names.isEmpty ? 128 : 1
            let keyless: OperationKind = command.flags.contains(.queries) ? .query : .other
            self.enter(
                KeyAccess(.read, names), names.isEmpty ? keyless : .get, bytes: arguments.keptBytes, values: values,
                in: names.first?.bucket
            ) { done in
                job { done(self.bounded($0)) }
            }
            self.tracker?.onUntrackableRead(of: names)
        case .script(let kind):
            let script = try Script(
                arguments, kind, isReadOnly: command.flags.contains(.readOnly), self.state, listing: self.listedBlocks)
            self.enter(
                Batch(
                    [.script(script)], [self.call(command, arguments)], of: self.user, isReadOnly: script.isReadOnly,
                    self.service), isExec: false,
                bytes: arguments.keptBytes)
        case .publish:
            let service = self.service
            let channel = try Channel.target(of: arguments)
            let isClusterClient = self.state.isClusterClient
            func publish() -> Reply {
                defer { service.publish(arguments[2], on: channel) }
                return .count(service.subscribers(of: channel, forClusterClient: isClusterClient))
            }
            guard self.pipeline.isEmpty else {
                // A subscriber must get the reply before its own message, so its `PUBLISH` cannot join a `Batch`.
                let part: Batch.Part? =
                    self.isSubscribed ? nil : .publish(arguments[2], channel: channel, isClusterClient: isClusterClient)
                return self.enter(KeyAccess(.publish, []), .other, bytes: arguments.keptBytes, joins: part) {
                    $0(publish())
                }
            }
            // A subscriber gets the reply before its own message.
            let delaysMessages = self.delayMessages()
            self.reply(publish())
            if delaysMessages { self.releaseMessages() }
        }
    }

    private func dispatchData(_ command: Command, _ arguments: Arguments) throws {
        let names = try command.names(arguments, in: self.state.bucket)
        let flags = command.flags(for: arguments)
        let isWrite = flags.contains(.write)
        guard !flags.contains(.readsAnyKey) else {
            let batch = Batch(
                [.command(command, arguments, names)], [self.call(command, arguments)], of: self.user,
                isReadOnly: !isWrite, self.service)
            return self.enter(batch, isExec: false, bytes: arguments.keptBytes)
        }
        self.service.traffic.note(names, isWrite: isWrite)
        if isWrite { self.written.note(names) }
        if command.flags.contains(.blocking), command.flags(for: arguments).contains(.blocking) {
            return try self.block(command, arguments, names)
        }
        if command.flags.contains(.perKey), names.count > 1 || command.plain != nil {
            return try self.enter(PerKeyCommand(command, arguments, names, self))
        }
        if let request = try self.plainRequest(command, arguments, names) {
            return self.enter(request, command, arguments, names[0])
        }
        guard !names.isEmpty else {
            var transaction = Transaction(at: self.service.host.clusterTime)
            return self.reply(self.bounded(command.apply(arguments, on: [], in: &transaction)))
        }
        let (access, watch) = (
            KeyAccess(!isWrite ? .read : names.isOneKey ? .queued : .update, names), self.state.watch
        )
        let tracked = self.trackedCall
        self.enter(
            access, command.operation, bytes: arguments.keptBytes, values: names.count,
            joins: .command(command, arguments, names)
        ) { done in
            CommandWork.run(command, arguments, names, watch: watch, tracked: tracked, self.service) { done($0.reply) }
        }
    }

    /// Returns a request that bypasses the executor, if the command has one. Reads never bypass it after `WATCH`,
    /// because the `Watch` must record the versions that they find.
    func plainRequest(_ command: Command, _ arguments: Arguments, _ names: [ObjectName]) throws -> ClientRequest? {
        guard let plain = command.plain, self.state.watch == nil || command.flags.contains(.write) else { return nil }
        guard !self.isTracked(command) else { return nil }
        return try plain(arguments, names[0], self)
    }

    /// Returns a put that overwrites the current value.
    ///
    /// The TTL begins when the coordinator stores the value. An absolute `expiry` overrides it, so that no delay
    /// postpones it.
    func put(_ value: ByteBuffer, under name: ObjectName, ttl: UInt64?, expiry: UInt64? = nil) -> ClientRequest {
        var put = PutRequest(
            id: self.state.nextID(), name: name, seen: .overwrite, value: value, timeToLiveMilliseconds: ttl)
        if let expiry, self.service.host.showsOne(name) {
            put.metadata = put.metadata.intending(Intent(expiry: expiry))
        }
        return .put(put)
    }

    /// Returns a job that records the flush in the audit log and then deletes the keys of the buckets. `blocks`
    /// restricts it as it does a `Listing`.
    func flush(_ buckets: [ByteBuffer], blocks: Set<Int>? = nil) -> Command.Job {
        for bucket in buckets { self.written.note(flushOf: bucket) }
        return { [connection = self.connection, service = self.service] done in
            if buckets.contains(where: { Database.buckets.contains($0) }) { service.changeReporter.report(.flush) }
            guard let connection else { return Flush.begin(buckets, blocks: blocks, service, done) }
            connection.audit(flushOf: buckets) { failure in
                if let failure {
                    done(.error("ERR \(failure)"))
                } else {
                    Flush.begin(buckets, blocks: blocks, service, done)
                }
            }
        }
    }

    /// Returns the reply of a command that has changed nothing, or an error if there is no memory for that reply.
    private func bounded(_ reply: Reply) -> Reply { self.service.memory.refusal(ofReply: reply.bytesExpected) ?? reply }

    // MARK: - Disconnecting

    /// Handles the end of the client's input. A half-closed connection cannot be distinguished from a killed client, so
    /// a blocking command stops waiting.
    public func leave() {
        self.hasLeft = true
        self.blocked?.leave()
    }

    /// Makes a blocked client check its keys one last time, because the node is stopping.
    public func hurry() { self.blocked?.hurry() }

    /// Ends the wait of a blocked client.
    public func unblock(with reply: Reply) { self.blocked?.dismiss(with: reply) }

    /// Handles a closed connection. Commands that have started run to completion, and so does an `EXEC`.
    public func disconnect() {
        self.unsubscribeFromAll()
        self.endTracking()
        self.service.clients[self.state.number] = nil
        (self.connection, self.hasLeft, self.state.queue, self.state.watch) = (nil, true, nil, nil)
        self.chargeQueue()
        self.blocked?.cancel()
        self.service.clusterMode.removeListener(self)
        if self.outliving == 0 { self.dropPending() }
    }

    /// Discards the commands whose replies have not been sent.
    public func dropPending() {
        self.pipeline.removeAll()
        self.delayedLeader = nil
        (self.expectedValues, self.bufferedBytes, self.outliving) = (0, 0, 0)
    }
}

extension Command {
    /// The operation kind under which the metrics count this data command.
    var operation: OperationKind { self.flags.contains(.deletes) ? .delete : self.flags.contains(.write) ? .put : .get }
}
