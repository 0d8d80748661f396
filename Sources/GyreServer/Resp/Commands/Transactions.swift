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
    var names: [ObjectName] = []
    /// What names the value of each key that was read, nil inside for nothing there.
    var stamps: [ObjectName: Dot?] = [:]

    /// Whether a key is still as it was.
    func isSame(_ name: ObjectName, _ stamp: Dot?) -> Bool { self.stamps[name].map { $0 == stamp } ?? false }
}

/// `MULTI` and what belongs to it.
///
/// What stands in a transaction about one key is one step that nobody else comes into. So is every one whose keys are watched, up to
/// `heldMax` of them. Commands on several keys are otherwise done in order and answered together, each a step by itself.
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
            return self.inOneStep(queue.commands, watch, at: now) ?? .transaction(queue.commands, watch)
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
        self.queue?.append(words)
        if command == .select {
            var later = self
            if (try? later.select(words)) != nil { self.queue?.bucket = later.bucket }
        }
        return .simple("QUEUED")
    }

    private mutating func watch(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let names = try self.names(words, from: 1)
        let watch = self.watch ?? RespWatch()
        let new = names.filter { !watch.names.contains($0) }
        watch.names += new
        guard watch.names.count <= Self.heldMax else {
            throw RespRefusal("ERR at most \(Self.heldMax) keys can be watched")
        }
        self.watch = watch
        let job = RespJob(
            count: new.count, combine: { RespJob.firstError(of: $0) ?? .simple("OK") },
            plan: { part in
                .cell(GetRequest(name: new[part], headOnly: true)) { cell in
                    watch.stamps[new[part]] = .some(cell.stamp)
                    return .answer(.null)
                }
            })
        return .run(job, RespAccess(.read, names), .get, values: new.count)
    }

    /// The whole transaction as one step; nil where its commands have to be done one by one.
    private mutating func inOneStep(_ commands: [RespParser], _ watch: RespWatch?, at now: WallTime) -> RespStep? {
        let before = self
        var parts: [(names: [ObjectName], run: (inout RespCells) -> RespAnswer)] = []
        for words in commands {
            do throws(RespRefusal) {
                guard let command = RespCommand(words) else { return nil }
                if let action = try RespAction(command, words, at: now) {
                    let name = try Self.name(self.bucket, action.key)
                    parts.append(([name], { $0.change(name, action.run) ?? .null }))
                } else if let group = try RespGroup(command, words) {
                    let names = try self.names(group)
                    parts.append((names, { cells in group.run { key, body in cells.change(names[key], body) } }))
                } else if command.isQuick, case .answer(let answer) = try self.talk(command, words, at: now) {
                    parts.append(([], { _ in answer }))
                } else {
                    self = before
                    return nil
                }
            } catch { parts.append(([], { _ in error.answer })) }
        }
        let names = Set(parts.flatMap(\.names) + (watch?.names ?? []))
        let step = try? self.hold(Array(names)) { cells in
            let isChanged = watch?.names.contains { watch?.isSame($0, cells.stamp(of: $0)) != true } ?? false
            guard !isChanged else { return .null }
            return .array(parts.map { $0.run(&cells) })
        }
        guard names.count == 1 || watch != nil, let step else {
            self = before
            return nil
        }
        return step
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

    /// Whether it is answered from its words and the session alone.
    fileprivate var isQuick: Bool {
        switch self {
        case .ping, .echo, .select, .unwatch: true
        default: false
        }
    }
}
