import GyreRedis
import GyreWire
import TestRedis
import TestServer
import Testing

@testable import GyreServer

@Suite("A link to a peer that long values have filled", .timeLimit(.minutes(2)))
struct FullLinkTests {
    /// What is dropped is sent again after five seconds.
    @Test func timedStillTakesShortMessages() async throws {
        var limits = ShellLimits()
        limits.peerOutputBytesMax = 1 << 20
        try await TestServer.withSilentReplica(limits: limits) { first, silence in
            let (long, short) = (try RedisSocket(port: first.resp), try RedisSocket(port: first.resp))
            let value = [UInt8](repeating: 1, count: 1 << 20)
            let commands = (0..<16).flatMap { RedisSocket.command([Array("SET".utf8), Array("k\($0)".utf8), value]) }
            silence(1.2)
            try long.send(commands)
            try await Task.sleep(for: .milliseconds(700))
            let took = try ContinuousClock().measure { () throws in
                #expect(try short.ask("SET", "short", "v") == .simple("OK"))
            }
            // The bound is the promise: the message was not dropped, which would delay it by five seconds.
            #expect(took < .seconds(4))
        }
    }
}
