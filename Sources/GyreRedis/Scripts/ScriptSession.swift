public import GyreBase
import GyreCausality
public import GyreExecutor
public import GyreMessages
public import NIOCore

/// The interface to the node for a script that runs on another thread. Each call blocks until it has its result.
public protocol ScriptWorld {
    var clusterTime: WallTime { get }
    /// Whether the node owns a key, and its own store has no record of it, not even a tombstone.
    func lacksRecord(of name: ObjectName) -> Bool
    /// Reads keys that the script did not declare.
    func read(_ names: [ObjectName]) -> Result<[KeyState], Failure>
    /// Fetches a page of names.
    func list(_ request: ListRequest) -> ClientResponse
    /// The number of subscribers with which a `PUBLISH` on this channel replies.
    func subscribers(of channel: ByteBuffer, forClusterClient: Bool) -> Int
    /// Reserves node memory until the script has ended. Returns false if there is no room.
    func reserve(_ bytes: Int) -> Bool
}

/// The interpreter's interface to one running script. Its commands change a transaction that is committed only after
/// the script has ended, so a script that is stopped has changed nothing.
///
/// `@unchecked Sendable`: it is handed to one thread, and back when that thread is done with it.
public final class ScriptSession: @unchecked Sendable {
    /// The limit on each reply that a script receives, and on the total size of the messages that it publishes.
    private static let bytesMax = 64 << 20
    private static let unknown = "ERR Unknown Redis command called from script"
    private static let notAllowed = "ERR This Redis command is not allowed from script"

    public let script: Script
    public let source: ScriptSource
    /// The user that runs the script.
    public let user: UserName?
    /// The transaction, with the changes that the script's commands have made so far.
    public var transaction = Transaction(at: WallTime(milliseconds: 0))
    private let rights: (any Rights)?
    /// The bucket of the database that the script has selected.
    private var bucket: ByteBuffer
    /// The undeclared keys that the script has assumed to be absent. `absentKeysMax` limits their number.
    private(set) var absentKeys: [KeyState] = []
    private let absentKeysMax: Int
    private var publishedBytes = 0
    private var hasRunWrite = false
    /// How much the transaction had grown in memory before the script started.
    private let grownBefore: Int
    private(set) var reservedBytes = Reservation.freeBytes
    /// The error that stops the script: a failure of the store, or a limit that Redis does not have. Scripts do not
    /// expect such errors, so they cannot catch them.
    private var stop: String?
    /// The calls that must be logged in addition to `EVAL`: a refused call, and the first call of each command in
    /// another database.
    private var noted: [(command: Command, arguments: Arguments, bucket: ByteBuffer)] = []
    /// Nil while the node has no monitor.
    private var monitored: MonitoredCalls?
    /// See `Script.Fate.used`.
    private var used: [ObjectName: Bool] = [:]
    private var keyUse = KeyUse()
    private var calls = ScriptCalls()

    /// Takes the transaction, and leaves a placeholder in `transaction`.
    init(
        _ script: Script, _ source: ScriptSource, user: UserName?, rights: (any Rights)?, isMonitored: Bool,
        absentKeysMax: Int, taking transaction: inout Transaction
    ) {
        self.script = script
        self.source = source
        self.bucket = script.bucket
        self.user = user
        self.rights = rights
        self.absentKeysMax = absentKeysMax
        self.monitored = isMonitored ? MonitoredCalls() : nil
        self.grownBefore = transaction.growth.footprint
        swap(&self.transaction, &transaction)
    }

    /// The size of the lines that are buffered for monitors.
    var monitoredBytes: Int { self.monitored?.bytes ?? 0 }

    /// Whether `conclude` will return this result unchanged, even if the user's rights or the transaction change first.
    /// Only then may the next script run before `conclude` is called.
    func isFinal(_ result: Result<Reply, ReplyError>) -> Bool {
        guard self.noted.isEmpty, case .success = self.judge(result, hasWrites: true) else { return false }
        return true
    }

    /// Reports an ended script to monitors and logs, and returns its reply or the reason why its transaction must be
    /// abandoned. It must be called on the node's thread.
    func conclude(
        _ result: Result<Reply, ReplyError>, for user: User, in execution: Execution, _ service: RedisService
    ) -> Result<Reply, ReplyError> {
        self.script.fate.used = self.used
        self.script.fate.keyUse = self.keyUse
        self.script.fate.calls = self.calls
        for line in self.monitored?.lines ?? [] { service.monitors.show(line) }
        if case .failure(let error) = result { self.script.fate.isKilled = error.text == Script.killed }
        let calls = self.noted.map { Call(command: $0, arguments: $1, database: $2, user: user) }
        for call in calls { user.note(call.command, call.arguments, in: call.database) }
        // Recheck these calls here, because the batch rechecks only `EVAL` itself, which covers one database.
        if case .error(let text) = calls.refusal { self.stop = self.stop ?? text }
        return self.judge(result, hasWrites: execution.transaction.hasWrites)
    }

