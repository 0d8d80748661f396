import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// A client in a blocking command such as `BLPOP`. It tries the non-empty keys one at a time, in order, until the
/// command pops an element. For `XREAD` and `XREADGROUP`, it runs the command on all keys until there is a reply.
///
/// One such attempt is called a *look*.
final class BlockedClient: Work {
    /// How often the client polls its keys if it receives no notification.
    static let interval = TimeSpan.seconds(10)
    /// How long the client waits for the memory that its reply needs. It retries after each `memoryWaitStep`.
    private static let memoryWaitMost = TimeSpan.seconds(10)
    private static let memoryWaitStep = TimeSpan.milliseconds(20)

    /// The keys to pop from, in the order of the arguments.
    let sources: [ObjectName]
    /// The streams to read, for `XREAD` and `XREADGROUP`.
    let streams: [ObjectName]
    /// When the command began, in milliseconds of cluster time.
    let since: UInt64
    /// The client's position in the order in which the clients of this node have blocked.
    let serial: UInt64
    /// Whether at least one look has found nothing.
    private(set) var hasWaited = false
    /// When the latest look began.
    private(set) var lookedAt = Instant.start

    private let service: RedisService
    private let call: Call
    /// The key to which the popped element is moved, if any.
    private let destination: ObjectName?
    private var read: StreamRead?
    /// Nil if the command has no timeout.
    private var deadline: Instant?
    private let isForever: Bool
    private let beganAt: Instant
    private var done: ((Reply?) -> Void)?
    private var cancelTimer: (() -> Void)?
    private(set) var isLooking = false
    /// Whether the client was woken since its latest look began.
    private(set) var isWoken = false
    private var hasLeft = false
    /// The reply that `CLIENT UNBLOCK` has requested.
    private var dismissal: Reply?
    /// When to look again, if the latest look has left an element to a client of another node.
    private var retryAt: Instant?
    /// The index of the source that is being tried. `reply` is the result of that attempt.
    private var source = 0
    private var reply: Reply?
    /// The size of the reply, if it is known.
    private var replyBytes = 0
    private var reservation: ReplyReservation
    /// When the wait for memory times out.
    private var memoryWaitEnd: Instant?

    /// `done` is called once. It receives nil if the client has left, or if the node stops while a command without a
    /// timeout is waiting.
    init(
        _ call: Call, _ names: [ObjectName], read: StreamRead?, seconds: Double, _ service: RedisService,
        done: @escaping (Reply?) -> Void
    ) {
        self.reservation = ReplyReservation(in: service.memory)
        // The only blocking commands with two fixed keys are those that move an element.
        let moves = call.command.keys.last == 2
        (self.sources, self.destination) = moves ? ([names[0]], names[1]) : (read == nil ? names : [], nil)
        (self.streams, self.read) = (read == nil ? [] : names, read)
        (self.call, self.service, self.done) = (call, service, done)
        (self.since, self.isForever) = (service.host.clusterTime.milliseconds, seconds == 0)
        self.beganAt = service.host.instant
        self.serial = service.blocked.nextSerial()
        // The timeout is capped at about a hundred years.
        let span = TimeSpan(nanoseconds: Int64(min(seconds, 3_000_000_000) * 1_000_000_000))
        self.deadline = seconds == 0 ? nil : service.host.instant.advanced(by: span)
    }

    func begin() {
        self.service.blocked.add(self)
        self.look()
    }

    /// Stops waiting, because the client has disconnected.
    func cancel() { self.end(nil) }

    /// Stops waiting, because the connection is closing. The client gets only an element that is available at once.
    func leave() {
        self.hasLeft = true
        if !self.isLooking { self.end(nil) }
    }

    /// Ends the wait with `reply`, unless a look in progress pops an element.
    func dismiss(with reply: Reply) { if self.isLooking { self.dismissal = reply } else { self.end(reply) } }

    /// Checks the keys one last time and then ends the wait, because the node is stopping.
    func hurry() {
        self.deadline = self.service.host.instant
        self.wake()
    }

    /// Notifies the client that an element may be available.
    func wake() { if self.isLooking { self.isWoken = true } else if self.done != nil { self.look() } }

    /// Whether the command is `XREADGROUP`.
    var readsAsGroup: Bool { self.call.command.name == "xreadgroup" }

    /// Whether the timeout has expired.
    func isDue(at now: Instant) -> Bool { self.deadline.map { now >= $0 } ?? false }

    // MARK: - Looking

