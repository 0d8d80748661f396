import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
public import NIOCore

/// `MULTI`, `EXEC`, `WATCH` and related commands.
///
/// An `EXEC` runs as one transaction, or is refused.
enum Transactions {
    private static let flags: Command.Flags = [.noScript, .anytime, .fast]

    static let watch = Command.client("watch", arity: -2, [Self.flags, .notQueued], keys: .all) { arguments, client in
        guard client.state.queue == nil else { throw ReplyError("ERR WATCH inside MULTI is not allowed") }
        let watch = client.watch
        let new = try watch.add(arguments.from(1), in: client.state.bucket)
        client.service.traffic.note(new, isWrite: false)
        client.enter(KeyAccess(.read, new), .get, bytes: arguments.keptBytes, values: new.count) { done in
            client.service.readHeads(new) {
                watch.observe([$0])
            } then: {
                done($0 ?? .ok)
            }
        }
        return nil
    }

    static let commands: [Command] = [
        Self.watch,
        .client("unwatch", arity: 1, Self.flags) { _, client in
            client.state.watch = nil
            return .ok
        },
        .client("multi", arity: 1, [Self.flags, .notQueued]) { _, client in
            // Not thrown, because this error does not abort the open transaction.
            guard client.state.queue == nil else { return .error("ERR MULTI calls can not be nested") }
            client.state.queue = QueuedCommands()
            return .ok
        },
        .client("discard", arity: 1, [Self.flags, .notQueued]) { _, client in
            guard client.state.queue.take() != nil else { throw ReplyError("ERR DISCARD without MULTI") }
            client.state.watch = nil
            return .ok
        },
        .client("exec", arity: 1, [.noScript, .anytime, .notQueued]) { _, client in
            guard let queue = client.state.queue.take() else { throw ReplyError("ERR EXEC without MULTI") }
            let watch = client.state.watch.take()
            // Release the queue's memory, which is charged to the running commands from now on.
            client.chargeQueue()
            guard watch?.isExpired != true else {
                throw ReplyError(
                    "EXECABORT Transaction discarded because it held more than 64 KiB of memory for "
                        + "more than 60 seconds.")
            }
            guard !queue.isBroken else {
                throw ReplyError("EXECABORT Transaction discarded because of previous errors.")
            }
            try client.service.clusterMode.redirection(for: client)?.checkKeys(of: queue.commands)
            if let refusal = queue.commands.refusal { return refusal }
            if let call = queue.unisolated {
                client.runAlone(call)
            } else {
                let batch = client.isolate(queue.commands, watch)
                client.enter(batch, isExec: true, bytes: queue.keptBytes + (watch?.keptBytes ?? 0))
            }
            return nil
        },
    ]
}

/// The commands that a client has sent between `MULTI` and `EXEC`.
public struct QueuedCommands {
    fileprivate static let countMax = 131_072
    fileprivate static let bytesMax = 64 << 20
    /// How long queued commands and watched keys are kept once they use more than `Reservation.freeBytes`.
    static let openMost = TimeSpan.seconds(60)

    fileprivate var commands: [Call] = []
    fileprivate var bytes = 0
    /// The memory used by the commands.
    private(set) var keptBytes = 0
    /// Whether a command was refused. If so, `EXEC` fails, and no commands are kept.
    var isBroken = false { didSet { (self.commands, self.keptBytes) = ([], 0) } }
    /// The database that a queued `SELECT` switches to. The permissions of later commands are checked against it.
    public fileprivate(set) var bucket: ByteBuffer?

    public var count: Int { self.commands.count }

    /// The only command, if it cannot be part of a transaction.
    fileprivate var unisolated: Call? { self.count == 1 && !self.commands[0].canBeIsolated ? self.commands[0] : nil }

