import GyreRedis
import GyreServer
import NIOCore
import TestRedis
import TestServer
import TestSize
import Testing

@Suite("A Redis client that asks for much", .serialized, .timeLimit(.minutes(2)))
struct RedisLimitTests {
    private static let mebibyte = 1 << 20

    /// Keeps a value of 8 MiB under `big`.
    private func putBig(_ socket: RedisSocket) throws {
        let value = [UInt8](repeating: 0x76, count: 8 * Self.mebibyte)
        try socket.send(RedisSocket.command([Array("SET".utf8), Array("big".utf8), value]))
        #expect(try socket.receive() == .simple("OK"))
    }

    @Test("gets no more than 32 MiB by one MGET")
    func getManyIsBounded() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try self.putBig(socket)
            let names = [String](repeating: "big", count: 24)
            try socket.send(RedisSocket.command((["MGET"] + names).map { Array($0.utf8) }))
            let expected = Reply.error(
                "TOOLARGE the values exceed the reply limit of 33554432 bytes; read them individually with GET")
            #expect(try socket.receive() == expected)
            guard case .array(let three) = try socket.ask("MGET", "big", "big", "no", "big") else {
                return #expect(Bool(false))
            }
            #expect(three.count == 4 && three[0] == three[3] && three[2] == .null)
        }
    }

    @Test("has its long commands read to their end while others ask, whoever else leaves", arguments: [0, 1])
    func longCommandsBesideShortOnes(socketThreads: Int) async throws {
        try await TestServer.withResp(socketThreads: socketThreads) { test in
            let short = try RedisSocket(port: test.resp)
            var long: [RedisSocket?] = try (0..<4).map { _ in try RedisSocket(port: test.resp) }
            let values = long.indices.map { [UInt8](repeating: UInt8($0), count: 3 * Self.mebibyte) }
            let commands = long.indices.map { RedisSocket.command([Array("SET".utf8), [UInt8(48 + $0)], values[$0]]) }
            for start in stride(from: 0, to: commands[0].count, by: Self.mebibyte / 2) {
                for (socket, command) in zip(long, commands) {
                    #expect(try short.ask("PING") == .simple("PONG"))
                    try socket?.send(command.dropFirst(start).prefix(Self.mebibyte / 2))
                }
                if start == Self.mebibyte { long[0] = nil }
            }
            long[1]?.finishSending()
            for index in 1..<4 {
                #expect(try long[index]?.receive() == .simple("OK"))
                #expect(try short.ask("GET", "\(index)") == .bulk(ByteBuffer(bytes: values[index])))
            }
            #expect(try short.ask("GET", "0") == .null)
        }
    }

    @Test("does not wait for a silent node once more behind a write that has done so")
    func commandsBehindAWriteWithoutAnswer() async throws {
        try await TestServer.withSilentReplica(nodes: 3) { first, silence in
            let (early, late) = (try RedisSocket(port: first.resp), try RedisSocket(port: first.resp))
            #expect(try early.ask("INCR", "counter") == .integer(1))
            silence(2.8)
            try early.send("INCR", "counter")
            try await Task.sleep(for: .milliseconds(900))
            #expect(
                try late.ask("INCR", "counter")
                    == .error(
                        "UNAVAILABLE this command was not run because an earlier write to the same key got no response; "
                            + "try again"))
            #expect(
                try early.receive()
                    == .error(
                        "UNKNOWN 2 of 3 required replicas acknowledged the write; it may still take effect"))
        }
    }

    @Test("is read no further when the answers that wait for an earlier one are many bytes")
    func echoesAreBounded() async throws {
        try await TestServer.withSilentReplica { first, silence in
            let socket = try RedisSocket(port: first.resp)
            let board = try await first.server.statsSnapshot()
            let before = board.samples.last?.receivedBytes ?? 0
            silence(3.5)
            let echo = RedisSocket.command([Array("ECHO".utf8), [UInt8](repeating: 0x76, count: Self.mebibyte)])
            // One side of the socket is used by the task, the other by the test.
            nonisolated(unsafe) let sender = socket
            let sending = Task.detached {
                try sender.send("GET", "k")
                for _ in 0..<48 { try sender.send(echo) }
            }
            try await Task.sleep(for: .milliseconds(2_500))
            // The read can fail earlier. The echoes then wait for the client, and the node receives the rest.
            let read = (board.samples.last { $0.sentBytes < Self.mebibyte }?.receivedBytes ?? before) - before
            #expect(read < 16 * Self.mebibyte, "\(read) bytes were read")
            // The read is answered or given up, and then everything else.
            _ = try socket.receive()
            for _ in 0..<48 {
                guard case .bulk(let bytes) = try socket.receive() else { return #expect(Bool(false)) }
                #expect(bytes.readableBytes == Self.mebibyte)
            }
            try await sending.value
        }
    }

    @Test("is refused at once, and in its turn, what the node has no room for")
    func overload() async throws {
        // Only in available mode is each pipelined `SET` a request of its own.
        try await TestServer.withSilentReplica(inFlightMax: 500, isRedisStrict: false) { first, silence in
            let sockets = try (0..<3).map { _ in try RedisSocket(port: first.resp) }
            silence(1)
            for socket in sockets {
                for index in 0..<1_000 { try socket.send("SET", "k\(index)", "v") }
                try socket.send("PING")
            }
            var (stored, refused) = (0, 0)
            // Of the writes that were taken in, some may not be confirmed in time on a busy machine.
            var others: [Reply] = []
            for socket in sockets {
                for _ in 0..<1_000 {
                    let answer = try socket.receive()
                    switch answer {
                    case .simple: stored += 1
                    case .error("OVERLOADED the node has reached a resource limit; try again later"): refused += 1
                    default: others.append(answer)
                    }
                }
                #expect(try socket.receive() == .simple("PONG"))
            }
            #expect(refused >= 500 && stored >= 250 && others.count < 50, "\(refused), \(stored), \(others)")
            #expect(try sockets[0].ask("SET", "k", "v") == .simple("OK"))
        }
    }

    @Test(
        "by a script is stopped, and has changed nothing",
        arguments: [
            "while true do end", "return t", "return cmsgpack.pack(t)", "return cjson.encode({t, type})",
            "return string.rep('x', 1e8)",
        ])
    func scripts(_ end: String) async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let start = "redis.call('SET', KEYS[1], 1) local t = string.rep('x', 1e5) for i = 1, 11 do t = {t, t} end "
            let isStopped =
                try socket.ask("EVAL", start + end, "1", "k")
                == .error("ERR the script exceeded its time or memory limit and was stopped; nothing was changed")
            #expect(isStopped)
            #expect(try socket.ask("GET", "k") == .null)
        }
    }

    @Test("by a long pattern is told so")
    func longPatterns() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let long = "*[" + String(repeating: "b", count: 4_096) + "]"
            let expected = Reply.error("ERR a pattern must be at most 4096 bytes long, not 4099")
            #expect(try socket.ask("KEYS", long) == expected)
            #expect(try socket.ask("SCAN", "0", "MATCH", long) == expected)
            #expect(try socket.ask("CONFIG", "GET", long) == expected)
            #expect(try socket.ask("KEYS", String(long.suffix(4_096))) == .array([]))
        }
    }

    @Test("by a pattern that takes long to match is told so before others notice", .enabled(if: TestSize.isLong))
    func costlyPatterns() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let tail = String(repeating: "a", count: 4_000)
            for index in 0..<60 { #expect(try socket.ask("SET", "\(index)" + tail, "v") == .simple("OK")) }
            let pattern = "*" + String(repeating: "a", count: 2_000) + "b*"
            let expected = Reply.error("ERR the pattern takes too long to match; use a shorter pattern")
            #expect(try socket.ask("KEYS", pattern) == expected)
            #expect(try socket.ask("KEYS", "*a*a*a*a*a*a*a*a*b") == .array([]))
        }
    }
}
