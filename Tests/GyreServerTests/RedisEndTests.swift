import GyreBase
import GyreRedis
import GyreServer
import NIOCore
import TestRedis
import TestServer
import TestSize
import Testing

@Suite("The end of a Redis connection", .serialized, .timeLimit(.minutes(2)))
struct RedisEndTests {
    @Test(
        "comes at once for what a browser sends", arguments: ["POST / HTTP/1.1", "post / HTTP/1.1", "GET / HTTP/1.1"])
    func webPages(_ line: String) async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let head = "\(line)\r\nHost: 127.0.0.1:7402\r\nContent-Type: text/plain\r\n\r\n"
            try socket.send((head + "SET written 1\r\nQUIT\r\n").utf8)
            #expect(try socket.isClosed())
            let other = try RedisSocket(port: test.resp)
            #expect(try other.ask("GET", "written") == .null)
            #expect(try test.counter("frames_rejected") == 1)
        }
    }

    @Test(
        "takes nothing more for a client that was waiting", arguments: [0, 1],
        ["BLPOP q 0", "BRPOP other q 30", "BLMOVE q other LEFT LEFT 0"])
    func workerIsGone(_ threads: Int, _ command: String) async throws {
        try await TestServer.withResp(socketThreads: threads) { test in
            let other = try RedisSocket(port: test.resp)
            for pause in [0, 200] {
                let worker = try RedisSocket(port: test.resp)
                try worker.send("SET k v\r\n\(command)\r\nDEL k\r\n".utf8)
                try await Task.sleep(for: .milliseconds(pause))
                worker.finishSending()
                #expect(try worker.receive() == .simple("OK"))
                #expect(try worker.isClosed())
            }
            #expect(try other.ask("RPUSH", "q", "job") == .integer(1))
            #expect(try other.ask("GET", "k") == .text("v"))
            // What is there already is given to whoever asks.
            let last = try RedisSocket(port: test.resp)
            try last.send("BLPOP q 0\r\n".utf8)
            last.finishSending()
            #expect(try last.receive() == .array([.text("q"), .text("job")]))
        }
    }

    @Test("comes at once for a waiting client that is killed")
    func workerIsKilled() async throws {
        try await TestServer.withResp { test in
            let (worker, other) = (try RedisSocket(port: test.resp), try RedisSocket(port: test.resp))
            guard case .integer(let id) = try worker.ask("CLIENT", "ID") else { return #expect(Bool(false)) }
            try worker.send("BLPOP", "q", "0")
            try await Task.sleep(for: .milliseconds(200))
            #expect(try other.ask("CLIENT", "KILL", "ID", "\(id)") == .integer(1))
            #expect(try worker.isClosed())
        }
    }

    @Test("waits for the answers to what a client asked before it said that this is all", arguments: [0, 1])
    func halfClosed(_ threads: Int) async throws {
        try await TestServer.withResp(socketThreads: threads) { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("PING\r\n".utf8)
            socket.finishSending()
            #expect(try socket.receive() == .simple("PONG"))
            #expect(try socket.isClosed())
            let many = try RedisSocket(port: test.resp)
            for index in 0..<2_000 { try many.send("SET", "k\(index % 10)", "\(index)") }
            for _ in 0..<10 { try many.send("DEL", "k1", "k2") }
            // An unfinished command at the end is none.
            try many.send("*2\r\n$3\r\nGET\r\n$2\r\nk".utf8)
            many.finishSending()
            for index in 0..<2_000 {
                guard try many.receive() == .simple("OK") else {
                    Issue.record("answer \(index)")
                    return
                }
            }
            for index in 0..<10 { #expect(try many.receive() == .integer(index == 0 ? 2 : 0)) }
            #expect(try many.isClosed())
        }
    }

    @Test("leaves no answer to whoever connects next", arguments: [0, 1, 2])
    func successors(_ threads: Int) async throws {
        try await TestServer.withResp(socketThreads: threads) { test in
            for round in 0..<TestSize.choose(short: 25, long: 100) {
                do {
                    // It goes with answers unread, which resets the connection while more are on their way.
                    let hasty = try RedisSocket(port: test.resp)
                    try hasty.send(String(repeating: "SET k v\r\nPING\r\n", count: 1 + round).utf8)
                    #expect(try hasty.receive() == .simple("OK"))
                    try hasty.send("PING")
                }
                #expect(try RedisSocket(port: test.resp).ask("ECHO", "\(round)") == .text("\(round)"))
            }
        }
    }

    @Test(
        "comes for one that asks for short answers one by one and takes none",
        arguments: TestSize.choose(short: [1], long: [0, 1]))
    func shortAndSilent(_ threads: Int) async throws {
        var limits = ShellLimits()
        (limits.clientStallTimeout, limits.clientOutputPauseBytes) = (.milliseconds(200), 256 << 10)
        try await TestServer.withResp(limits: limits, socketThreads: threads) { test in
            let other = try RedisSocket(port: test.resp)
            #expect(try other.ask("SET", "k", String(repeating: "v", count: 3_000)) == .simple("OK"))
            let silent = try RedisSocket(port: test.resp, receiveBytes: 16 << 10)
            for _ in 0..<3_000 {
                try? silent.send("GET", "k")
                // Each in a turn of its own.
                #expect(try other.ask("PING") == .simple("PONG"))
            }
            for _ in 0..<1_000 {
                if try test.counter("slow_readers") == 1 { break }
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(try test.counter("slow_readers") == 1)
            withExtendedLifetime(silent) {}
        }
    }

    @Test("comes for one that says no more and takes no answer", arguments: [0, 1])
    func halfClosedAndSilent(_ threads: Int) async throws {
        var limits = ShellLimits()
        limits.clientStallTimeout = .milliseconds(200)
        try await TestServer.withResp(limits: limits, socketThreads: threads) { test in
            let other = try RedisSocket(port: test.resp)
            let value = [UInt8](repeating: 0x76, count: 8 << 20)
            try other.send(RedisSocket.command([Array("SET".utf8), Array("long".utf8), value]))
            #expect(try other.receive() == .simple("OK"))
            let silent = try RedisSocket(port: test.resp, receiveBytes: 64 << 10)
            try silent.send("GET", "long")
            silent.finishSending()
            // The other one, and the one that asks.
            #expect(try await test.counter("connections", awaiting: 2) == 2)
        }
    }

    @Test("comes in bounded time for one that says no more, whatever it still waits for")
    func farewell() async throws {
        var limits = ShellLimits()
        limits.respFarewell = .milliseconds(300)
        try await TestServer.withSilentReplica(limits: limits) { first, silence in
            let socket = try RedisSocket(port: first.resp)
            silence(2)
            try socket.send("GET", "k")
            socket.finishSending()
            // The connection closes before the read has a result or times out.
            #expect(throws: RedisSocket.Failure.closed) { try socket.receive() }
        }
    }

    @Test("comes for a command that is left unfinished, not for silence between commands")
    func unfinished() async throws {
        var limits = ShellLimits()
        limits.respCommandTimeout = .milliseconds(200)
        try await TestServer.withResp(limits: limits) { test in
            let idle = try RedisSocket(port: test.resp)
            #expect(try idle.ask("PING") == .simple("PONG"))
            let socket = try RedisSocket(port: test.resp)
            try socket.send("*2\r\n$3\r\nGET\r\n$5\r\nab".utf8)
            guard case .error(let reason) = try socket.receive() else { return #expect(Bool(false)) }
            #expect(reason == "ERR Protocol error: timed out waiting for the rest of the command")
            #expect(try socket.isClosed())
            #expect(try idle.ask("PING") == .simple("PONG"))
        }
    }

    @Test("comes when the unfinished commands of all would fill the memory", arguments: [0, 1])
    func unfinishedBytes(_ threads: Int) async throws {
        var limits = ShellLimits()
        limits.requestBytesMax = 8 << 20
        try await TestServer.withResp(limits: limits, socketThreads: threads) { test in
            let half =
                Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8000000\r\n".utf8) + [UInt8](repeating: 0x76, count: 5 << 20)
            let first = try RedisSocket(port: test.resp)
            try first.send(half)
            // The figures are told once a second.
            let board = try await test.server.statsSnapshot()
            for _ in 0..<600 where board.samples.last?.requestBytes ?? 0 < 5 << 20 {
                try await Task.sleep(for: .milliseconds(50))
            }
            let second = try RedisSocket(port: test.resp)
            // What is sent after the refusal may be answered with a reset, which takes the refusal with it.
            do {
                try second.send(half)
                let answer = try second.receive()
                #expect(answer == .error("OVERLOADED the node has reached a resource limit; try again later"))
            } catch RedisSocket.Failure.closed {}
            #expect((try? second.isClosed()) != false)
            try first.send([UInt8](repeating: 0x76, count: 8_000_000 - (5 << 20)) + [13, 10])
            #expect(try first.receive() == .simple("OK"))
            // All that was charged is given back.
            #expect(try first.ask("SET", "k", String(repeating: "v", count: 7 << 20)) == .simple("OK"))
        }
    }
}
