import GyreBase
import GyreCausality
import GyreData
import GyreMessages
package import NIOCore

/// `MULTI` and what belongs to it.
///
/// An `EXEC` is one transaction. Where it cannot be, one with watched keys is refused, and any other runs in parts.
enum Transactions {
    private static let flags: Command.Flags = [.noScript, .anytime, .fast]

    static let watch = Command.client("watch", arity: -2, [Self.flags, .notQueued], keys: .all) { arguments, client in
        guard client.state.queue == nil else { throw ReplyError("ERR WATCH inside MULTI is not allowed") }
        let (watch, new) = (client.watch, try client.watch.add(arguments.from(1), in: client.state.bucket))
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
            guard client.state.queue == nil else { throw ReplyError("ERR MULTI calls can not be nested") }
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
            // What has waited for `EXEC` counts for its commands from now on.
            client.chargeQueue()
            guard !queue.isBroken else {
                throw ReplyError("EXECABORT Transaction discarded because of previous errors.")
            }
            if let batch = try client.isolate(queue.commands, watch) {
                client.enter(batch, isExec: true, bytes: queue.keptBytes + (watch?.keptBytes ?? 0))
            } else {
                client.runEach(queue.commands)
            }
            return nil
        },
    ]
}

/// What a client has sent between `MULTI` and `EXEC`. Pure value.
package struct QueuedCommands {
    fileprivate static let countMax = 65_536
    fileprivate static let bytesMax = 64 << 20

    fileprivate var commands: [(command: Command, arguments: Arguments)] = []
    fileprivate var bytes = 0
    /// What they take in memory.
    private(set) var keptBytes = 0
    /// Whether one of them was refused; then `EXEC` does nothing, and none is kept.
    var isBroken = false { didSet { (self.commands, self.keptBytes) = ([], 0) } }
    /// The database that a `SELECT` among them goes to: what follows needs its permissions there.
    package fileprivate(set) var bucket: ByteBuffer?

    /// How many there are.
    package var count: Int { self.commands.count }

    fileprivate mutating func append(_ command: Command, _ arguments: Arguments) throws(ReplyError) {
        guard self.count < Self.countMax, self.bytes + arguments.bytes <= Self.bytesMax else {
            throw ReplyError("TOOLARGE a transaction has at most \(Self.countMax) commands and 64 MiB")
        }
        if let database = command.selects(arguments) { self.bucket = Database.buckets[database] }
        guard !self.isBroken else { return }
        self.commands.append((command, arguments.copied))
        self.bytes += arguments.bytes
        self.keptBytes += arguments.keptBytes
    }
}

extension Command {
    /// The database that a `SELECT` goes to; nil for any other command.
    fileprivate func selects(_ arguments: Arguments) -> Int? {
        self.name == "select" ? try? arguments.database(1) : nil
    }
}

extension Client {
    /// Its watch, which begins now if it has none.
    var watch: Watch {
        let watch = self.state.watch ?? Watch(self.service.watches)
        self.state.watch = watch
        return watch
    }

    /// Keeps a command for `EXEC`.
    func enqueue(_ command: Command, _ arguments: Arguments) throws {
        guard !command.flags.contains(.noMulti) else {
            throw ReplyError("ERR \(command.name.uppercased()) inside MULTI is not allowed")
        }
        guard self.state.watch == nil || !command.flags(for: arguments).contains(.notIsolated) else {
            throw ReplyError("ERR \(command.name.uppercased()) cannot be isolated, so it is not allowed after WATCH")
        }
        try self.state.queue?.append(command, arguments)
        self.reply(.simple("QUEUED"))
    }

    // MARK: - In isolation

