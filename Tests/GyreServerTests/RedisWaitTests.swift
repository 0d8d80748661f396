import GyreRedis
import NIOCore
import TestRedis
import TestServer
import Testing

@Suite("Redis clients that wait for an element", .serialized, .timeLimit(.minutes(2)))
struct RedisWaitTests {
    private static func pair(_ key: String, _ value: String) -> Reply { .array([.text(key), .text(value)]) }

    /// Until so many clients of the node have sent what they wait with.
    private func settle(_ test: TestServer, waiting count: Int) async throws {
        let control = try RedisSocket(port: test.resp)
        while true {
            guard case .bulk(let text) = try control.ask("INFO", "clients") else { break }
            if String(buffer: text).contains("blocked_clients:\(count)\r\n") { return }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    @Test("get it in their order, whatever they wait for")
    func order() async throws {
        try await TestServer.withResp { test in
            var waiting: [RedisSocket] = []
            for number in 1...3 {
                waiting.append(try RedisSocket(port: test.resp))
                try waiting[number - 1].send("BLPOP", "other\(number)", "jobs", "0")
                try await self.settle(test, waiting: number)
            }
            let giver = try RedisSocket(port: test.resp)
            #expect(try giver.ask("RPUSH", "jobs", "a", "b") == .integer(2))
            #expect(try waiting[0].receive() == Self.pair("jobs", "a"))
            #expect(try waiting[1].receive() == Self.pair("jobs", "b"))
            #expect(try giver.ask("EXISTS", "jobs") == .integer(0))
            #expect(try giver.ask("RPUSH", "other3", "c") == .integer(1))
            #expect(try waiting[2].receive() == Self.pair("other3", "c"))
            try await self.settle(test, waiting: 0)
        }
    }

    @Test("get nothing after their time, and leave nothing behind when they go")
    func ends() async throws {
        try await TestServer.withResp { test in
            let patient = try RedisSocket(port: test.resp)
            #expect(try patient.ask("BZPOPMIN", "none", "0.05") == .nullArray)
            do {
                let gone = try RedisSocket(port: test.resp)
                try gone.send("BLMOVE", "jobs", "busy", "LEFT", "RIGHT", "0")
                try await self.settle(test, waiting: 1)
            }
            try await self.settle(test, waiting: 0)
            #expect(try patient.ask("RPUSH", "jobs", "a") == .integer(1))
            #expect(try patient.ask("LLEN", "jobs") == .integer(1))
            #expect(try patient.ask("EXISTS", "busy") == .integer(0))
        }
    }

    @Test("hear of it from whatever node it comes")
    func timedOtherNodes() async throws {
        try await TestServer.withTwoNodes { first, second in
            let giver = try RedisSocket(port: first.resp)
            let waiting = try RedisSocket(port: second.resp)
            try waiting.send("BRPOP", "jobs", "0")
            try await self.settle(second, waiting: 1)
            let began = ContinuousClock.now
            #expect(try giver.ask("RPUSH", "jobs", "a") == .integer(1))
            let reply = try waiting.receive()
            #expect(reply == Self.pair("jobs", "a"))
            // The bound is the promise: the push wakes the client, and not the poll that runs every ten seconds.
            #expect(ContinuousClock.now - began < .seconds(9))
        }
    }
}
