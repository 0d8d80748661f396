import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@testable import GyreServer

/// What commands lead to, without a socket.
@Suite("A Redis command")
struct RespStepTests {
    private static let now = WallTime(milliseconds: 1_000_000)

    private static func step(_ text: String, in session: inout RespSession) throws -> RespStep {
        var parser = RespParser()
        parser.append(ByteBuffer(string: text + "\r\n"))
        #expect(try parser.next())
        return session.step(parser, at: Self.now)
    }

    private static func step(_ text: String) throws -> RespStep {
        var session = RespSession(number: 7, client: 1)
        return try Self.step(text, in: &session)
    }

    /// A step in short: what is answered, or what is asked of the node.
    private static func summary(_ step: RespStep) -> String {
        switch step {
        case .answer(.error(let text)): "-\(text)"
        case .answer(.simple(let text)): "+\(text)"
        case .answer(.bulk(let bytes)): "$\(String(buffer: bytes))"
        case .answer(let answer): "\(answer)"
        case .ask(.get(let get), let shape, let access): "get \(String(buffer: get.name.key)) \(shape) \(access.mode)"
        case .ask(.write(.put(let put)), let shape, let access):
            "put \(String(buffer: put.name.key))=\(String(buffer: put.value)) \(shape) \(access.mode)"
                + (put.timeToLiveMilliseconds.map { " for \($0)" } ?? "")
        case .ask: "asks something else"
        case .run(_, let access, let operation, let values):
            "runs \(operation) \(access.mode) \(access.token == nil ? "wide" : "one") \(values)"
        case .flush(let buckets, let isAsync): "flushes \(buckets.count)\(isAsync ? " at once" : "")"
        case .information(let sections): "info \(sections.count)"
        case .settings(let patterns): "settings \(patterns.count)"
        case .login(let login): "login \(String(buffer: login.user)) \(login.version?.rawValue ?? 0)"
        case .acl(let words): "acl \(words.count)"
        case .time: "time"
        case .inspect(let command, let words): "inspects \(command) \(words.count)"
        case .topics(let command, let words): "\(command) \(words.count)"
        case .work(let work, let isExec):
            "isolates \(work.parts.count) on \(work.names.count)\(isExec ? " of EXEC" : "")"
        case .publish: "publishes"
        case .loadScript, .findScripts: "scripts"
        case .act(_, _, _, let operation): "acts \(operation)"
        case .block(_, let names, let seconds): "waits \(seconds) for \(names.count)"
        case .transaction(let commands): "transaction \(commands.count)"
        case .reset: "reset"
        case .end: "ends"
        case .browser: "browser"
        }
    }

    @Test(
        "means what it means in Redis",
        arguments: [
            ("get k", "get k value read"), ("SET k v", "put k=v stored write"),
            ("set k v px 50", "put k=v stored write for 50"), ("auth x", "login default 0"),
            ("auth ada x", "login ada 0"), ("hello 3 auth ada x setname n", "login ada 3"), ("acl whoami", "acl 1"),
            ("reset", "reset"),
            ("set k v ex 2 nx", "put k=v storedUnlessThere update for 2000"),
            ("set k v exat 1001", "put k=v stored write for 1000"), ("set k v exat 999", "acts put"),
            ("set k v keepttl", "acts put"), ("set k v nx xx", "-ERR syntax error"),
            ("set k v ex", "-ERR syntax error"), ("set k v ex soon", "-ERR value is not an integer or out of range"),
            ("set k v ex 0", "-ERR invalid expire time in 'set' command"),
            ("setnx k v", "put k=v storedAsNumber update"), ("del a", "runs delete update one 1"),
            ("del a b a", "runs delete update wide 2"),
            ("mset a 1 b", "-ERR wrong number of arguments for 'mset' command"),
            ("mset a 1 b 2 a 3", "runs put write wide 0"), ("mget a b", "runs get read wide 2"),
            ("expire k 5 gt lt", "-ERR GT and LT options at the same time are not compatible"),
            ("keys *", "runs other read wide 128"), ("scan x", "-ERR invalid cursor"), ("info server", "info 1"),
            ("flushdb", "flushes 1"), ("FLUSHALL async", "flushes 16 at once"), ("flushall sync", "flushes 16"),
            ("flushdb now", "-ERR syntax error"), ("flushdb sync async", "-ERR syntax error"),
            ("config get a b", "settings 2"), ("quit", "ends"), ("POST / HTTP/1.1", "browser"),
            ("exec", "-ERR EXEC without MULTI"), ("echo hello", "$hello"), ("ping", "+PONG"),
            ("get", "-ERR wrong number of arguments for 'get' command"),
        ])
    func leadsTo(_ command: String, _ expected: String) throws {
        #expect(Self.summary(try Self.step(command)) == expected)
    }

    @Test("depends on what the session chose before")
    func followsTheSession() throws {
        var session = RespSession(number: 7, client: 1)
        for (command, expected) in [
            ("select 3", "+OK"), ("multi", "+OK"), ("set k v", "+QUEUED"),
            ("multi", "-ERR MULTI calls can not be nested"),
            ("discard", "+OK"), ("set k v", "put k=v stored write"), ("client setname me", "+OK"),
            ("client getname", "$me"), ("hello 9", "-NOPROTO unsupported protocol version"),
        ] {
            #expect(Self.summary(try Self.step(command, in: &session)) == expected, "\(command)")
        }
        #expect(String(buffer: session.bucket) == "redis:3")
    }
}