    private func look() {
        self.cancelTimer.take()?()
        self.isLooking = true
        if self.isWoken { self.service.blocked.noteRepeatedLook(of: self) }
        self.isWoken = false
        self.retryAt = nil
        self.replyBytes = 0
        self.lookedAt = self.service.host.instant
        self.service.blocked.beginLook(of: self)
        if self.read == nil { self.look(from: 0) } else { self.readStreams() }
    }

    /// Whether the client has gone, so that a popped element would be lost.
    private var isGone: Bool { self.done == nil || self.hasLeft && self.hasWaited }

    private func readStreams() {
        let call = self.call
        CommandWork.run(call.command, call.arguments, self.streams, tracked: call.tracked, self.service) {
            transaction in
            // `CommandWork` reserves the memory from here on.
            self.reservation.release()
            guard !self.isGone else { return .nullArray }
            do {
                let reply =
                    try self.call.refusal ?? self.read?.run(in: &transaction, hasWaited: self.hasWaited) ?? .nullArray
                self.replyBytes = reply.bytesExpected
                return reply
            } catch { return Reply(thrown: error) }
        } done: {
            if $0.reply == .nullArray { self.rest() } else { self.conclude($0.reply) }
        }
    }

    private func look(from first: Int) {
        guard first < self.sources.count, self.done != nil else { return self.rest() }
        guard self.sources.count > 1 else { return self.take(from: 0) }
        self.service.blocked.lengths.findFilled(self.sources[first...]) { result in
            switch result {
            case .success(let source): if let source { self.take(from: source) } else { self.rest() }
            case .failure(let failure): self.end(Reply(failure))
            }
        }
    }

    private var names: [ObjectName] { [self.sources[self.source]] + (self.destination.map { [$0] } ?? []) }

    private func take(from source: Int) {
        self.source = source
        self.service.executor.run(self, on: self.names, self.names.isOneKey ? [] : .exclusive)
    }

    func apply(to transaction: inout Transaction) -> Progress {
        let names = self.names
        self.reply = nil
        guard !self.isGone else { return .done }
        transaction.bind(names)
        let length = Self.length(of: &transaction.key)
        if let refusal = self.call.refusal {
            self.reply = refusal
        } else if self.mayPop(transaction.key, length: length) {
            let outcome = self.reservation.run(in: &transaction, isWrite: true) { transaction in
                self.call.command.apply(self.call.arguments, on: names, in: &transaction)
            }
            switch outcome {
            case .kept(let reply): if reply != .null, reply != .nullArray { self.reply = reply }
            case .refused(let refusal, let bytes):
                self.reply = refusal
                self.replyBytes = bytes
            case .paused(let pause): return .paused(pause)
            }
        }
        self.service.blocked.lengths.note(names[0], length: Self.length(of: &transaction.key))
        return self.reply?.isError == true && !names.isOneKey && transaction.isChangedByCommand ? .abandoned : .done
    }

    /// The length of a list or sorted set, or 0 for any other value.
    private static func length(of key: inout KeyState) -> Int {
        key.kind.flatMap { $0.isQueue ? try? key.collection($0, byName: true).length : nil } ?? 0
    }

    private func mayPop(_ key: KeyState, length: Int) -> Bool {
        switch self.service.blocked.permission(for: self, toPop: key, length: length) {
        case .granted: return true
        case .refused: return false
        case .deferred(let end):
            self.retryAt = min(end, self.retryAt ?? end)
            return false
        }
    }

    /// Called when the pop is undone. The queue length that was cached after the pop is then no longer valid.
    func restart() {
        self.reservation.release()
        self.service.blocked.lengths.note(self.sources[self.source], length: 1)
    }

    func finish(_ error: ExecutionError?) {
        let name = self.sources[self.source]
        if let error, error != .abandoned {
            self.service.blocked.lengths.note(name, length: 1)
            self.end(Reply(error))
        } else if let reply = self.reply {
            self.conclude(reply)
        } else {
            self.service.blocked.wake(name, before: self)
            self.look(from: self.source + 1)
        }
    }

    /// Ends with `reply`. If there was no memory for the real reply, waits for memory instead.
    private func conclude(_ reply: Reply) {
        guard reply == .overloaded, self.replyBytes > Reservation.freeBytes,
            self.replyBytes <= self.service.memory.most,
            self.done != nil
        else { return self.end(reply) }
        self.memoryWaitEnd = self.memoryWaitEnd ?? self.service.host.instant.advanced(by: Self.memoryWaitMost)
        self.waitForMemory()
    }