    fileprivate mutating func append(_ call: Call) throws(ReplyError) {
        let (command, arguments) = (call.command, call.arguments)
        guard self.count < Self.countMax, self.bytes + arguments.bytes <= Self.bytesMax else {
            throw ReplyError(
                "TOOLARGE a transaction is limited to \(Self.countMax) commands and 64 MiB; "
                    + "split it, or send the commands without MULTI")
        }
        let database = self.bucket ?? call.database
        if let next = command.selects(arguments) { self.bucket = Database.buckets[next] }
        guard !self.isBroken else { return }
        self.commands.append(
            Call(
                command: command, arguments: arguments.copied, database: database, user: call.user,
                tracked: call.tracked, isQueued: true))
        self.bytes += arguments.bytes
        self.keptBytes += arguments.keptBytes
    }
}

extension Call {
    fileprivate var canBeIsolated: Bool { !self.command.flags(for: self.arguments).contains(.notIsolated) }
}

extension Command {
    /// Returns the database that a `SELECT` switches to, or nil for any other command.
    fileprivate func selects(_ arguments: Arguments) -> Int? {
        self.name == "select" ? try? arguments.database(1) : nil
    }
}

extension Client {
    /// The client's watch, which is created on first use.
    var watch: Watch {
        let watch = self.state.watch ?? Watch(self.service.watches)
        self.state.watch = watch
        return watch
    }

    /// Queues a command for `EXEC`.
    func enqueue(_ command: Command, _ arguments: Arguments) throws {
        guard !command.flags(for: arguments).contains(.noMulti) else {
            let name = command.name == "client" ? "client \(arguments.shown(1, 16))" : command.name
            throw ReplyError("ERR \(name.uppercased()) inside MULTI is not allowed")
        }
        let call = self.call(command, arguments)
        let isAlone = self.state.watch == nil && self.state.queue?.count == 0
        if let other = isAlone || call.canBeIsolated ? self.state.queue?.unisolated : call {
            let subcommand = other.command.flags.contains(.container) ? " " + other.arguments.shown(1, 16) : ""
            throw ReplyError(
                "ERR \((other.command.name + subcommand).uppercased()) cannot run atomically with other commands or "
                    + "after WATCH; send it outside MULTI")
        }
        try self.state.queue?.append(call)
        self.reply(.simple("QUEUED"))
    }

    /// Discards the queued commands and the watched keys. The expired watch that replaces them makes `EXEC` fail.
    func expireTransaction() {
        self.state.queue?.isBroken = true
        self.state.watch = nil
        self.watch.isExpired = true
        self.chargeQueue()
    }

    // MARK: - Running as one transaction

    /// Returns the commands as one transaction.
    fileprivate func isolate(_ commands: [Call], _ watch: Watch?) -> Batch {
        // Without keys, a listing has no changes to reflect, so it runs like one outside `MULTI`, which is faster.
        let hasKeys = commands.contains { !$0.command.keys.isNone }
        let blocks = self.listedBlocks
        var state = self.state
        let parts = commands.map { call -> Batch.Part in
            let (command, arguments) = (call.command, call.arguments)
            if let database = command.selects(arguments) { state.select(database) }
            do {
                switch command.handler {
                case .data: return .command(command, arguments, try command.names(arguments, in: state.bucket))
                case .script(let kind):
                    return .script(
                        try Script(
                            arguments, kind, isReadOnly: command.flags.contains(.readOnly), state, listing: blocks))
                case .publish:
                    let channel = try Channel.target(of: arguments)
                    return .publish(arguments[2], channel: channel, isClusterClient: state.isClusterClient)
                case .server where hasKeys:
                    return .listing(try TransactionListing(command, arguments, in: state.bucket, blocks: blocks))
                case .client, .server: return .later(command, arguments)
                }
            } catch { return .refused(Reply(thrown: error)) }
        }
        return Batch(parts, commands, of: self.user, watch: watch, self.service)
    }

    /// Runs an `EXEC` whose only command cannot be part of a transaction.
    fileprivate func runAlone(_ call: Call) {
        let delaysMessages = self.delayMessages()
        self.reply(.header(1))
        self.dispatchQueued(call)
        if delaysMessages { self.releaseMessagesBehindReplies() }
    }

