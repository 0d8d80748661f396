import GyreMessages
import GyreRedis
import GyreServer
import NIOCore
import TestRedis
import TestServer
import Testing

/// What stands between `MULTI` and `EXEC`; `Tests/integration/redis/test_same_replies.py` compares the answers with those of redis-server.
@Suite("A Redis transaction", .serialized, .timeLimit(.minutes(2)))
struct RedisTransactionTests {
    private static let ok = Reply.simple("OK")
    private static let queued = Reply.simple("QUEUED")

    @Test("about one key is one step, whoever else adds to it")
    func isOneStep() async throws {
        try await TestServer.withResp { test in
            let sockets = try (0..<8).map { _ in try RedisSocket(port: test.resp) }
            let rounds = 50
            for socket in sockets {
                for _ in 0..<rounds {
                    for command in [
                        ["MULTI"], ["GET", "k"], ["INCR", "k"], ["INCRBY", "k", "-1"], ["INCR", "k"], ["EXEC"],
                    ] {
                        try socket.send(RedisSocket.command(command.map { Array($0.utf8) }))
                    }
                }
            }
            for socket in sockets {
                for _ in 0..<rounds {
                    #expect(try socket.receive() == Self.ok)
                    for _ in 0..<4 { #expect(try socket.receive() == Self.queued) }
                    guard case .array(let answers) = try socket.receive(), case .integer(let last) = answers.last else {
                        Issue.record("no answers")
                        return
                    }
                    #expect(answers[1...] == [.integer(last), .integer(last - 1), .integer(last)])
                    #expect(answers[0] == (last == 1 ? .null : .text(String(last - 1))))
                }
            }
            #expect(try sockets[0].ask("GET", "k") == .text(String(8 * rounds)))
        }
    }

    @Test("about many keys is done in order and answered together")
    func isManySteps() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send(RedisSocket.command([Array("MULTI".utf8)]))
            for index in 0..<500 { try socket.send("SET", "k\(index)", "\(index)") }
            try socket.send("EXEC")
            try socket.send("PING")
            #expect(try socket.receive() == Self.ok)
            for _ in 0..<500 { #expect(try socket.receive() == Self.queued) }
            #expect(try socket.receive() == .array(Array(repeating: Self.ok, count: 500)))
            #expect(try socket.receive() == .simple("PONG"))
        }
    }

    @Test("pushes nothing once an earlier write has failed")
    func stopsAfterAFailure() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("MULTI")
            try socket.send("SET", "job", String(repeating: "x", count: 33 << 20))
            try socket.send("RPUSH", "queue", "job")
            try socket.send("EXEC")
            for _ in 0..<3 { _ = try socket.receive() }
            #expect(
                try socket.receive()
                    == .error("TOOLARGE the data exceeds the limit of 33554432 bytes; split it across several keys"))
            #expect(try socket.ask("LLEN", "queue") == .integer(0))
        }
    }

    @Test("with watched keys is one step or nothing: of many that read and write back, none is lost")
    func watches() async throws {
        try await TestServer.withResp { test in
            let sockets = try (0..<4).map { _ in try RedisSocket(port: test.resp) }
            var done = 0
            while done < 100 {
                for socket in sockets { #expect(try socket.ask("WATCH", "a", "b") == Self.ok) }
                let seen = try sockets.map { try $0.ask("GET", "a") }
                for (socket, value) in zip(sockets, seen) {
                    let next = if case .bulk(let bytes) = value { (Int(String(buffer: bytes)) ?? 0) + 1 } else { 1 }
                    for command in [["MULTI"], ["SET", "a", "\(next)"], ["INCR", "b"], ["EXEC"]] {
                        try socket.send(RedisSocket.command(command.map { Array($0.utf8) }))
                    }
                }
                var won = 0
                for socket in sockets {
                    for _ in 0..<3 { _ = try socket.receive() }
                    if try socket.receive() != .nullArray { won += 1 }
                }
                #expect(won == 1)
                done += won
            }
            #expect(try sockets[0].ask("MGET", "a", "b") == .array([.text("100"), .text("100")]))
        }
    }
}
