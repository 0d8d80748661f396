import Foundation
import GyreBase
import GyreMembership
import GyreMessages
import GyreServer
import GyreWire
import TestServer
import Testing

@Suite("The formats that a node accepts", .serialized)
struct FormatServerTests {
    private static let client = Hello.Role.client(name: "test")
    private static let peer = Hello.Role.peer(
        node: NodeID(rawValue: 77), address: PeerAddress(host: "127.0.0.1", port: 1), partitionCount: 8, replicas: 1)

    private func reply(to role: Hello.Role, version: UInt16, from test: TestServer) throws -> HelloReply? {
        let socket = try RawSocket(port: test.port)
        try socket.send(.hello(Hello(protocolVersion: version, cluster: "gyre", role: role)))
        guard case .helloReply(let reply) = try socket.receive() else { return nil }
        return reply
    }

    /// Starts a node that stays at the previous format.
    private func startHeld() async throws -> TestServer {
        try await TestServer.restart(directory: TestServer.makeDirectory(format: 29)) { $0.holdsFormat = true }
    }

    @Test(arguments: [Self.client, Self.peer, .region])
    func onlyThePreviousReleaseAndLaterOnesAreWelcome(role: Hello.Role) async throws {
        let test = try await self.startHeld()
        let reason = "Gyre 0.27.0 does not accept nodes or clients before 0.26.0; upgrade the program that connects"
        #expect(try self.reply(to: role, version: 28, from: test) == .refused(reason: reason))
        #expect(try self.reply(to: role, version: 29, from: test)?.accepted?.protocolVersion == 29)
        #expect(try test.counter("handshakes_refused") == 1)
        try await test.stop()
    }

    @Test func aNodeThatHasAdoptedTheCurrentFormatRefusesOnlyPeersOfThePrevious() async throws {
        try await TestServer.with { test in
            try #require(try TestServer.format(of: test.directory) == 30)
            guard case .refused(let reason, .settings) = try self.reply(to: Self.peer, version: 29, from: test) else {
                Issue.record("no refusal")
                return
            }
            #expect(reason.contains("uses format 30, but the connecting node supports only format 29"), "\(reason)")
            #expect(try self.reply(to: Self.peer, version: 30, from: test)?.accepted?.protocolVersion == 30)
            #expect(try self.reply(to: Self.client, version: 29, from: test)?.accepted?.protocolVersion == 29)
            #expect(try test.counter("handshakes_refused") == 1)
        }
    }

    /// A node that joins may be given data in the current format, so its disk says so as well.
    @Test func aJoiningNodeFollowsTheFormatOfItsClusterDespiteAHold() async throws {
        try await TestServer.with { first in
            let second = try await TestServer.start {
                $0.name = "second"
                $0.seeds = [first.server.listen]
                $0.holdsFormat = true
            }
            for _ in 0..<1_500 {
                if try TestServer.format(of: second.directory) == 30 { break }
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(try TestServer.format(of: second.directory) == 30)
            try await second.stop()
        }
    }

    @Test func aDirectoryOfALaterVersionIsRefused() async throws {
        let directory = try await TestServer.makeDirectory(format: 900)
        do {
            try await TestServer.restart(directory: directory).stop(keepingData: true)
            Issue.record("a program opened what it cannot read")
        } catch ServerError.storage(let text) {
            #expect(text.contains("the data directory uses format 900"), "\(text)")
        }
        try FileManager.default.removeItem(atPath: directory)
    }
}
