import Glibc
import GyreServer
import Testing

@Suite("Answers that HTTP clients do not take", .timeLimit(.minutes(2)))
struct UnreadAnswerTests {
    @Test func countInTheMemoryOfTheNode() async throws {
        func little(_ options: inout ServerOptions) { options.memoryMax = 32 << 20 }
        try await ListenerFixture.with(little) { node in
            let (path, port, memory) = ("/buckets/b/keys/k", node.port, node.server.memory)
            #expect(try await node.ask("PUT", path, body: [UInt8](repeating: 1, count: 8_000_000)).status == 204)
            let statuses = try await blocking {
                let sockets = try (0..<8).map { _ in
                    let socket = try RawHTTP(port: port)
                    try socket.send(ListenerFixture.bytes("GET", path))
                    usleep(200_000)
                    return socket
                }
                return try sockets.map { try $0.answer().status }
            }
            #expect(statuses.contains(200) && statuses.contains(503), "\(statuses)")
            for _ in 0..<1_500 where memory.used != 0 { try await Task.sleep(for: .milliseconds(20)) }
            #expect(memory.used == 0)
        }
    }
}
