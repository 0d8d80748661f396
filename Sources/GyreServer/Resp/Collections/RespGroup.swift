import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// What a command does with the keys of several collections, as one step. Made of its words alone, as `RespAction` is.
struct RespGroup {
    /// Shows the key of that number, counted from 0 on, to whoever may change it.
    typealias Look = (_ key: Int, _ body: (inout RespCell) -> Void) -> Void
    typealias Run = (_ look: Look) -> RespAnswer

    let keys: [ByteBuffer]
    /// Whether it changes nothing.
    let isRead: Bool
    /// How long its client waits while there is nothing to take, in seconds, 0 for ever; nil for not at all.
    var patience: Double?
    let run: Run

    init(_ keys: [ByteBuffer], isRead: Bool = false, patience: Double? = nil, run: @escaping Run) {
        (self.keys, self.isRead, self.patience, self.run) = (keys, isRead, patience, run)
    }

    /// Nil for a command that is none of these.
    init?(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) {
        let made: RespGroup? =
            switch command {
            case .smove: Self.moveMember(words)
            case .sinter, .sunion, .sdiff, .sinterstore, .sunionstore, .sdiffstore, .sintercard:
                try Self.combineSets(command, words)
            case .zunion, .zinter, .zdiff, .zunionstore, .zinterstore, .zdiffstore, .zintercard:
                try Self.combineSorted(command, words)
            case .zrangestore: try Self.storeRange(words)
            case .lmove, .rpoplpush, .blmove, .brpoplpush: try Self.moveElement(command, words)
            case .blpop, .brpop, .bzpopmin, .bzpopmax: try Self.popFirst(command, words)
            case .lmpop, .zmpop, .blmpop, .bzmpop: try Self.popSeveral(command, words)
            default: nil
            }
        guard let made else { return nil }
        self = made
    }

    /// The collection under a key; nil where there is nothing, or something that does not fit, which becomes the `refusal`.
    static func open(
        _ look: Look, _ key: Int, _ refusal: inout RespAnswer?, _ kinds: Collection.Kind...
    ) -> (all: Collection, now: UInt64)? {
        var found: (all: Collection, now: UInt64)?
        var reason: RespAnswer?
        look(key) { cell in
            guard cell.value != nil else { return }
            guard let kind = cell.kind, kinds.contains(kind) else {
                reason = RespRefusal.wrongType.answer
                return
            }
            guard cell.readMembers() else {
                reason = .error(RespFailure.text(.corrupt))
                return
            }
            found = (cell.opened(kind), cell.now)
        }
        refusal = refusal ?? reason
        return found
    }

    /// Puts a new collection in place of what is there; one without members leaves nothing.
    static func store(_ look: Look, _ key: Int, _ kind: Collection.Kind, _ fill: @escaping (inout Collection) -> Void) {
        look(key) { cell in
            if cell.value != nil { cell.remove() }
            cell.change(kind, fill)
        }
    }

    /// `numkeys key [key …]` from argument `index` on.
    static func counted(_ words: RespParser, _ index: Int, _ command: RespCommand) throws(RespRefusal) -> [ByteBuffer] {
        let isCombined = [.zunion, .zinter, .zdiff, .zunionstore, .zinterstore, .zdiffstore].contains(command)
        let count = isCombined ? try words.integer(index) : (try? words.integer(index)) ?? 0
        guard count > 0 else {
            throw RespRefusal(
                isCombined
                    ? "ERR at least 1 input key is needed for '\(command.rawValue)' command"
                    : "ERR numkeys should be greater than 0")
        }
        guard count <= Int64(words.count - index - 1) else {
            if isCombined || command != .sintercard && command != .zintercard { throw .syntax }
            throw RespRefusal("ERR Number of keys can't be greater than number of args")
        }
        return (index + 1...index + Int(count)).map { words.argument($0) }
    }

    /// What `LIMIT n` says at argument `index`, if anything does.
    static func limit(_ words: RespParser, _ index: Int) throws(RespRefusal) -> Int {
        guard words.count > index else { return .max }
        guard words.count == index + 2, words.word(index) == RespParser.packed("LIMIT") else { throw .syntax }
        guard let limit = try? words.integer(index + 1), limit >= 0 else {
            throw RespRefusal("ERR LIMIT can't be negative")
        }
        return limit == 0 ? .max : Int(limit)
    }
}

extension RespSession {
    /// A command of several keys, by itself.
    func carryOut(_ group: RespGroup) throws(RespRefusal) -> RespStep {
        let names = try Self.names(self.bucket, group.keys)
        if let patience = group.patience, !self.isInExec { return .block(group, names, patience) }
        let command = KeyCommand(group, names)
        return group.isRead
            ? .work(KeyWork([.command(command)], isRead: true), isExec: false) : try self.isolate(command)
    }
}
