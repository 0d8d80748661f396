import GyreMembership
import GyreRedis
import GyreServer
import NIOCore
import Synchronization
import TestRedis
import TestServer
import Testing

@Suite("Messages between Redis clients", .serialized, .timeLimit(.minutes(2)))
struct RedisPubSubTests {
    private static func message(_ parts: String...) -> Reply { .array(parts.map { .text($0) }) }

    @Test("reach those who listen on any node")
    func reachAllNodes() async throws {
        func three(_ options: inout ServerOptions) {
            options.resp = PeerAddress(host: "127.0.0.1", port: 0)
            (options.replicas, options.reads, options.writes) = (2, 1, 1)
        }
        try await TestServer.with(three) { first in
            let second = try await TestServer.start {
                three(&$0)
                $0.name = "second"
                $0.seeds = [first.server.listen]
            }
            let listener = try RedisSocket(port: second.resp)
            #expect(try listener.ask("SUBSCRIBE", "news") == .array([.text("subscribe"), .text("news"), .integer(1)]))
            #expect(
                try listener.ask("PSUBSCRIBE", "n?ws") == .array([.text("psubscribe"), .text("n?ws"), .integer(2)]))
            let speaker = try RedisSocket(port: first.resp)
            // Until the nodes are connected nobody is counted, and then a later subscription may be counted first.
            while try speaker.ask("PUBSUB", "CHANNELS") == .array([]) { try await Task.sleep(for: .milliseconds(20)) }
            while try speaker.ask("PUBSUB", "NUMPAT") != .integer(1) { try await Task.sleep(for: .milliseconds(20)) }
            #expect(try speaker.ask("PUBLISH", "news", "hello") == .integer(2))
            let messages = (try listener.receive(), try listener.receive())
            #expect(messages.0 == Self.message("message", "news", "hello"))
            #expect(messages.1 == Self.message("pmessage", "n?ws", "news", "hello"))
            try await second.stop()
        }
    }

    @Test("tell of deleted and expired keys, once, and through any node")
    func keyNotices() async throws {
        try await TestServer.withTwoNodes { first, second in
            let speaker = try RedisSocket(port: first.resp)
            let early = try RedisSocket(port: second.resp)
            _ = try early.ask("PSUBSCRIBE", "__keyevent@*")
            // Until the other node knows that somebody listens.
            let isHeard = Atomic(false)
            async let heard = Task.detached {
                defer { isHeard.store(true, ordering: .relaxed) }
                return try early.receive()
            }.value
            while !isHeard.load(ordering: .relaxed) {
                _ = try speaker.ask("SET", "gone", "v")
                #expect(try speaker.ask("DEL", "gone") == .integer(1))
                try await Task.sleep(for: .milliseconds(50))
            }
            #expect(try await heard == Self.message("pmessage", "__keyevent@*", "__keyevent@0__:del", "gone"))
            let listener = try RedisSocket(port: second.resp)
            _ = try listener.ask("PSUBSCRIBE", "__keyevent@0__:exp*")
            // Longer than the disks take: an owner does not tell of a key that has expired before it arrives.
            for number in 0..<20 { _ = try speaker.ask("SET", "k\(number)", "v", "PX", "3000") }
            _ = try speaker.ask("SET", "last", "v", "PX", "5200")
            var ended: [String] = []
            while ended.last != "last" {
                guard case .array(let parts) = try listener.receive(), case .bulk(let key) = parts[3] else { continue }
                ended.append(String(buffer: key))
            }
            #expect(ended.sorted() == ((0..<20).map { "k\($0)" } + ["last"]).sorted())
        }
    }

    @Test("end the connection of one who listens and does not read, and of nobody else")
    func slowListeners() async throws {
        try await TestServer.withResp { test in
            let silent = try RedisSocket(port: test.resp, receiveBytes: 64 << 10)
            _ = try silent.ask("SUBSCRIBE", "news")
            let speaker = try RedisSocket(port: test.resp)
            let text = String(repeating: "x", count: 1 << 20)
            var count = 0
            while try speaker.ask("PUBLISH", "news", text) == .integer(1), count < 200 { count += 1 }
            #expect((32..<100).contains(count))
            #expect(try speaker.ask("PUBSUB", "CHANNELS") == .array([]))
        }
    }
}
