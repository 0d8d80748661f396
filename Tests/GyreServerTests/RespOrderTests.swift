import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@testable import GyreServer

/// In which order the writes of a script or an `EXEC` go out, without a socket.
@Suite("The writes of a transaction")
struct RespOrderTests {
    private static let now = WallTime(milliseconds: 1_000_000)
    private static let bucket = ByteBuffer(string: "redis")

    private static func words(_ text: String) -> [RespParser] {
        text.split(separator: "|").map { RespParser(words: $0.split(separator: " ").map { ByteBuffer(substring: $0) }) }
    }

    /// Runs commands over keys that hold what `stored` has, and returns the writes.
    private static func run(_ text: String, on stored: [ObjectName: Siblings]) throws -> [[RespCells.Write]] {
        var cells = RespCells()
        for words in Self.words(text) {
            let name = try #require(RespCommand(words))
            let command = try #require(try KeyCommand.of(name, words, in: Self.bucket, at: Self.now))
            for name in command.names where !cells.contains(name) {
                let found = stored[name].flatMap { RespObject($0, at: Self.now) }
                cells.take(RespCell(found, VersionVector(), at: Self.now), name)
            }
            #expect(command.run(&cells).code == nil)
        }
        return cells.stages
    }

    @Test(
        "of a script put data before queues, and what only loses last",
        arguments: [
            ("", "LPUSH q j|HSET j f v|SET s v", "j s|q"),
            ("", "HSET j f v|ZADD z 1 j|XADD x * f v|RPUSH q j", "j|z|x|q"),
            ("RPUSH q a b", "LPOP q|ZADD reserved 1 a", "reserved|q"),
            ("RPUSH q a", "LPOP q|ZADD reserved 1 a", "reserved|q"),
            ("ZADD late 1 a 2 b", "ZREMRANGEBYRANK late 0 0|RPUSH q a", "q|late"),
            ("SET lock v|SET old v", "DEL lock|RPUSH q a|DEL old", "lock|q|old"),
            ("RPUSH a 1 2|RPUSH b 3", "LMOVE a b LEFT RIGHT|LMOVE b c LEFT RIGHT", "c|b|a"),
            ("RPUSH wait a", "LPUSH wait b|RPOPLPUSH wait active", "active|wait"),
            ("SADD s a", "SADD s b|SMOVE s t a", "t|s"), ("SET a v", "RENAME a b|RPUSH q x", "b|q|a"),
            ("HSET j f v g w", "HDEL j f|HSET j h x|LPUSH q j", "j|q"), ("", "SET a 1|DEL a|GET b", ""),
        ])
    func stages(before: String, commands: String, expected: String) throws {
        var stored: [ObjectName: Siblings] = [:]
        for (name, cell) in try Self.run(before, on: [:]).joined() {
            let id = RequestID(client: 1, sequence: 1)
            guard case .write(.put(let put)) = cell.write(name, id, mayAppend: false) else { continue }
            let dot = Dot(node: NodeID(rawValue: 1), counter: 1)
            stored[name, default: Siblings()].put(
                Version(dot: dot, time: .zero, expiry: nil, metadata: put.metadata, value: put.value), seen: .blind)
        }
        let stages = try Self.run(commands, on: stored).map {
            $0.map { String(buffer: $0.name.key) }.joined(separator: " ")
        }
        #expect(stages.joined(separator: "|") == expected)
    }

    @Test(
        "of an EXEC go together, but for a push, which follows those before it",
        arguments: [
            ("SET a 1|HSET b f v|INCR c", [[0, 1, 2]]),
            ("HSET j f v|RPUSH q j|HSET k f v|RPUSH q k|LLEN q|SET s v", [[0, 2, 5], [1, 3, 4]]),
            ("SET a 1|ZADD z 1 m|LPUSH q a|PUBLISH c a|SET b 1", [[0, 4], [1], [2], [3]]),
            ("RPUSH q a|SET s v|RPUSH q b", [[0, 1], [2]]), ("GET a|RPUSH q a|RPUSH q b", [[0, 1, 2]]),
            ("SET a 1|RPUSH q a|DEL q a|SET b 1|RPUSH q b", [[0], [1, 2, 3], [4]]),
        ] as [(String, [[UInt32]])])
    func execStages(commands: String, expected: [[UInt32]]) throws {
        var session = RespSession(number: 1, client: 1)
        let stages = ExecStages()
        var found: [[UInt32]] = [[]]
        for (number, words) in zip(UInt32(0)..., Self.words(commands)) {
            let access: RespAccess =
                switch session.step(words, at: Self.now) {
                case .ask(_, _, let access), .run(_, let access, _, _): access
                case .act(let name, _, _, _): RespAccess(.step, name)
                default: RespAccess(mode: .publish, token: nil)
                }
            stages.feedsConsumers = RespCommand(words)?.feedsConsumers ?? false
            if stages.add(number, access) { found[0].append(number) }
        }
        while true {
            #expect(stages.next() == nil, "a stage waits for the one before")
            for _ in found[found.count - 1] { stages.noteEnd() }
            guard let next = stages.next() else { break }
            found.append(next)
        }
        #expect(found == expected)
    }

    @Test(
        "fail without effect only where none was done",
        arguments: [
            (["UNAVAILABLE x", ""], false, "UNAVAILABLE"), (["UNAVAILABLE x"], true, "UNKNOWN"),
            (["1", "OVERLOADED x"], false, "UNKNOWN"), (["OOM x", "TIMEOUT x"], false, "TIMEOUT"),
            (["1", ""], true, nil),
        ] as [([String], Bool, Substring?)])
    func failures(replies: [String], hasWritten: Bool, code: Substring?) {
        let answers: [RespAnswer] = replies.map { $0 == "1" ? .integer(1) : $0.isEmpty ? .null : .error($0) }
        #expect(RespJob.failure(ofWrites: answers, hasWritten: hasWritten)?.code == code)
    }
}