    /// Adds a batch to the pipeline. If `isExec` is set, the replies are sent as one array.
    func enter(_ batch: Batch, isExec: Bool, bytes: Int) {
        batch.rememberScripts()
        let operation: OperationKind = batch.hasScript ? .other : .put
        let values = max(1, batch.names.count)
        let bucket = batch.names.first?.bucket
        guard let pending = self.admit(batch.access, operation, bytes: bytes, values: values, in: bucket) else {
            return
        }
        let hasLater = batch.hasLater
        let delaysMessages = self.delayMessages()
        // Commands that run after the commit may change the client's state, and their replies must follow directly.
        if hasLater { self.isPaused = true } else if delaysMessages { pending.releasesMessages = true }
        self.schedule(
            pending,
            .job { done in
                batch.run { result in
                    batch.noteWrites(in: &self.written)
                    func end() {
                        guard hasLater else { return }
                        if delaysMessages { self.releaseMessagesBehindReplies() }
                        self.isPaused = false
                        self.connection?.wake()
                    }
                    switch result {
                    case .failure(let refusal): done(refusal.reply)
                    case .success(let replies) where hasLater && self.isConnected:
                        done(.header(replies.count))
                        return self.reply(to: batch, replies, bytes: bytes, then: end)
                    case .success(let replies): done(isExec ? .array(replies) : replies[0])
                    }
                    end()
                }
            })
        guard pending.start != nil else { return }
        let mayJoin = batch.watch == nil && !hasLater && !delaysMessages && !batch.parts.isEmpty
        self.noteWaiting(pending, joinable: mayJoin ? .batch(batch, isExec: isExec) : nil)
    }

    /// Sends the replies of an isolated `EXEC`, and runs the commands that were deferred until after the commit.
    private func reply(to batch: Batch, _ replies: [Reply], bytes: Int, then: @escaping () -> Void) {
        self.walk(replies.indices, keeping: replies.reduce(bytes) { $0 + $1.bytesExpected }, then: then) { place in
            if case .later = batch.parts[place] {
                self.dispatchQueued(batch.calls[place])
            } else if self.pipeline.isEmpty {
                self.reply(replies[place])
            } else {
                self.append(replies[place])
            }
        }
    }

    private func dispatchQueued(_ call: Call) {
        if let refusal = call.refusal {
            self.statistics.countRejection(call.command.row, refusal)
            return self.reply(refusal)
        }
        self.isInExec = true
        defer { self.isInExec = false }
        do { try self.dispatch(call.command, call.arguments) } catch { self.reply(Reply(thrown: error)) }
    }

    // MARK: - Yielding between commands

    /// Whether the client's unread replies exceed the free memory. A client that reads none of them is disconnected.
    private var isBehind: Bool { self.isConnected && self.unreadBytes > self.service.memory.left }

    /// Calls `then` once other clients have been served and `isBehind` is false. `bytes` of memory stay reserved until
    /// then.
    private func pause(keeping bytes: Int, then: @escaping () -> Void) {
        let service = self.service
        func look() {
            service.memory.count(-bytes)
            guard !self.isBehind else {
                service.memory.count(bytes)
                service.host.schedule(after: .milliseconds(10), look)
                return
            }
            service.outliving -= 1
            then()
        }
        service.outliving += 1
        service.memory.count(bytes)
        service.host.goOnLater(look)
    }

    /// Calls `step` for each command of an `EXEC`, and pauses if that takes too long or unread replies pile up.
    private func walk(
        _ places: Range<Int>, keeping bytes: Int, then: @escaping () -> Void, step: @escaping (Int) -> Void
    ) {
        for place in places {
            step(place)
            let rest = place + 1..<places.upperBound
            guard !rest.isEmpty, self.isBehind || self.service.host.isTurnOver else { continue }
            return self.pause(keeping: bytes) { self.walk(rest, keeping: bytes, then: then, step: step) }
        }
        then()
    }
}
