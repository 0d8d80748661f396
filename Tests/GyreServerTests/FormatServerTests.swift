import Foundation
import GyreBase
import GyreMembership
import GyreMessages
import GyreRedis
import GyreServer
import GyreWire
import TestServer
import Testing

/// Nodes of a program that does not exist yet, whose records older programs cannot read.
@Suite("A cluster with records of a newer form", .serialized)
struct FormatServerTests {
    private static let future = FormatVersion(rawValue: 900)

    /// A data directory in which such records may be.
    private func makeDirectory() async throws -> String {
        let directory = TestServer.makeDirectory()
        try await TestServer.start(directory: directory).stop(keepingData: true)
        let json = try self.identity(in: directory).replacing(
            "\"format_version\":\(FormatVersion.ringCancellation),", with: "\"format_version\":900,")
        try json.write(toFile: directory + "/identity.json", atomically: true, encoding: .utf8)
        return directory
    }

    private func identity(in directory: String) throws -> String {
        try String(contentsOfFile: directory + "/identity.json", encoding: .utf8)
    }

    @Test("takes in only nodes that read them, and no disk goes back")
    func noWayBack() async throws {
        let first = try await TestServer.restart(directory: try await self.makeDirectory()) { $0.format = Self.future }
        for (version, isWelcome) in [(FormatVersion.newest, false), (Self.future, true)] {
            let socket = try RawSocket(port: first.port)
            let role = Hello.Role.peer(
                node: NodeID(rawValue: 77), address: PeerAddress(host: "127.0.0.1", port: 9), partitionCount: 8,
                replicas: 1)
            try socket.send(.hello(Hello(protocolVersion: version.rawValue, cluster: "gyre", role: role)))
            switch try socket.receive() {
            case .helloReply(.refused(let reason)):
                #expect(!isWelcome && SettingsRefusal.isOne(reason) && reason.contains("format 900"), "\(reason)")
            case .helloReply(.welcomeWithID): #expect(isWelcome)
            default: Issue.record("no answer to a hello")
            }
        }
        // Clients of any version are served.
        #expect(try first.counter("handshakes_refused") == 1)

        // A node that joins may be given such records, so its disk says so as well.
        let directory = TestServer.makeDirectory()
        let second = try await TestServer.start(directory: directory) {
            $0.name = "second"
            $0.seeds = [first.server.listen]
            $0.format = Self.future
        }
        for _ in 0..<1_500 {
            if try self.identity(in: directory).contains("\"format_version\":900,") { break }
            try await Task.sleep(for: .milliseconds(20))
        }
        try await second.stop(keepingData: true)
        do {
            _ = try await TestServer.restart(directory: directory) { $0.name = "second" }
            Issue.record("a program opened what it cannot read")
        } catch ServerError.storage(let text) {
            #expect(text.contains("the data directory uses format 900"), "\(text)")
        }
        try await first.stop()
        try FileManager.default.removeItem(atPath: directory)
    }
}
