import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// An `MGET`, `MSET`, `DEL` or `EXISTS` outside of a transaction. A read runs as one concurrent command per key,
/// and the replies are combined. So does a write in available mode that lacks a majority of some key's owners.
final class PerKeyCommand {
    fileprivate let command: Command
    fileprivate let arguments: Arguments
    fileprivate let names: [ObjectName]
    /// The indices in `names` to run. A repeated key is read once, and only its last write counts.
    private let parts: [Int]
    /// How often a read names each key. Empty if no key is repeated.
    private let counts: [ObjectName: Int]
    private let client: Client
    private let watch: Watch?
    /// Nil unless client tracking has to see the keys.
    fileprivate let tracked: TrackedCall?
    private var replies: [Reply] = []
    private var errors: [ExecutionError] = []
    private var hasWritten = false
    /// An error that ends the command, other than a failure of the store.
    private var refusal: Reply?
    /// The memory for the values read so far.
    private var reservation: Reservation
    private var isExceeding = false
    /// The versions found by a read of several strict keys. Nil for any other command.
    private var versions: [ObjectName: KeyVersion]?

    init(_ command: Command, _ arguments: Arguments, _ names: [ObjectName], _ client: Client) throws {
        guard (arguments.count - 1) % command.keys.step == 0 else { throw ReplyError.arity(arguments) }
        (self.command, self.arguments, self.names, self.client, self.watch) = (
            command, arguments, names, client, client.state.watch
        )
        self.tracked = client.isTracked(command) ? client.trackedCall : nil
        self.reservation = Reservation(in: client.service.memory)
        var seen: Set<ObjectName> = []
        self.parts = names.indices.reversed().filter { seen.insert(names[$0]).inserted }.reversed()
        guard seen.count <= TransactionLimits.keysMax else {
            throw ReplyError(
                limit: "TOOLARGE this command can name at most \(TransactionLimits.keysMax) keys; "
                    + "split it into several commands")
        }
        let repeatsReads = !command.flags.contains(.write) && seen.count < names.count
        self.counts = repeatsReads ? Dictionary(names.map { ($0, 1) }, uniquingKeysWith: +) : [:]
    }

    /// Whether the reply consists of the values of the keys.
    fileprivate var listsValues: Bool { self.command.flags.isDisjoint(with: [.write, .headOnly]) }

    fileprivate func run(done: @escaping (Reply) -> Void) {
        let service = self.client.service
        guard self.command.flags.contains(.write) else { return self.read(done: done) }
        guard self.parts.count > 1, service.executor.isTransaction(self.parts.map { self.names[$0] }) else {
            return self.runEach(done: done)
        }
        CommandWork.run(self.command, self.arguments, self.names, tracked: self.tracked, service) { done($0.reply) }
    }

    /// Reads the keys in one read round if that serves all of them, and otherwise one by one.
    private func read(done: @escaping (Reply) -> Void) {
        let host = self.client.service.host
        let names = self.parts.map { self.names[$0] }
        if names.count > 1, host.usesBallots(in: names[0].bucket) { self.versions = [:] }
        guard self.versions != nil, self.listsValues, self.watch == nil, self.tracked == nil else {
            return self.readEach(names, done: done)
        }
        self.replies = Array(repeating: .null, count: names.count)
        var waiting = names.count
        var isServed = true
        host.readRound(names) { part, response in
            if isServed, let reply = Reply(plain: host.bounded(response)), !reply.isError {
                _ = self.keep(.success(reply), of: part)
            } else {
                isServed = false
            }
            waiting -= 1
            guard waiting == 0 else { return }
            let reply = self.refusal ?? (isServed ? self.joined : nil)
            self.release()
            if let reply { done(reply) } else { self.readEach(names, done: done) }
        }
    }

    private func readEach(_ names: [ObjectName], done: @escaping (Reply) -> Void) {
        let service = self.client.service
        let start = service.executor.beginReads()
        self.runEach { reply in
            guard !reply.isError else { return done(reply) }
            self.reservation.bytes = reply.bytesExpected
            service.executor.confirm(names, seen: self.versions ?? [:], since: start) { mayStand in
                self.release()
                guard !mayStand else { return done(reply) }
                CommandWork.run(
                    self.command, self.arguments, self.names, watch: self.watch, locks: true, tracked: self.tracked,
                    service
                ) {
                    done($0.reply)
                }
            }
        }
    }