    /// Reserves the memory for the reply, and then looks again. Without the reservation, all waiting clients would
    /// build their replies each time that there is room for a single reply.
    private func waitForMemory() {
        self.cancelTimer = self.service.host.schedule(after: Self.memoryWaitStep) { [weak self] in
            guard let self else { return }
            if let dismissal = self.dismissal { return self.end(dismissal) }
            let end = min(self.memoryWaitEnd ?? .distantFuture, self.deadline ?? .distantFuture)
            guard !self.hasLeft, self.service.host.instant < end else { return self.end(.overloaded) }
            if self.reservation.reserve(self.replyBytes) { self.look() } else { self.waitForMemory() }
        }
    }

    /// Handles a look that has found nothing: waits, looks again or times out.
    private func rest() {
        self.isLooking = false
        self.memoryWaitEnd = nil
        self.reservation.release()
        guard self.done != nil, !self.hasLeft else { return self.end(nil) }
        if let dismissal = self.dismissal { return self.end(dismissal) }
        if self.isWoken { return self.look() }
        let now = self.service.host.instant
        if self.isDue(at: now) {
            // The timeout expired while an element was left for another node's client. This client may now take it.
            guard self.retryAt == nil else { return self.look() }
            return self.isForever ? self.end(nil) : self.timeOut()
        }
        // Look again soon after the first look, which may have used stale lengths from `QueueLengths`.
        let span = self.hasWaited || self.sources.count <= 1 ? Self.interval : QueueLengths.trustSpan
        let next = min(max(now, self.retryAt ?? now.advanced(by: span)), self.deadline ?? .distantFuture)
        if !self.hasWaited { self.service.blocked.noteFirstWait(of: self) }
        self.hasWaited = true
        self.service.blocked.announce(self)
        self.cancelTimer = self.service.host.schedule(after: next.since(now)) { [weak self] in self?.look() }
    }

    /// Ends the wait with a null reply, which tells the client that all keys were empty. In a strict bucket, any key
    /// that was last seen empty before this command began is read again first.
    private func timeOut() {
        let isStrict = self.sources.count > 1 && self.service.host.usesBallots(in: self.sources[0].bucket)
        if isStrict, self.service.blocked.lengths.forgetEmpty(self.sources, lookedAtBefore: self.beganAt) {
            return self.look()
        }
        self.end(.nullArray)
    }

    private func end(_ reply: Reply?) {
        self.reservation.release()
        guard let done = self.done.take() else { return }
        self.cancelTimer.take()?()
        self.service.blocked.remove(self)
        done(reply)
    }
}

extension Client {
    /// Checks the arguments of a blocking pop, and returns its timeout.
    private func seconds(of command: Command, _ arguments: Arguments) throws -> Double {
        guard let seconds = Double(text: arguments[command.keys.countAt == nil ? arguments.count - 1 : 1]),
            seconds.isFinite
        else {
            throw ReplyError("ERR timeout is not a float or out of range")
        }
        guard seconds >= 0 else { throw ReplyError("ERR timeout is negative") }
        guard seconds < Double(Int64.max / 1_000) else { throw ReplyError("ERR timeout is out of range") }
        if command.keys.last != 2 {
            // Without keys the handler only checks its arguments.
            var transaction = Transaction(at: self.service.host.clusterTime)
            if case .error(let text) = command.apply(arguments, on: [], in: &transaction) { throw ReplyError(text) }
        }
        return seconds
    }

    /// Blocks the client until an element is available. None of its other commands run in the meantime.
    func block(_ command: Command, _ arguments: Arguments, _ names: [ObjectName]) throws {
        let read = StreamRead.commands.contains { $0 === command } ? try StreamRead(arguments) : nil
        let seconds = try read?.seconds ?? self.seconds(of: command, arguments)
        let access = KeyAccess(!command.flags.contains(.write) ? .read : names.isOneKey ? .queued : .update, names)
        guard let pending = self.admit(access, .other, bytes: arguments.keptBytes, values: 0) else { return }
        pending.isBlocking = true
        self.isPaused = true
        let call = self.call(command, arguments)
        self.schedule(
            pending,
            .job { done in
                // The client has disconnected while its earlier writes ran. A popped element would be lost.
                guard self.isConnected else { return done(.null) }
                let blocked = BlockedClient(call, names, read: read, seconds: seconds, self.service) { reply in
                    (self.blocked, self.isPaused) = (nil, false)
                    if reply == nil {
                        pending.isSilent = true
                        self.connection?.endAfterReplies()
                    }
                    done(reply ?? .null)
                }
                self.blocked = blocked
                blocked.begin()
                if self.hasLeft { blocked.leave() } else if self.service.host.isStopping { self.hurry() }
            })
    }
}