    /// Runs a command that the script has called. Returns nil if the script must stop.
    public func call(_ arguments: Arguments, in world: some ScriptWorld) -> Reply? {
        guard self.stop == nil else { return nil }
        let command = arguments.keyword(0).flatMap(CommandTable.find)
        let reply: Reply
        var isLimit = false
        do { reply = try self.bounded(self.run(command, arguments, in: world), in: world) } catch {
            (reply, isLimit) = (Reply(thrown: error), (error as? ReplyError)?.isLimit ?? false)
        }
        if let command { self.calls.note(command, arguments, reply) }
        guard case .error(let text) = reply, isLimit || reply.isFailure else { return reply }
        self.stop = text
        return nil
    }

    /// Implements `redis.acl_check_cmd`, which reports whether the user may run a command.
    public func check(_ arguments: Arguments) -> Reply {
        guard let command = arguments.keyword(0).flatMap(CommandTable.find), command.accepts(arguments.count) else {
            return .error("ERR Invalid command passed to redis.acl_check_cmd()")
        }
        return .flag(self.rights?.refusal(of: command, arguments, in: self.bucket) == nil)
    }

    /// Returns the final outcome of the script, given the interpreter's result.
    private func judge(_ result: Result<Reply, ReplyError>, hasWrites: @autoclosure () -> Bool) -> Result<
        Reply, ReplyError
    > {
        var reason = self.stop
        // Redis may support a command that Gyre refused, so an uncaught error of that kind discards the writes. A
        // script that probes for the command with `pcall` continues normally.
        if reason == nil, case .success(.raw(let reply)) = result, reply.readableBytesView.first == UInt8(ascii: "-"),
            hasWrites()
        {
            reason = [Self.unknown, Self.notAllowed].first { reply.readableBytesView.dropFirst().starts(with: $0.utf8) }
        }
        guard let reason else { return result }
        let isSaid = reason.hasSuffix("nothing was changed")
        return .failure(ReplyError(isSaid ? reason : "\(reason); the script was stopped, and nothing was changed"))
    }

    /// The keys that a command would have to read first.
    public func missingKeys(of arguments: Arguments) -> [ObjectName] {
        guard let command = arguments.keyword(0).flatMap(CommandTable.find), command.accepts(arguments.count),
            let names = try? command.names(arguments, in: self.bucket)
        else { return [] }
        guard self.missing(names).isEmpty, case .data = command.handler else { return self.missing(names) }
        var trial = self.transaction
        _ = command.apply(arguments, on: names, in: &trial)
        return trial.missing
    }

    private func missing(_ names: [ObjectName]) -> [ObjectName] {
        Set(names.filter { !self.transaction.contains($0) }).sorted()
    }

    /// Adds keys to the transaction as absent without reading them, which avoids waiting for the event loop. Returns
    /// false and adds none if any of them may exist or the limit is reached. See `Execution.mayAssumeAbsentKeys`.
    public func assumeAbsent(_ names: [ObjectName], in world: some ScriptWorld) -> Bool {
        // Never assume that a list segment is absent, because segments are not locked or validated.
        guard self.absentKeys.count + names.count <= self.absentKeysMax,
            names.allSatisfy({ $0.bucket != SegmentID.bucket && world.lacksRecord(of: $0) })
        else { return false }
        let now = world.clusterTime
        for name in names {
            guard let key = try? KeyState(.notFound(context: VersionVector()), name, at: now) else {
                preconditionFailure("a key without a record has no state")
            }
            self.absentKeys.append(key)
            self.transaction.add(key)
        }
        return true
    }

    /// Reads keys into the transaction, unless it already has them.
    private func read(_ names: [ObjectName], in world: some ScriptWorld) throws {
        guard !names.allSatisfy({ self.transaction.contains($0) }) else { return }
        let missing = self.missing(names)
        if self.assumeAbsent(missing, in: world) { return }
        switch world.read(missing) {
        case .success(let keys): for key in keys { self.transaction.add(key) }
        case .failure(let failure): throw ReplyError(limit: Reply.text(of: failure))
        }
    }

