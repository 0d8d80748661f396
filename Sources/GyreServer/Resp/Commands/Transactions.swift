import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// What a client has said between `MULTI` and `EXEC`. Pure value.
struct RespQueue {
    /// The most commands that wait for `EXEC`.
    static let countMax = 65_536
    /// Their most bytes.
    static let bytesMax = 64 << 20

    var commands: [RespParser] = []
    var bytes = 0
    /// What they take in memory.
    var keptBytes = 0
    /// Whether one of them was refused; then `EXEC` does nothing, and none is kept.
    var isBroken = false { didSet { (self.commands, self.keptBytes) = ([], 0) } }
    /// The database that a `SELECT` among them goes to: what follows needs its permissions there.
    var bucket: ByteBuffer?

    fileprivate mutating func append(_ words: RespParser) {
        guard !self.isBroken else { return }
        self.commands.append(RespParser(words: (0..<words.count).map { words.copy($0) }))
        self.bytes += words.commandBytes
        self.keptBytes += words.keptBytes
    }
}

/// What was there under the keys that a client watches. Filled in by the reads that `WATCH` causes, while its session goes on.
final class RespWatch {
    private(set) var names: Set<ObjectName> = []
    /// What names the value of each key that was read, nil inside for nothing there.
    var stamps: [ObjectName: Dot?] = [:]
    /// Whether a `WATCH` was refused. `EXEC` must not run as if its keys were watched.
    var isBroken = false
    /// What it takes in memory.
    private(set) var keptBytes = 0

    /// Adds keys, and returns those that are new.
    func add(_ names: [ObjectName]) throws(RespRefusal) -> [ObjectName] {
        let new = Set(names).subtracting(self.names)
        guard self.names.count + new.count <= KeyWork.keysMax else {
            throw RespRefusal("ERR at most \(KeyWork.keysMax) keys can be watched")
        }
        self.names.formUnion(new)
        self.keptBytes += new.reduce(0) { $0 + $1.key.readableBytes + MemoryBudget.wordBytes }
        return Array(new)
    }

    /// Whether a key is not known to be as it was.
    func isChanged(in cells: RespCells) -> Bool {
        self.isBroken || self.names.contains { self.stamps[$0] != .some(cells.stamp(of: $0)) }
    }
}

/// `MULTI` and what belongs to it.
///
/// A transaction with watched keys is isolated or refused. One about a single key, or with a script, is isolated too. In any other each command runs by itself.
extension RespSession {
    /// Begins and ends transactions.
    mutating func transaction(
        _ command: RespCommand, _ words: RespParser, at now: WallTime
    ) throws(RespRefusal) -> RespStep {
        let ok = RespStep.answer(.simple("OK"))
        switch command {
        case .multi:
            if self.queue != nil { throw RespRefusal("ERR MULTI calls can not be nested") }
            self.queue = RespQueue()
        case .watch:
            if self.queue != nil { throw RespRefusal("ERR WATCH inside MULTI is not allowed") }
            return try self.watch(words)
        case .unwatch: self.watch = nil
        default:
            guard let queue = self.queue else {
                throw RespRefusal("ERR \(command.rawValue.uppercased()) without MULTI")
            }
            let watch = self.watch
            (self.queue, self.watch) = (nil, nil)
            if command == .discard { return ok }
            guard !queue.isBroken else {
                throw RespRefusal("EXECABORT Transaction discarded because of previous errors.")
            }
            return try self.execute(queue.commands, watch, at: now)
        }
        return ok
    }

    /// Keeps a command for `EXEC`.
    mutating func keep(_ words: RespParser, _ command: RespCommand) throws(RespRefusal) -> RespAnswer {
        let bytes = words.commandBytes
        // Without a copy of the queue, beside which each further command would copy all before it.
        guard let count = self.queue?.commands.count, let held = self.queue?.bytes, count < RespQueue.countMax,
            held + bytes <= RespQueue.bytesMax
        else { throw RespRefusal("TOOLARGE a transaction has at most \(RespQueue.countMax) commands and 64 MiB") }
        guard command.mayBeQueued else {
            throw RespRefusal("ERR \(command.rawValue.uppercased()) inside MULTI is not allowed")
        }
        guard self.watch == nil || command.mayBeIsolated(words) else {
            throw RespRefusal(
                "ERR \(command.rawValue.uppercased()) cannot be isolated, so it is not allowed after WATCH")
        }
        self.queue?.append(words)
        if command == .select {
            var later = self
            if (try? later.select(words)) != nil { self.queue?.bucket = later.bucket }
        }
        return .simple("QUEUED")
    }

