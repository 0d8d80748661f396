import GyreMembership
import GyreRedis
import GyreServer
import GyreWire
import NIOCore
import TestRedis
import TestServer
import Testing

@Suite("Threads for sockets", .serialized, .timeLimit(.minutes(2)))
struct SocketThreadTests {
    /// What arrives together shares a buffer, while each connection keeps the beginning of its command.
    @Test("keep the pieces of many clients apart", arguments: [7, 300, 3_000])
    func pieces(bytes: Int) async throws {
        try await TestServer.withResp(socketThreads: 1) { test in
            let crowd = try (0..<40).map { _ in try RedisSocket(port: test.resp) }
            let values = crowd.indices.map { String(repeating: "\($0),", count: bytes) }
            var rests = crowd.indices.map {
                RedisSocket.command(["SET", "k\($0)", values[$0]].map { Array($0.utf8) })[...]
            }
            while rests.contains(where: { !$0.isEmpty }) {
                for (index, socket) in crowd.enumerated() where !rests[index].isEmpty {
                    try socket.send(rests[index].prefix(bytes + index))
                    rests[index] = rests[index].dropFirst(bytes + index)
                }
            }
            for (index, socket) in crowd.enumerated() {
                #expect(try socket.receive() == .simple("OK"))
                #expect(try socket.ask("GET", "k\(index)") == .bulk(ByteBuffer(string: values[index])))
            }
        }
    }

    /// Encryption leaves connections above the first 128 to a thread of their own, unless the machine has many processors.
    @Test("serve a crowd, and leave room for others when it has gone")
    func crowds() async throws {
        let certificates = try TestCertificates(nodes: ["test"])
        func servesRedis(_ options: inout ServerOptions) {
            options.resp = PeerAddress(host: "127.0.0.1", port: 0)
            options.tls = certificates.settings("test", "prefer")
        }
        try await TestServer.with(servesRedis) { test in
            for _ in 0..<3 {
                let crowd = try (0..<300).map { _ in try RedisSocket(port: test.resp) }
                for (index, socket) in crowd.enumerated() { try socket.send("SET", "k\(index)", "v") }
                for socket in crowd { #expect(try socket.receive() == .simple("OK")) }
                for (index, socket) in crowd.enumerated() {
                    #expect(try socket.ask("GET", "k\(index)") == .bulk(ByteBuffer(string: "v")))
                }
            }
        }
    }
}
