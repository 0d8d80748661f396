import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Commands that are isolated together: an `EXEC`, a script, or a `PipelineGroup`.
final class Batch: Work {
    enum Part {
        case command(Command, Arguments, [ObjectName])
        case script(Script)
        case listing(TransactionListing)
        /// A `PUBLISH`, whose message is sent after the commit.
        case publish(ByteBuffer, channel: ByteBuffer, isClusterClient: Bool)
        /// A command about the connection or the server, which runs after the commit.
        case later(Command, Arguments)
        /// A command with invalid arguments, and its error reply.
        case refused(Reply)
    }

    /// The maximum number of scripts that are running or waiting for a thread.
    /// What ends with a part, in a batch that joins several commands of a pipeline.
    enum CommandEnd {
        case none
        /// A single command, whose keys were counted in the hot-key statistics when it arrived.
        case ofCommand
        /// A transaction or a script.
        case ofBatch
    }

    private static let scriptsMax = 4_096
    /// The time limit for the commands of a batch, during which other clients wait for its keys.
    private static let runMost = TimeSpan.seconds(30)
    /// After this long, the batch of a pipeline ends at the next command boundary, so that other clients get the keys.
    private static let turnMost = TimeSpan.milliseconds(100)

    let parts: [Part]
    /// The original command and user of each part.
    let calls: [Call]
    let user: User
    /// The keys that are read first. They are locked unless the batch is read-only.
    let names: [ObjectName]
    let watch: Watch?
    private let isReadOnly: Bool
    private let service: RedisService
    private let scripts: [Script]
    /// The source of each script, or the error to reply with instead.
    private var sources: [ScriptStore.Found] = []
    private var scriptsRun = 0
    /// Whether scripts have run since the `Execution` last reserved memory for the growth of the transaction.
    private var hasUnreservedGrowth = false
    private var replies: [Reply] = []
    /// The result of the next part, if it has run on a background thread.
    private var background: BackgroundResult?
    /// The progress of the next part, if that is a listing.
    private var listing: TransactionListing?
    /// The single reply that replaces all others if the batch writes nothing.
    private var refusal: Reply?
    /// The memory for the replies.
    private var reservation: Reservation
    /// For a `PipelineGroup`, what ends with each part. The batch may stop early after any command.
    var commandEnds: [CommandEnd] = []
    /// When the batch began to wait for its keys.
    private var submittedAt = Instant.start
    /// When the first command ran.
    private var beganAt: Instant?
    private var done: ((Result<[Reply], Refusal>) -> Void)?

    /// The single reply to a batch that failed or has an unknown outcome.
    struct Refusal: Error {
        let reply: Reply
        var cause: ExecutionError?
        /// The index of the part at which the batch was abandoned, if it was abandoned before its end.
        var failedPart: Int?
    }

    init(
        _ parts: [Part], _ calls: [Call], of user: User, watch: Watch? = nil, isReadOnly: Bool = false,
        _ service: RedisService
    ) {
        var names: [ObjectName] = []
        names.reserveCapacity(parts.count)
        if let watch { names += watch.names }
        var scripts: [Script] = []
        for part in parts {
            switch part {
            case .command(_, _, let commandNames): names += commandNames
            case .script(let script):
                names += script.names
                scripts.append(script)
            case .listing, .publish, .later, .refused: break
            }
        }
        (self.parts, self.names, self.scripts) = (parts, names.sortedDistinct, scripts)
        (self.calls, self.user) = (calls, user)
        (self.watch, self.isReadOnly, self.service) = (watch, isReadOnly, service)
        self.reservation = Reservation(in: service.memory)
        guard !scripts.isEmpty else { return }
        for case (.script(let script), let call) in zip(parts, calls) { script.fate.isTracked = call.tracked != nil }
    }

    var hasScript: Bool { !self.scripts.isEmpty }
    var hasLater: Bool { self.parts.contains { if case .later = $0 { true } else { false } } }

    /// The keys that the batch accesses, for ordering in its pipeline. A batch with a script or a `PUBLISH` counts as
    /// accessing all keys, because a script may use any key and a `PUBLISH` must follow all earlier writes.
    var access: KeyAccess {
        let isAboutNames = self.parts.allSatisfy {
            guard case .command(let command, let arguments, _) = $0 else { return false }
            return !command.flags(for: arguments).contains(.readsAnyKey)
        }
        return KeyAccess(self.isReadOnly ? .read : .update, isAboutNames ? self.names : [])
    }

    private var mode: Executor.Mode {
        let mode: Executor.Mode = self.isReadOnly ? [.readOnly, .exclusive] : .exclusive
        guard !self.hasScript else { return mode }
        for case .command(let command, let arguments, _) in self.parts
        where !command.flags(for: arguments).contains(.headOnly) { return mode }
        return mode.union(.headOnly)
    }

