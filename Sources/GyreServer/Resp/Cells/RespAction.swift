import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// What a command does with the one key that it is about. Made of its words alone, so that a command stands by itself, in a transaction or in
/// a script, and is the same.
struct RespAction {
    let key: ByteBuffer
    /// Whether it changes nothing.
    var isRead = false
    /// Whether the value itself is of no interest.
    var headOnly = false
    let run: (inout RespCell) -> RespAnswer

    /// Nil for a command that is about no key or several.
    init?(_ command: RespCommand, _ words: RespParser, at now: WallTime) throws(RespRefusal) {
        guard command.isAboutOneKey(words) else { return nil }
        self.key = words.argument(command.firstKey)
        if let kind = command.collectionKind {
            guard let run = try Self.members(command, kind, words, at: now) else { return nil }
            self.isRead = command.collectionRule.isRead
            self.run = Self.checked(
                kind, run, byName: command.goesByName, adding: self.isRead ? 0 : words.commandBytes + words.count * 64)
            return
        }
        let run: Run
        switch command {
        case .get, .strlen, .getrange, .substr, .getbit, .bitcount: run = try Self.look(command, words)
        case .type, .ttl, .pttl, .expiretime, .pexpiretime, .exists, .touch, .object, .memory:
            run = try Self.lookAround(command, words)
            self.headOnly = command != .object && command != .memory
        case .set, .setex, .psetex, .setnx, .getset, .getdel, .getex, .del, .unlink:
            run = try Self.store(command, words, at: now)
        case .append, .setrange, .setbit: run = try Self.write(command, words)
        case .incr, .decr, .incrby, .decrby, .incrbyfloat: run = try Self.add(command, words)
        case .expire, .pexpire, .expireat, .pexpireat, .persist: run = try Self.live(command, words, at: now)
        default: return nil
        }
        self.run = command.isForAnyType(words) ? run : Self.checked(nil, run)
        self.isRead = command.permissions == .read && (command != .getex || words.count == 2)
    }

    /// Refuses to work with another kind of value, and to let a collection grow beyond its limit; the command adds at most `bytes`.
    private static func checked(
        _ kind: Collection.Kind?, _ run: @escaping Run, byName: Bool = false, adding bytes: Int = 0
    ) -> Run {
        { cell in
            guard cell.suits(kind) else { return RespRefusal.wrongType.answer }
            guard cell.readMembers(byName: byName) else { return .error(RespFailure.text(.corrupt)) }
            guard bytes > 0, cell.bytes + bytes > Collection.bytesMax else { return run(&cell) }
            // By itself, so that others of the same step can still take something out.
            let before = cell
            let answer = run(&cell)
            guard cell.isTooLarge(after: before.bytes) else { return answer }
            cell = before
            return RespRefusal.tooLarge.answer
        }
    }

    private static func members(
        _ command: RespCommand, _ kind: Collection.Kind, _ words: RespParser, at now: WallTime
    ) throws(RespRefusal) -> Run? {
        switch kind {
        case .set: try Self.set(command, words)
        case .hash: try Self.hash(command, words, at: now)
        case .sorted: try Self.sorted(command, words)
        case .list: try Self.list(command, words)
        case .stream: try Self.stream(command, words)
        }
    }
}

extension RespSession {
    /// A command that is about one key, by itself.
    mutating func act(_ command: RespCommand, _ action: RespAction) throws(RespRefusal) -> RespStep {
        let name = try Self.name(self.bucket, action.key)
        if action.isRead {
            let plan = RespPlan.cell(GetRequest(name: name, headOnly: action.headOnly)) { cell in
                var cell = cell
                return .answer(action.run(&cell))
            }
            return .run(plan, RespAccess(.read, name), .get)
        }
        return .act(name, self.nextID(), action.run, command == .getdel ? .delete : .put)
    }
}
