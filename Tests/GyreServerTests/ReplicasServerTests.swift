import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreServer
import GyreWire
import TestServer
import Testing

@Suite("A node whose N was changed")
struct ReplicasServerTests {
    private func isWelcome(replicas: UInt8, at port: UInt16) throws -> Bool {
        let socket = try RawSocket(port: port)
        let role = Hello.Role.peer(
            node: NodeID(rawValue: 77), address: PeerAddress(host: "127.0.0.1", port: 9), partitionCount: 8,
            replicas: replicas)
        try socket.send(.hello(Hello(protocolVersion: WireLimits.protocolVersion, cluster: "gyre", role: role)))
        return if case .helloReply(.welcomeWithID) = try socket.receive() { true } else { false }
    }

    private func ring(_ request: RingRequest, at port: UInt16) throws -> RingState? {
        let socket = try RawSocket(port: port)
        _ = try socket.introduce()
        try socket.send(.request(tag: 1, timeoutMilliseconds: 30_000, .admin(.ring(request))))
        return if case .response(_, .ring(let report)) = try socket.receive() { report.state } else { nil }
    }

    @Test("welcomes peers with any N")
    func welcomesAll() async throws {
        let node = try await TestServer.start { $0.replicas = 3 }
        #expect(try !self.isWelcome(replicas: 5, at: node.port))
        #expect(try self.ring(.replicas(1), at: node.port)?.replicas != nil)
        #expect(try self.isWelcome(replicas: 5, at: node.port))
        try await node.stop()
    }
}