    /// Adds the batch's scripts to the node's cache, because a later `EVALSHA` in the pipeline relies on them.
    func rememberScripts() {
        for script in self.scripts { self.service.scripts.remember(script.text) }
        for case .later(let command, let arguments) in self.parts where command.name == "script" {
            if arguments.keyword(1) == "LOAD", arguments.count == 3 {
                self.service.scripts.remember(.body(arguments[2]))
            }
        }
    }

    /// `done` is called once, with a reply for each part that has run.
    func run(done: @escaping (Result<[Reply], Refusal>) -> Void) {
        let (service, mode) = (self.service, self.mode)
        self.submittedAt = service.host.instant
        guard self.hasScript else {
            self.done = done
            return service.executor.run(self, on: self.names, mode)
        }
        guard service.scriptsRunning < Self.scriptsMax else { return done(.failure(Refusal(reply: .overloaded))) }
        service.scriptsRunning += 1
        self.done = { result in
            service.scriptsRunning -= 1
            done(result)
        }
        service.scripts.findAll(self.scripts.map(\.text), find: service.scripts.source) { result in
            switch result {
            case .failure(let error):
                self.refusal = Reply(thrown: error)
                self.finish((error as? Failure).map { .failed($0) })
            case .success(let sources):
                self.sources = sources
                // Do not lock any keys for an unknown script.
                guard self.parts.count == 1, self.watch == nil, case .failure(let error) = sources[0] else {
                    return service.executor.run(self, on: self.names, mode)
                }
                self.replies = [.error(error.text)]
                self.finish(nil)
            }
        }
    }

    // MARK: - Work

    var isJoined: Bool { !self.commandEnds.isEmpty }
    private func endsCommand(afterParts count: Int) -> Bool {
        self.isJoined && count > 0 && self.commandEnds[count - 1] != .none
    }

    var requestBytes: Int { self.calls.reduce(0) { $0 + $1.arguments.keptBytes } }

    /// Runs the next part of the batch.
    func apply(to transaction: inout Transaction) -> Progress {
        if self.hasUnreservedGrowth {
            // Return once without running a command. The `Execution` reserves memory after a step, but not before a
            // pause.
            self.hasUnreservedGrowth = false
            return .unfinished
        }
        let now = self.service.host.instant
        if self.beganAt == nil {
            if let refusal = self.calls.refusal { return self.abandon(refusal) }
            if self.watch?.isChanged(in: transaction) ?? false {
                self.refusal = .nullArray
                return .done
            }
            self.beganAt = now
        }
        let took = now.since(self.beganAt ?? now)
        let endsEarly = took >= Self.turnMost && self.endsCommand(afterParts: self.replies.count)
        guard self.replies.count < self.parts.count, !endsEarly else {
            // The user's rights may have been revoked during a pause.
            return (took > .zero ? self.calls.refusal : nil).map(self.abandon) ?? .done
        }
        guard took < Self.runMost else {
            return self.abandon(
                .error("TOOLARGE the transaction exceeded the time limit of 30 seconds; nothing was changed"))
        }
        let reply: Reply
        switch self.parts[self.replies.count] {
        case .command(let command, let arguments, let names):
            if arguments.count <= BackgroundResult.foregroundArgumentsMax {
                reply = command.apply(arguments, on: names, in: &transaction)
            } else if let result = self.background.take() {
                reply = result.apply(to: &transaction)
            } else {
                return BackgroundResult.compute(command, arguments, on: names) { self.background = $0 }
            }
            guard transaction.missing.isEmpty else { return .paused(self.readMissing) }
            // Redis clients do not expect a single command to fail on a limit, so the whole batch is abandoned.
            if reply.isFailure { return self.abandon(reply) }
            self.calls[self.replies.count].tracked?.note(command.flags(for: arguments), on: names, in: transaction)
        case .script:
            let count = self.consecutiveScriptCount(withinCommand: took >= Self.turnMost)
            return .paused { self.runScripts(count, in: $0) }
        case .listing(let initial): return self.advance(self.listing.take() ?? initial, in: &transaction)
        case .publish(let message, let channel, let isClusterClient):
            transaction.messages.append((message, channel))
            reply = .count(self.service.subscribers(of: channel, forClusterClient: isClusterClient))
        case .later: reply = .null
        case .refused(let refusal): reply = refusal
        }
        return self.keep(reply, bytes: reply.bytesExpected).map(self.abandon) ?? .unfinished
    }

    private func advance(_ listing: consuming TransactionListing, in transaction: inout Transaction) -> Progress {
        switch listing.step(in: &transaction) {
        case .reply(let reply): return self.keep(reply, bytes: reply.bytesExpected).map(self.abandon) ?? .unfinished
        case .read(let names):
            self.listing = listing
            transaction.missing = names
            return .paused(self.readMissing)
        case .list(let request):
            self.listing = listing
            return .paused { self.list(request, in: $0) }
        }
    }

