import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// What a command does with keys that were read for it: the same by itself, in a transaction and in a script.
struct KeyCommand {
    let names: [ObjectName]
    let run: (inout RespCells) -> RespAnswer
    /// Whether it waits for something to take where it stands by itself.
    private(set) var mayBlock = false

    init(_ names: [ObjectName], run: @escaping (inout RespCells) -> RespAnswer) {
        (self.names, self.run) = (names, run)
    }

    /// One that needs no key.
    init(answer: RespAnswer) { self.init([]) { _ in answer } }

    init(_ group: RespGroup, _ names: [ObjectName]) {
        self.init(names) { cells in group.run { key, body in cells.change(names[key], body) } }
        self.mayBlock = group.patience != nil
    }

    /// Nil for a command that does something else than read and change the keys that it names.
    static func of(
        _ command: RespCommand, _ words: RespParser, in bucket: ByteBuffer, at now: WallTime
    ) throws(RespRefusal) -> KeyCommand? {
        if let action = try RespAction(command, words, at: now) {
            let name = try RespSession.name(bucket, action.key)
            return KeyCommand([name]) { $0.change(name, action.run) ?? .null }
        }
        if let group = try RespGroup(command, words) {
            return KeyCommand(group, try RespSession.names(bucket, group.keys))
        }
        switch command {
        case .rename, .renamenx, .copy: return try RespSession.carrying(words, command, in: bucket)
        case .mset, .msetnx: return Self.storing(try RespSession.pairs(words, command, in: bucket), command)
        case .mget, .exists, .touch, .del, .unlink:
            return Self.forEach(try RespSession.names(bucket, (1..<words.count).map(words.argument)), command)
        case .ping: return KeyCommand(answer: try RespSession.ping(words))
        case .echo: return KeyCommand(answer: .bulk(words.argument(1)))
        case .time: return KeyCommand(answer: .time(now))
        default: return nil
        }
    }

    /// `MSET`, and `MSETNX`, which stores all values or none.
    static func storing(_ pairs: [(name: ObjectName, value: ByteBuffer)], _ command: RespCommand) -> KeyCommand {
        KeyCommand(pairs.map(\.name)) { cells in
            if command == .msetnx, pairs.contains(where: { cells.change($0.name) { $0.value != nil } ?? true }) {
                return .integer(0)
            }
            for pair in pairs { cells.change(pair.name) { $0.put(pair.value) } }
            return command == .msetnx ? .integer(1) : .simple("OK")
        }
    }

    private static func forEach(_ names: [ObjectName], _ command: RespCommand) -> KeyCommand {
        KeyCommand(names) { cells in
            if command == .mget {
                return .array(
                    names.map { cells.change($0) { RespAction.shown($0.kind == nil ? $0.value : nil) } ?? .null })
            }
            var count: Int64 = 0
            for name in names {
                cells.change(name) { cell in
                    guard cell.value != nil else { return }
                    count += 1
                    if command == .del || command == .unlink { cell.remove() }
                }
            }
            return .integer(count)
        }
    }
}

extension RespAnswer {
    /// What `TIME` answers.
    static func time(_ now: WallTime) -> RespAnswer {
        .array([.text("\(now.milliseconds / 1_000)"), .text("\(now.milliseconds % 1_000 * 1_000)")])
    }
}