    private func runEach(done: @escaping (Reply) -> Void) {
        self.replies = Array(repeating: .null, count: self.parts.count)
        Fanout.run(self.parts.count, bringingValues: self.listsValues, on: self.client.service.host) { part, fanout in
            self.run(self.parts[part]) { outcome in
                let bytes = self.keep(outcome, of: part)
                // Free the results so far. Reads in flight are awaited, and their results are dropped too.
                if self.refusal != nil || !self.errors.isEmpty {
                    self.release()
                    fanout.stop()
                }
                fanout.end(bytes: bytes)
            }
        } finish: {
            let reply =
                ExecutionError.ofWrites(self.errors, hasWritten: self.hasWritten).map(Reply.init) ?? self.refusal
                ?? self.joined
            self.release()
            done(reply)
        }
    }

    private func run(_ place: Int, done: @escaping (CommandWork.Outcome) -> Void) {
        let (step, names, service) = (self.command.keys.step, [self.names[place]], self.client.service)
        let arguments = Arguments(
            [self.arguments[0]] + (1 + place * step..<1 + (place + 1) * step).map { self.arguments[$0] })
        guard self.watch == nil || !self.listsValues, self.tracked == nil,
            let request = try? self.command.plain?(arguments, names[0], self.client)
        else {
            func handler(_ transaction: inout Transaction) -> Reply {
                self.versions?[names[0]] = transaction.key.version
                return self.command.apply(arguments, on: names, in: &transaction)
            }
            return CommandWork.run(
                self.command, arguments, names, watch: self.watch, tracked: self.tracked, service, handler: handler,
                done: done)
        }
        service.ask(request) { response in
            if case .failed(let failure) = response { return done(.failure(.failed(failure))) }
            if self.versions != nil {
                // If decoding fails, the key has no version. It is then read again under locks, which reports the
                // failure.
                let key = try? KeyState(response, names[0], at: service.host.clusterTime, isHead: true)
                self.versions?[names[0]] = key?.version
            }
            done(.success(Reply(plain: response) ?? .null))
        }
    }

    /// Records the outcome of a part, and returns the size of its value.
    private func keep(_ outcome: CommandWork.Outcome, of part: Int) -> Int {
        guard case .success(var reply) = outcome else {
            if case .failure(let error) = outcome { self.errors.append(error) }
            return 0
        }
        if case .array(let one) = reply { reply = one[0] }
        if self.command.flags.contains(.write), reply != .integer(0) { self.hasWritten = true }
        guard self.refusal == nil, self.errors.isEmpty else { return 0 }
        let bytes = self.listsValues ? reply.bytesExpected * (self.counts[self.names[self.parts[part]]] ?? 1) : 0
        if reply.isError {
            self.refusal = reply
        } else if self.reservation.bytes + bytes > RedisService.replyBytesMax {
            self.refusal = .error(
                "TOOLARGE the values exceed the reply limit of \(RedisService.replyBytesMax) bytes; "
                    + "read them individually with GET")
        } else if self.take(bytes) {
            self.replies[part] = reply
        } else {
            self.refusal = .overloaded
        }
        return bytes
    }

    private func take(_ bytes: Int) -> Bool {
        let service = self.client.service
        if !self.isExceeding {
            if self.reservation.grow(by: bytes) { return true }
            guard service.memory.left > 0, !service.isExceedingMemory else { return false }
            (self.isExceeding, service.isExceedingMemory) = (true, true)
        }
        self.reservation.bytes += bytes
        return true
    }

    private func release() {
        if self.isExceeding { self.client.service.isExceedingMemory = false }
        (self.replies, self.reservation.bytes, self.isExceeding) = ([], 0, false)
    }

    private var joined: Reply {
        var replies = self.replies
        if !self.counts.isEmpty {
            let byName = Dictionary(uniqueKeysWithValues: zip(self.parts.map { self.names[$0] }, self.replies))
            replies = self.names.compactMap { byName[$0] }
        }
        if self.listsValues { return .array(replies) }
        guard case .integer = replies[0] else { return replies[0] }
        return .count(replies.count { $0 == .integer(1) })
    }
}

extension Client {
    /// Adds a `PerKeyCommand` to the pipeline.
    func enter(_ split: PerKeyCommand) {
        let command = split.command
        let isBlind = command.flags.contains(.write) && command.plain != nil && split.tracked == nil
        var mode: KeyAccess.Mode = command.flags.contains(.write) ? .update : .read
        if isBlind, split.names.isOneKey { mode = .write }
        self.enter(
            KeyAccess(mode, split.names), command.operation, bytes: split.arguments.keptBytes,
            values: isBlind ? 0 : split.names.count,
            joins: .command(command, split.arguments, split.names), split.run)
    }
}
