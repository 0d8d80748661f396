import GyreRedis
import NIOCore
import TestRedis
import TestServer
import Testing

@testable import GyreServer

/// Twelve clients want more than the node has, each with a command of another family.
@Suite("Memory that Redis clients take", .serialized, .timeLimit(.minutes(2)))
struct RedisMemoryTests {
    private static let most = 16 << 20
    private let long = String(repeating: "x", count: 4 << 20)

    /// `body` gets a client and a crowd that takes no answers unless it is told to. When the crowd is gone, nothing is counted any more.
    private func withCrowd(_ body: (MemoryBudget, RedisSocket, [RedisSocket]) async throws -> Void) async throws {
        var limits = ShellLimits()
        limits.memoryMax = Self.most
        try await TestServer.withResp(limits: limits) { test in
            let (memory, other) = (test.server.memory, try RedisSocket(port: test.resp))
            try await body(memory, other, (0..<12).map { _ in try RedisSocket(port: test.resp, receiveBytes: 65_536) })
            for _ in 0..<1_500 where memory.used != 0 { try await Task.sleep(for: .milliseconds(20)) }
            #expect(memory.used == 0)
            #expect(try other.ask("SET", "short", "x") == .simple("OK"))
        }
    }

    /// Which of the crowd were refused; some were, and not all. The others have not taken their answers.
    @discardableResult
    private func expectRefusals(_ crowd: [RedisSocket], _ ask: (Int, RedisSocket) throws -> Void) throws -> [Bool] {
        let refused = try crowd.enumerated().map { place, socket in
            try ask(place, socket)
            return try socket.receiveLine().hasPrefix("-OVERLOADED")
        }
        #expect(refused.contains(true) && !refused[0], "\(refused)")
        return refused
    }

    @Test func commandsThatWaitForExec() async throws {
        try await self.withCrowd { _, other, crowd in
            let value = String(self.long.prefix(30_000))
            let refused = try crowd.enumerated().map { place, socket in
                #expect(try socket.ask("MULTI") == .simple("OK"))
                return try (0..<64).map { try socket.ask("SET", "k\(place):\($0)", value) }.contains(.overloaded)
            }
            #expect(refused == (0..<12).map { $0 >= 4 })
            #expect(try other.ask("SET", "short", "x") == .simple("OK"))
            // The first stays open until its client is gone.
            for (place, socket) in crowd.enumerated().dropFirst() {
                let aborted = Reply.error("EXECABORT Transaction discarded because of previous errors.")
                let done = Reply.array(Array(repeating: .simple("OK"), count: 64))
                #expect(try socket.ask("EXEC") == (refused[place] ? aborted : done))
                #expect(try other.ask("EXISTS", "k\(place):0", "k\(place):63") == .integer(refused[place] ? 0 : 2))
            }
        }
    }

    /// A refusal in the place of `OK` would leave the client in a transaction that it knows nothing of.
    @Test func whatWasDoneIsToldThoughRequestsHaveNoRoom() async throws {
        var limits = ShellLimits()
        limits.requestBytesMax = 16_000
        try await TestServer.withResp(limits: limits) { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("SET k \(self.long.prefix(17_000))\r\nMULTI\r\nDISCARD\r\n".utf8)
            for _ in 0..<3 { #expect(try socket.receive() == .simple("OK")) }
        }
    }

    @Test(arguments: ["ECHO", "SUBSCRIBE"])
    func longWords(command: String) async throws {
        try await self.withCrowd { _, _, crowd in
            let refused = try crowd.map { socket in
                guard command == "SUBSCRIBE" else {
                    try socket.send(command, self.long)
                    return try socket.receiveLine().hasPrefix("-OVERLOADED")
                }
                // A listener takes its answers, and what it listens to stays.
                let channels = (0..<self.long.utf8.count / 60_000).map { "\($0)" + self.long.prefix(60_000) }
                try socket.send(RedisSocket.command(([command] + channels).map { Array($0.utf8) }))
                if try socket.receive() == .overloaded { return true }
                for _ in channels.dropFirst() { _ = try socket.receive() }
                return false
            }
            #expect(refused.contains(true) && !refused[0], "\(refused)")
        }
    }

    @Test func keysThatAreWaitedFor() async throws {
        let words = ["BLPOP"] + (0..<500).map { "\($0)" + String(repeating: "k", count: 4_000) } + ["0"]
        try await self.withCrowd { memory, observer, crowd in
            try crowd[0].send(RedisSocket.command(words.map { Array($0.utf8) }))
            // The bytes of the command count too, but only until the client blocks.
            while try !observer.ask("INFO", "clients").text.contains("blocked_clients:1") {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(memory.used > 2_000_000)
        }
    }

    /// Who is refused has changed nothing.
    @Test(arguments: [["GETDEL"], ["EVAL", "return redis.call('GETDEL', KEYS[1])", "1"]])
    func valuesThatAreHandedBack(words: [String]) async throws {
        try await self.withCrowd { _, other, crowd in
            for place in crowd.indices { #expect(try other.ask("SET", "k\(place)", self.long) == .simple("OK")) }
            let refused = try self.expectRefusals(crowd) { place, socket in
                try socket.send(RedisSocket.command((words + ["k\(place)"]).map { Array($0.utf8) }))
            }
            for place in crowd.indices {
                #expect(try other.ask("EXISTS", "k\(place)") == .integer(refused[place] ? 1 : 0))
            }
        }
    }

    @Test func answersThatScriptsMakeUp() async throws {
        try await self.withCrowd { _, _, crowd in
            _ = try self.expectRefusals(crowd) { try $1.send("EVAL", "return string.rep('x', 4194304)", "0") }
        }
    }

    /// A listener that takes its messages gets all of them.
    @Test func messagesThatAreNotTaken() async throws {
        let message = String(repeating: "m", count: 200_000)
        try await self.withCrowd { memory, other, crowd in
            for socket in crowd { _ = try socket.ask("SUBSCRIBE", "news") }
            var most = 0
            for _ in 0..<60 {
                _ = try other.ask("PUBLISH", "news", message)
                #expect(try crowd[0].receive() == .array([.text("message"), .text("news"), .text(message)]))
                most = max(most, memory.used)
            }
            #expect((Self.most / 2...Self.most * 5 / 4).contains(most), "\(most)")
        }
    }
}