    /// The commands as one transaction; nil where each runs by itself, which is never so with a watch.
    fileprivate func isolate(_ commands: [(command: Command, arguments: Arguments)], _ watch: Watch?) throws -> Batch? {
        guard !commands.contains(where: { $0.command.flags(for: $0.arguments).contains(.notIsolated) }) else {
            precondition(watch == nil, "a command that cannot be isolated was queued after WATCH")
            if commands.count > 1 { self.service.host.count(.notAtomic) }
            return nil
        }
        var state = self.state
        let parts = commands.map { command, arguments -> Batch.Part in
            if let database = command.selects(arguments) { state.select(database) }
            do {
                switch command.handler {
                case .data: return .command(command, arguments, try command.names(arguments, in: state.bucket))
                case .script(let isHash):
                    return .script(
                        try Script(arguments, isHash: isHash, isReadOnly: command.flags.contains(.readOnly), state))
                case .publish: return .publish(arguments)
                case .client, .server: return .later(command, arguments)
                }
            } catch { return .refused(Reply(thrown: error)) }
        }
        let batch = Batch(parts, watch: watch, self.service)
        guard watch == nil else {
            guard batch.names.count > TransactionLimits.keysMax else { return batch }
            throw ReplyError("EXECABORT a transaction after WATCH locks at most \(TransactionLimits.keysMax) keys")
        }
        // Scripts take locks in any case, and together they write each key once.
        if batch.names.count == 1 || batch.hasScript && batch.names.count <= Executor.leasesMax { return batch }
        guard !batch.names.isEmpty else { return nil }
        // Such a command is split by itself.
        for case .command(_, _, let names) in parts where names.count > TransactionLimits.keysMax { return nil }
        if self.service.host.commitsAtomically(batch.names) { return batch }
        self.service.host.count(.notAtomic)
        return nil
    }

    /// Gives isolated commands their place in the pipeline. Those of an `EXEC` reply in an array.
    func enter(_ batch: Batch, isExec: Bool, bytes: Int) {
        batch.rememberScripts()
        let operation: OperationKind = batch.hasScript ? .other : .put
        guard let pending = self.admit(batch.access, operation, bytes: bytes, values: max(1, batch.names.count)) else {
            return
        }
        let (hasLater, holdsMessages) = (batch.hasLater, self.filling == nil && self.holdMessages())
        // Such commands may change the client's state, and their replies come right behind.
        if hasLater { self.isHeldUp = true } else if holdsMessages { pending.releasesMessages = true }
        self.schedule(
            pending,
            .job { done in
                SplitExec.run(batch, self.service) { result in
                    switch result {
                    case .failure(let refusal): done(refusal.reply)
                    case .success(let replies) where hasLater && self.isConnected:
                        done(.header(replies.count))
                        self.reply(to: batch.parts, replies)
                    case .success(let replies): done(isExec ? .array(replies) : replies[0])
                    }
                    guard hasLater else { return }
                    if holdsMessages { self.releaseMessagesBehindReplies() }
                    self.isHeldUp = false
                    self.connection?.wake()
                }
            })
    }

    /// Replies to the commands of an isolated `EXEC`, and runs those that were left for afterwards.
    private func reply(to parts: [Batch.Part], _ replies: [Reply]) {
        for (part, reply) in zip(parts, replies) {
            if case .later(let command, let arguments) = part {
                self.dispatchQueued(command, arguments)
            } else if self.pipeline.isEmpty {
                self.reply(reply)
            } else {
                self.append(reply)
            }
        }
    }

    private func dispatchQueued(_ command: Command, _ arguments: Arguments) {
        do { try self.dispatch(command, arguments) } catch { self.reply(Reply(thrown: error)) }
    }

    // MARK: - Each by itself

    /// Begins the commands of an `EXEC` that is not isolated, and replies to them together.
    fileprivate func runEach(_ commands: [(command: Command, arguments: Arguments)]) {
        let (stages, holdsMessages) = (ExecStages(), self.holdMessages())
        self.reply(.header(commands.count))
        self.filling = stages
        for (command, arguments) in commands {
            stages.feedsConsumers = command.flags.contains(.feedsConsumers)
            self.dispatchQueued(command, arguments)
        }
        (self.filling, stages.isBusy) = (nil, false)
        if holdsMessages { self.releaseMessagesBehindReplies() }
        self.advance(stages)
        // A later command must not overtake one that waits for its stage.
        if !stages.hasBegunAll { self.isHeldUp = true }
    }

    /// A command of such an `EXEC` is over.
    func noteEnd(of command: PendingCommand, _ reply: Reply, in stages: ExecStages) {
        if command.access.isWrite, reply.isFailure { stages.hasFailed = true }
        stages.noteEnd()
        guard !stages.isBusy, !stages.hasBegunAll else { return }
        self.advance(stages)
        guard stages.hasBegunAll else { return }
        self.isHeldUp = false
        self.connection?.wake()
    }

    private func advance(_ stages: ExecStages) {
        stages.isBusy = true
        defer { stages.isBusy = false }
        while let commands = stages.next() {
            let hasFailed = stages.hasFailed
            for command in commands {
                if hasFailed { self.complete(command, .earlierWriteFailed) } else { self.resume(command) }
            }
        }
    }
}