    private func list(_ request: ListRequest, in execution: Execution) {
        self.service.ask(.list(request)) { response in
            do { try self.listing?.add(response, in: execution.transaction, for: self.user.rights()) } catch {
                self.refusal = Reply(thrown: error)
                return execution.abandon()
            }
            execution.resume()
        }
    }

    /// Stores a reply. Returns an error reply if there is no room for it.
    private func keep(_ reply: Reply, bytes: Int) -> Reply? {
        guard self.reservation.bytes + bytes <= Reply.bytesMax else { return .tooLong }
        guard self.reservation.grow(by: bytes) else { return .overloaded }
        self.replies.append(reply)
        return nil
    }

    private func readMissing(in execution: Execution) {
        execution.read(execution.transaction.missing.takeAll()) { result in
            switch result {
            case .success(let keys):
                for key in keys { execution.transaction.add(key) }
                execution.resume()
            case .failure(let failure):
                self.refusal = Reply(failure)
                execution.abandon()
            }
        }
    }

    private func abandon(_ reply: Reply) -> Progress {
        self.refusal = reply
        return .abandoned
    }

    /// Returns how many of the next parts are scripts that may run as one `ScriptSequence`. With `withinCommand`, the
    /// count stops at the next index in `commandEnds`, so that a batch that has run too long can end there.
    private func consecutiveScriptCount(withinCommand: Bool) -> Int {
        var count = 0
        for place in self.parts.indices[self.replies.count...].prefix(ScriptSequence.scriptsMax) {
            guard case .script = self.parts[place] else { break }
            count += 1
            if withinCommand, self.endsCommand(afterParts: place + 1) { break }
        }
        return count
    }

    /// Runs the next scripts: at least one, and at most `count`.
    private func runScripts(_ count: Int, in execution: Execution) {
        let places = self.scriptsRun..<self.scriptsRun + count
        ScriptSequence.run(self.scripts[places], self.sources[places], for: self.user, in: execution, self.service) {
            outcomes in
            self.scriptsRun += outcomes.count
            self.hasUnreservedGrowth = true
            for outcome in outcomes where self.refusal == nil {
                if case .script(let script) = self.parts[self.replies.count] {
                    self.calls[self.replies.count].tracked?.note(script.fate.keyUse, in: execution.transaction)
                }
                switch outcome.result {
                case .failure(let error): self.refusal = .error(error.text)
                case .success(let reply): self.refusal = self.keep(reply, bytes: outcome.bytes)
                }
            }
            if self.refusal == nil { execution.resume() } else { execution.abandon() }
        }
    }

    func restart() {
        for call in self.calls { call.tracked?.forget() }
        self.replies = []
        self.background = nil
        self.listing = nil
        self.refusal = nil
        self.scriptsRun = 0
        self.hasUnreservedGrowth = false
        self.beganAt = nil
        self.reservation.bytes = 0
    }

    func finish(_ error: ExecutionError?) {
        self.reservation.bytes = 0
        self.noteTraffic()
        let replies = self.replies.takeAll()
        let refusal = error == nil || error == .abandoned ? self.refusal : error.map(Reply.init)
        if refusal == nil {
            for call in self.calls { call.tracked?.finish() }
        } else {
            for call in self.calls { call.tracked?.forget() }
        }
        let failedPart = error == .abandoned && replies.count < self.parts.count ? replies.count : nil
        if refusal == nil {
            self.service.statistics.count(
                partsOf: self, replies, took: self.service.host.instant.since(self.submittedAt))
        }
        self.done.take()?(
            refusal.map { .failure(Refusal(reply: $0, cause: error, failedPart: failedPart)) } ?? .success(replies))
    }

    /// Records the keys that the batch may have written. Call this after it has run.
    func noteWrites(in written: inout ConnectionWrites) {
        for case .command(let command, _, let names) in self.parts where command.flags.contains(.write) {
            written.note(names)
        }
        for script in self.scripts { written.note(script.fate.used.filter(\.value).keys.sorted()) }
    }

    /// Counts the batch's keys in the node's traffic, once regardless of restarts.
    private func noteTraffic() {
        let traffic = self.service.traffic
        let parts = self.parts.prefix(self.isJoined ? self.replies.count : .max)
        for case (let place, .command(let command, _, let names)) in parts.enumerated()
        where !self.isJoined || self.commandEnds[place] != .ofCommand {
            traffic.note(names, isWrite: command.flags.contains(.write))
        }
        for script in self.scripts {
            for (name, isWrite) in script.fate.used.sorted(by: { $0.key < $1.key }) {
                traffic.note(name, isWrite: isWrite)
            }
        }
    }
}
