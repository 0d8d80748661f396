import Foundation
import GyreBase
import GyreMembership
import GyreRedis
import GyreServer
import TestRedis
import TestServer
import Testing

@Suite("A Redis client of a node that stops", .serialized, .timeLimit(.minutes(1)))
struct RedisStopTests {
    @Test("gets to the end of a script that has begun to write")
    func finishesWrites() async throws {
        var limits = ShellLimits()
        limits.drainTimeout = .milliseconds(40)
        let test = try await TestServer.start(limits: limits) { $0.resp = PeerAddress(host: "127.0.0.1", port: 0) }
        let (socket, reader) = (try RedisSocket(port: test.resp), try RedisSocket(port: test.resp))
        while case .error = try reader.ask("SET", "ready", "yes") { try await Task.sleep(for: .milliseconds(20)) }
        try socket.send("EVAL", "for i=1,300 do redis.call('rpush','q'..i,'x') end return 1", "0")
        while try reader.ask("EXISTS", "q1") == .integer(0) {}
        try await test.stop()
        #expect(try socket.receive() == .integer(1))
    }

    /// Sets a key again and again until the connection ends, and returns every answer there was, each once.
    private static func setUntilTheEnd(_ key: String, _ port: UInt16) async -> [Reply] {
        await withCheckedContinuation { continuation in
            // On a thread of its own: the few threads that tests share must not be used up.
            Thread.detachNewThread {
                var answers: [Reply] = []
                guard let socket = try? RedisSocket(port: port) else { return continuation.resume(returning: []) }
                while let answer = try? socket.ask("SET", key, "v") {
                    if !answers.contains(answer) { answers.append(answer) }
                }
                continuation.resume(returning: answers)
            }
        }
    }

    @Test("is answered or loses its connection, and is never refused", arguments: [0, 1])
    func isNeverRefused(_ threads: Int) async throws {
        let test = try await TestServer.start {
            $0.resp = PeerAddress(host: "127.0.0.1", port: 0)
            $0.socketThreads = threads
        }
        let port = test.resp
        async let first = Self.setUntilTheEnd("a", port)
        async let second = Self.setUntilTheEnd("b", port)
        let socket = try RedisSocket(port: port)
        while try socket.ask("EXISTS", "a", "b") != .integer(2) { try await Task.sleep(for: .milliseconds(1)) }
        try await test.stop()
        let answers = await [first, second]
        #expect(answers == [[.simple("OK")], [.simple("OK")]])
    }

    @Test("does not hold it up while it waits for an element")
    func waits() async throws {
        // Each timeout is longer than the sockets wait, so only the stop itself can end the commands in time.
        var limits = ShellLimits()
        limits.drainTimeout = .seconds(300)
        limits.respFarewell = .seconds(300)
        let test = try await TestServer.start(limits: limits) { $0.resp = PeerAddress(host: "127.0.0.1", port: 0) }
        let patient = try RedisSocket(port: test.resp)
        let endless = try RedisSocket(port: test.resp)
        try patient.send("BLPOP", "jobs", "300")
        try endless.send("BLPOP", "jobs", "0")
        let control = try RedisSocket(port: test.resp)
        while try !control.ask("INFO", "clients").text.contains("blocked_clients:2") {
            try await Task.sleep(for: .milliseconds(5))
        }
        test.server.beginStop()
        #expect(try patient.receive() == .nullArray)
        #expect(try endless.isClosed())
        try await test.stop()
    }

    @Test("is still answered what takes several steps")
    func isAnsweredToTheEnd() async throws {
        try await TestServer.withSilentReplica { first, silence in
            let socket = try RedisSocket(port: first.resp)
            let other = try RedisSocket(port: first.resp)
            silence(0.3)
            try socket.send("SET", "k", "w", "XX")
            // Whoever is answered this was heard after the other one.
            #expect(try other.ask("PING") == .simple("PONG"))
            first.server.beginStop()
            #expect(try socket.receive() == .simple("OK"))
            #expect(try socket.isClosed())
        }
    }
}