    private func run(_ command: Command?, _ arguments: Arguments, in world: some ScriptWorld) throws -> Reply {
        guard let command else { return .error(Self.unknown) }
        guard command.accepts(arguments.count) else {
            return .error("ERR Wrong number of args calling Redis command from script")
        }
        if command.flags.contains(.write), self.script.isReadOnly || self.source.writes == false {
            return .error("ERR Write commands are not allowed from read-only scripts.")
        }
        switch (command.handler, command.name) {
        case (.data, _):
            let names = try command.names(arguments, in: self.bucket)
            try self.permit(command, arguments, on: names)
            try self.read(names, in: world)
            for name in names where self.used[name] != true { self.used[name] = command.flags.contains(.write) }
            // As in Redis, a full disk cannot stop a script without a `#!` line once it has run its first write.
            let allowsOOM = self.source.allowsOOM || self.source.writes == nil && self.hasRunWrite
            if command.flags(for: arguments).contains(.write) { self.hasRunWrite = true }
            while true {
                let reply = command.apply(arguments, on: names, in: &self.transaction, allowsOOM: allowsOOM)
                if self.script.fate.isTracked {
                    self.keyUse.note(command.flags(for: arguments), on: names, in: self.transaction)
                }
                guard !self.transaction.missing.isEmpty else { return reply }
                try self.read(self.transaction.missing.takeAll(), in: world)
            }
        case (.publish, _):
            try self.permit(command, arguments)
            return try self.publish(arguments[2], on: Channel.target(of: arguments), in: world)
        // No node has stored the script's writes yet, so report zero copies.
        case (_, "wait"), (_, "waitaof"):
            try self.permit(command, arguments)
            return command.name == "wait" ? .integer(0) : .array([.integer(0), .integer(0)])
        case (_, "select"):
            try self.permit(command, arguments)
            self.bucket = Database.buckets[try arguments.database(1)]
            return .ok
        case _ where command.isListing:
            try self.permit(command, arguments)
            return try self.list(command, arguments, in: world)
        default: return .error(Self.notAllowed)
        }
    }

    private func list(_ command: Command, _ arguments: Arguments, in world: some ScriptWorld) throws -> Reply {
        var listing = try TransactionListing(command, arguments, in: self.bucket, blocks: self.script.listedBlocks)
        while true {
            switch listing.step(in: &self.transaction) {
            case .list(let request): try listing.add(world.list(request), in: self.transaction, for: self.rights)
            case .read(let names): try self.read(names, in: world)
            case .reply(let reply): return reply
            }
        }
    }

    private func permit(_ command: Command, _ arguments: Arguments, on names: [ObjectName] = []) throws {
        let refusal = self.rights?.refusal(of: command, arguments, in: self.bucket)
        let isElsewhere = self.bucket != self.script.bucket || names.contains { $0.bucket != self.script.bucket }
        if refusal != nil
            || isElsewhere && !self.noted.contains(where: { $0.command === command && $0.bucket == self.bucket })
        {
            self.noted.append((command, arguments, self.bucket))
        }
        if case .error(let text) = refusal { throw ReplyError(limit: text) }
        self.monitored?.note(command, arguments, in: self.bucket)
    }

    /// Returns the reply, or fails if the reply is too long or the command has used too much memory.
    private func bounded(_ reply: Reply, in world: some ScriptWorld) throws -> Reply {
        guard !self.transaction.isTooLarge else { return Reply(ExecutionError.tooLarge) }
        let replyBytes = reply.bytesExpected
        guard replyBytes <= Self.bytesMax else {
            throw ReplyError(
                limit: "TOOLARGE the reply to a command in a script is limited to \(Self.bytesMax >> 20) MiB")
        }
        let grownBytes = self.transaction.growth.footprint - self.grownBefore
        let more = self.publishedBytes + grownBytes + replyBytes - self.reservedBytes
        if more > 0 {
            guard world.reserve(more) else { return .overloaded }
            self.reservedBytes += more
        }
        return reply
    }

    private func publish(_ message: ByteBuffer, on channel: ByteBuffer, in world: some ScriptWorld) throws -> Reply {
        self.publishedBytes += message.readableBytes + channel.readableBytes + Reservation.itemBytes
        guard self.publishedBytes <= Self.bytesMax else {
            throw ReplyError(limit: "ERR a script can publish at most \(Self.bytesMax >> 20) MiB")
        }
        self.transaction.messages.append((message, channel))
        return .count(world.subscribers(of: channel, forClusterClient: self.script.isClusterClient))
    }
}