    /// A `WATCH` was refused.
    mutating func breakWatch() {
        self.watch = self.watch ?? RespWatch()
        self.watch?.isBroken = true
    }

    private mutating func watch(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let watch = self.watch ?? RespWatch()
        self.watch = watch
        let new: [ObjectName]
        do { new = try watch.add(self.names(words, from: 1)) } catch {
            self.breakWatch()
            throw error
        }
        let job = RespJob(
            count: new.count, combine: { RespJob.firstError(of: $0) ?? .simple("OK") },
            plan: { part in
                .cell(GetRequest(name: new[part], headOnly: true)) { cell in
                    watch.stamps[new[part]] = .some(cell.stamp)
                    return .answer(.null)
                }
            })
        return .run(job, RespAccess(.read, new), .get, values: new.count)
    }

    private func execute(_ commands: [RespParser], _ watch: RespWatch?, at now: WallTime) throws(RespRefusal)
        -> RespStep
    {
        // For the database that a `SELECT` among them goes to.
        var session = self
        var parts: [KeyWork.Part] = []
        // Scripts take locks in any case, and together they write each key once.
        let hasScript = commands.contains { RespCommand($0)?.runsScript ?? false }
        var only: ObjectName?
        for words in commands {
            guard let command = RespCommand(words) else { throw RespRefusal(RespFailure.nonsense) }
            let part = session.part(command, words, at: now)
            parts.append(part)
            guard watch == nil else { continue }
            guard command.mayBeIsolated(words) else { return .transaction(commands) }
            guard !hasScript, case .command(let command) = part else { continue }
            only = only ?? command.names.first
            if command.names.contains(where: { $0 != only }) { return .transaction(commands) }
        }
        guard watch != nil || hasScript || only != nil else { return .transaction(commands) }
        let work = KeyWork(parts, watch: watch)
        if work.names.count <= KeyWork.locksMax { return .work(work, isExec: true) }
        guard watch != nil else { return .transaction(commands) }
        throw RespRefusal("EXECABORT a transaction after WATCH locks at most \(KeyWork.locksMax) keys")
    }

    private mutating func part(_ command: RespCommand, _ words: RespParser, at now: WallTime) -> KeyWork.Part {
        do throws(RespRefusal) {
            switch command {
            case _ where command.runsScript: return .script(try self.script(words, command))
            case .publish: return .publish(words.argument(2), channel: words.argument(1))
            case .select: _ = try self.select(words)
            default:
                if let found = try KeyCommand.of(command, words, in: self.bucket, at: now) { return .command(found) }
            }
            return .later(words)
        } catch { return .command(KeyCommand(answer: error.answer)) }
    }
}

extension RespCommand {
    /// Whether it waits for `EXEC` when it comes after `MULTI`.
    var isQueued: Bool {
        switch self {
        case .multi, .exec, .discard, .watch, .quit, .reset: false
        default: true
        }
    }

    /// Whether `EXEC` can do it among others.
    var mayBeQueued: Bool {
        switch self {
        case .auth, .hello, .acl, .subscribe, .psubscribe, .unsubscribe, .punsubscribe: false
        default: true
        }
    }

    fileprivate var runsScript: Bool { [.eval, .evalsha, .evalRo, .evalshaRo].contains(self) }

    /// Whether it touches no keys but those that it names in the database: listings and flushes go through all.
    fileprivate func mayBeIsolated(_ words: RespParser) -> Bool {
        switch self {
        case .gyreGet, .gyrePut: false
        case .script: words.word(1) != RespParser.packed("FLUSH")
        default: self.permissions.map { !$0.contains(.list) } ?? true
        }
    }
}
