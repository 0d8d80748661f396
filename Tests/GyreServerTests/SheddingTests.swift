import GyreBase
import GyreRedis
import GyreWire
import TestRedis
import TestServer
import Testing

@testable import GyreServer

struct SheddingTests {
    @Test func aNodeThatWasFullKeepsItsQueueShortForASpell() {
        var shedding = Shedding()
        func refuses(_ inFlight: Int, behind waiting: Int = 100, at milliseconds: Int64) -> Bool {
            shedding.refuses(
                inFlight: inFlight, of: 800, waiting: waiting, at: Instant(nanoseconds: milliseconds * 1_000_000))
        }
        #expect(!refuses(799, at: 0))
        #expect(refuses(800, behind: 0, at: 0))
        #expect(!refuses(99, at: 1))
        #expect(!refuses(799, behind: 15, at: 1))
        #expect(refuses(100, at: 999))
        // One burst costs a second, whatever was refused in it.
        #expect(!refuses(799, at: 1_000))
        #expect(refuses(800, at: 1_100))
        for time in stride(from: Int64(1_500), through: 5_000, by: 500) { #expect(refuses(100, at: time)) }
        #expect(!refuses(799, at: 6_000))
    }

    @Test func aTransactionOfWhichACommandWasRefusedIsNotDone() async throws {
        try await TestServer.withSilentReplica(inFlightMax: 100, isRedisStrict: false) { first, silence in
            let socket = try RedisSocket(port: first.resp)
            silence(2)
            for index in 0..<110 { try socket.send("SET", "k\(index)", "v") }
            try socket.send("MULTI")
            try socket.send("SET", "debit", "1")
            for _ in 0..<111 { _ = try socket.receive() }
            #expect(try socket.receive() == .error("OVERLOADED the node has reached a resource limit; try again later"))
            #expect(try socket.ask("SET", "credit", "1") == .simple("QUEUED"))
            #expect(try socket.ask("EXEC") == .error("EXECABORT Transaction discarded because of previous errors."))
        }
    }
}
