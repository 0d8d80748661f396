import Foundation
import GyreRedis
import TestRedis
import Testing

@Suite("Redis clients of a node that leaves", .serialized, .timeLimit(.minutes(2)), .showsNodeLogs)
struct LeaveClientTests {
    /// Increments a key, on a new connection whenever one ends, until nobody listens: how many were acknowledged, and all other replies.
    private static func count(_ key: String, _ port: UInt16) async throws -> (count: Int, others: Set<String>) {
        try await Command.waiting {
            var (count, others) = (0, Set<String>())
            while let socket = try? RedisSocket(port: port) {
                while let reply = try? socket.ask("INCR", key) {
                    if case .integer = reply { count += 1 } else { others.insert("\(reply)") }
                }
                usleep(5_000)
            }
            return (count, others)
        }
    }

    @Test("are answered or lose their connection, and are never refused", arguments: ["0", "1"])
    func areNeverRefused(_ threads: String) async throws {
        let resp = ["--resp", "127.0.0.1:0", "--io-threads", threads]
        let first = try await ServedNode.start(resp)
        let second = try await ServedNode.start(["--name", "n2", "--seed", first.address, "--hold"] + resp)
        try await first.waitForLinks(among: 2)
        #expect(try await first.gyre(["join", "n2", "--wait"]).code == 0)
        let port = second.port("resp")
        async let a = Self.count("a", port)
        async let b = Self.count("b", port)
        // The leave begins once both clients have been served.
        let observer = try RedisSocket(port: first.port("resp"))
        while try observer.ask("EXISTS", "a", "b") != .integer(2) { try await Task.sleep(for: .milliseconds(10)) }
        #expect(try await first.gyre(["leave", "n2", "--wait"]).code == 0)
        #expect(try await second.ended() == 0)
        for (key, client) in try await [("a", a), ("b", b)] {
            #expect(client.count > 0 && client.others.isEmpty, "\(client)")
            // What was done was answered.
            #expect(try RedisSocket(port: first.port("resp")).ask("INCRBY", key, "0") == .count(client.count))
        }
        #expect(try await first.stop() == 0)
    }
}
