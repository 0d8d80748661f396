import Glibc
import GyreBase
import GyreMembership
import GyreRedis
import GyreServer
import NIOCore
import TestRedis
import TestServer
import TestSize
import Testing

@Suite("A Redis connection", .serialized, .timeLimit(.minutes(2)))
struct RedisConnectionTests {
    @Test("answers pipelined commands in order, whatever they take")
    func keepsOrder() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            var bytes: [UInt8] = []
            var expected: [Reply] = []
            func say(_ answer: Reply, _ arguments: String...) {
                bytes += RedisSocket.command(arguments.map { Array($0.utf8) })
                expected.append(answer)
            }
            for index in 0..<TestSize.choose(short: 30, long: 100) {
                say(.simple("OK"), "SET", "k\(index % 7)", "\(index)")
                say(.simple("PONG"), "PING")
                say(.text("\(index)"), "GET", "k\(index % 7)")
                say(.text("echo \(index)"), "ECHO", "echo \(index)")
                say(.integer(index % 3 == 0 ? 1 : 0), "SETNX", "new\(index / 3)", "v")
                say(.integer(1), "DEL", "k\(index % 7)")
                say(.null, "GET", "k\(index % 7)")
                say(.simple("OK"), "MSET", "m1", "\(index)", "m2", "\(index)")
                say(.array([.text("\(index)"), .text("\(index)"), .null]), "MGET", "m1", "m2", "m3")
            }
            try socket.send(bytes)
            for (index, answer) in expected.enumerated() {
                let got = try socket.receive()
                #expect(got == answer, "answer \(index)")
                if got != answer { return }
            }
        }
    }

    @Test("does not wait for the disk between a write and the read behind it", arguments: [1, 400])
    func readsItsWritesWithoutPause(keys: Int) async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            _ = try socket.ask("SET", "k0", "v")
            let before = try test.counter("storage_commits")
            var bytes: [UInt8] = []
            for index in 0..<400 {
                bytes += RedisSocket.command(["SET", "k\(index % keys)", "\(index)"].map { Array($0.utf8) })
                bytes += RedisSocket.command(["GET", "k\(index % keys)"].map { Array($0.utf8) })
            }
            try socket.send(bytes)
            for index in 0..<400 {
                #expect(try socket.receive() == .simple("OK"))
                #expect(try socket.receive() == .text("\(index)"))
            }
            // One for each pair, if each read waited for its write.
            #expect(try test.counter("storage_commits") - before < 200)
        }
    }

    @Test("shows what is there when the write before a read was refused")
    func readsAfterRefusals() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            #expect(try socket.ask("SET", "k", "old") == .simple("OK"))
            let tooLong = [UInt8](repeating: 0x76, count: (32 << 20) + 1)
            let (set, get) = (Array("SET".utf8), Array("GET".utf8))
            try socket.send(RedisSocket.command([set, [0x6B], tooLong]) + RedisSocket.command([get, [0x6B]]))
            #expect(
                try socket.receive()
                    == .error("TOOLARGE the data exceeds the limit of 33554432 bytes; split it across several keys"))
            #expect(try socket.receive() == .text("old"))
        }
    }

    @Test("does not show a later write in the place of one that failed")
    func readsBetweenWrites() async throws {
        var limits = ShellLimits()
        limits.respTimeout = .milliseconds(500)
        try await TestServer.withSilentReplica(limits: limits) { test, silence in
            let socket = try RedisSocket(port: test.resp)
            silence(2)
            try socket.send(
                [["SET", "k", "a"], ["GET", "k"], ["SET", "k", "b"]].flatMap { words in
                    RedisSocket.command(words.map { Array($0.utf8) })
                })
            let (write, read) = (try socket.receive(), try socket.receive())
            #expect(write.code != nil, "a write that one of three owners took was answered")
            #expect(read != .text("b"))
        }
    }

    @Test("carries binary keys and values of 32 MiB, and refuses longer ones without ending")
    func isBinarySafe() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let key: [UInt8] = (0...255).map { UInt8($0) }
            let part = (0..<4_096).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 9) }
            let value = [[UInt8]](repeating: part, count: 8_192).flatMap { $0 }
            try socket.send(RedisSocket.command([Array("SET".utf8), key, value]))
            #expect(try socket.receive() == .simple("OK"))
            try socket.send(RedisSocket.command([Array("GET".utf8), key]))
            guard case .bulk(let back) = try socket.receive() else { return #expect(Bool(false)) }
            #expect(back == ByteBuffer(bytes: value))
            try socket.send(RedisSocket.command([Array("SET".utf8), key, value + [1]]))
            #expect(
                try socket.receive()
                    == .error("TOOLARGE the data exceeds the limit of 33554432 bytes; split it across several keys"))
            #expect(try socket.ask("PING") == .simple("PONG"))
        }
    }

    @Test("is counted in bytes, both ways")
    func isCounted() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let value = [UInt8](repeating: 0x76, count: 100_000)
            try socket.send(RedisSocket.command([Array("SET".utf8), Array("k".utf8), value]))
            #expect(try socket.receive() == .simple("OK"))
            #expect(try socket.ask("GET", "k") == .bulk(ByteBuffer(bytes: value)))
            // The figures are told once a second.
            let board = try await test.server.statsSnapshot()
            for _ in 0..<600 where board.samples.last?.sentBytes ?? 0 < 100_000 {
                try await Task.sleep(for: .milliseconds(50))
            }
            let last = try #require(board.samples.last)
            #expect((100_000..<110_000).contains(last.receivedBytes), "received \(last.receivedBytes)")
            #expect((100_000..<110_000).contains(last.sentBytes), "sent \(last.sentBytes)")
        }
    }

    @Test("is told what is no protocol, and closed", arguments: ["*1\r\n$-5\r\n", "*x\r\n", "GET \"a\r\n"])
    func refusesNonsense(_ text: String) async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("*1\r\n$4\r\nPING\r\n".utf8)
            try socket.send(text.utf8)
            #expect(try socket.receive() == .simple("PONG"))
            guard case .error(let reason) = try socket.receive() else { return #expect(Bool(false)) }
            #expect(reason.hasPrefix("ERR Protocol error: "))
            #expect(try socket.isClosed())
            #expect(try test.counter("frames_rejected") == 1)
        }
    }

    @Test("is refused with a reason when there are too many")
    func tooMany() async throws {
        var limits = ShellLimits()
        limits.connectionsMax = 2
        try await TestServer.withResp(limits: limits) { test in
            let two = try (0..<2).map { _ in try RedisSocket(port: test.resp) }
            for socket in two { #expect(try socket.ask("PING") == .simple("PONG")) }
            let third = try RedisSocket(port: test.resp)
            #expect(try third.receive() == .error("ERR max number of clients reached"))
            #expect(try third.isClosed())
        }
    }

    @Test("that ends in the middle of everything leaves nothing behind")
    func endsAnytime() async throws {
        try await TestServer.withResp { test in
            for index in 0..<50 {
                let socket = try RedisSocket(port: test.resp)
                for key in 0..<20 { try socket.send("DEL", "k\(index)-\(key)") }
                try socket.send("KEYS", "*")
                try socket.send("*3\r\n$3\r\nSET\r\n$5\r\nab".utf8)
            }
            let socket = try RedisSocket(port: test.resp)
            #expect(try socket.ask("SET", "k", "v") == .simple("OK"))
            // This one, and the one that asks.
            #expect(try await test.counter("connections", awaiting: 2) == 2)
        }
    }

    @Test("is told the quorum's arithmetic when too few replicas can be reached")
    func saysUnavailable() async throws {
        func three(_ options: inout ServerOptions) {
            options.resp = PeerAddress(host: "127.0.0.1", port: 0)
            (options.replicas, options.reads, options.writes) = (3, 2, 2)
        }
        try await TestServer.with(three) { first in
            let second = try await TestServer.start {
                $0.name = "second"
                $0.seeds = [first.server.listen]
                ($0.replicas, $0.reads, $0.writes) = (3, 2, 2)
            }
            let socket = try RedisSocket(port: first.resp)
            var answer = Reply.null
            for _ in 0..<1_500 {
                answer = try socket.ask("SET", "k", "v")
                if answer == .simple("OK") { break }
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(answer == .simple("OK"))
            try await second.stop()
            for _ in 0..<1_500 {
                answer = try socket.ask("GET", "k")
                if case .error = answer { break }
                try await Task.sleep(for: .milliseconds(20))
            }
            let unavailable = Reply.error(
                "UNAVAILABLE not enough replicas are reachable (2 required, 1 reached); see 'gyre status'")
            #expect(answer == unavailable)
            #expect(try socket.ask("MGET", "k", "l") == unavailable)
            #expect(try socket.ask("SCAN", "0") == unavailable)
            #expect(try socket.ask("SET", "k", "w") == unavailable)
            #expect(try socket.ask("PING") == .simple("PONG"))
        }
    }

    @Test("gives single fields of a hash a life and takes it back")
    func fieldLives() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            func integers(_ numbers: Int64...) -> Reply { .array(numbers.map { .integer($0) }) }
            _ = try socket.ask("HSET", "h", "-a", "1", "b", "2", "c", "3")
            let began = ContinuousClock.now
            #expect(try socket.ask("HEXPIRE", "h", "100", "FIELDS", "2", "-a", "none") == integers(1, -2))
            #expect(try socket.ask("HEXPIRE", "h", "50", "GT", "FIELDS", "1", "-a") == integers(0))
            #expect(try socket.ask("HPEXPIREAT", "h", "4102444800000", "XX", "FIELDS", "1", "b") == integers(0))
            let lives = try socket.ask("HTTL", "h", "FIELDS", "2", "-a", "b")
            // The life runs while the disk syncs, and is rounded to the nearest second.
            let passed: Duration = ContinuousClock.now - began + Duration.milliseconds(510)
            let least: Int64 = 100 - passed.components.seconds
            let possible: [Reply] = (least...100).map { integers($0, -1) }
            #expect(possible.contains(lives), "\(lives)")
            #expect(try socket.ask("HPERSIST", "h", "FIELDS", "1", "-a") == integers(1))
            #expect(try socket.ask("HTTL", "h", "FIELDS", "1", "-a") == integers(-1))
            #expect(try socket.ask("HEXPIRE", "h", "0", "FIELDS", "1", "c") == integers(2))
            #expect(try socket.ask("HPEXPIRE", "h", "30", "FIELDS", "1", "b") == integers(1))
            try await Task.sleep(for: .milliseconds(60))
            #expect(try socket.ask("HGETALL", "h") == .array([.text("-a"), .text("1")]))
        }
    }

    @Test("answers only what the client wants to be answered")
    func replies() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            for words in [
                "CLIENT REPLY OFF", "SET k v", "GET k", "NOPE", "CLIENT REPLY ON", "CLIENT REPLY SKIP", "GET k",
            ] {
                try socket.send(RedisSocket.command(words.split(separator: " ").map { Array($0.utf8) }))
            }
            #expect(try socket.receive() == .simple("OK"))
            #expect(try socket.ask("GET", "k") == .text("v"))
        }
    }

    @Test("reads on behind more commands without answers than it begins at once", arguments: ["SET", "APPEND"])
    func manyWithoutReplies(command: String) async throws {
        var limits = ShellLimits()
        limits.requestsInFlightMax = 8
        try await TestServer.withResp(limits: limits) { test in
            let socket = try RedisSocket(port: test.resp)
            let writes = (0..<100).map { "\(command) k\($0) v\r\n" }.joined()
            try socket.send("CLIENT REPLY OFF\r\n\(writes)CLIENT REPLY ON\r\n".utf8)
            #expect(try socket.receive() == .simple("OK"))
            #expect(try socket.ask("GET", "k99") == .text("v"))
        }
    }

    @Test("closes when the last command without an answer is done")
    func endsWithoutReplies() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("CLIENT REPLY OFF\r\nSET k v\r\nQUIT\r\n".utf8)
            #expect(try socket.isClosed())
        }
    }
}
