import Foundation
import GyreBase
import GyreHTTP
import GyreMembership
import GyreServer
import Logging
import ServiceLifecycle
import TestServer
import Testing

@Suite("A process that is asked to stop", .timeLimit(.minutes(1)))
struct ServiceStopTests {
    /// Puts one value after another until nobody answers, and returns every status there was.
    private static func putUntilTheEnd(_ port: UInt16) async throws -> Set<Int> {
        try await blocking {
            var statuses: Set<Int> = []
            var count = 0
            while let socket = try? RawHTTP(port: port) {
                count += 1
                try socket.send(ListenerFixture.bytes("PUT", "/buckets/b/keys/\(port)-\(count)", [], "v".utf8))
                let answer = try socket.readAll()
                if !answer.isEmpty { statuses.insert(RawAnswer(answer).status) }
            }
            return statuses
        }
    }

    @Test("answers HTTP requests by its node until no more are taken")
    func listenersCloseFirst() async throws {
        let node = try await TestServer.start()
        defer { try? FileManager.default.removeItem(atPath: node.directory) }
        let server = node.server
        let log = TestServer.silentLog
        var limits = HTTPLimits()
        // A put that a busy disk makes late would be refused for another reason than the stop.
        limits.requestTimeout = .seconds(30)
        let listener = try await HTTPListener.start(
            server, on: PeerAddress(host: "127.0.0.1", port: 0), limits: limits, hosts: HostNames(allowed: ["test"]),
            exporter: nil, log: log)
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(services: server.services(listeners: [listener]), logger: log))
        async let running: Void = group.run()
        let port = listener.address.port
        async let first = Self.putUntilTheEnd(port)
        async let second = Self.putUntilTheEnd(port)
        let local = try await server.statsSnapshot()
        while local.samples.last?.operations.first?.count ?? 0 == 0 { try await Task.sleep(for: .milliseconds(10)) }
        await group.triggerGracefulShutdown()
        try await running
        #expect(try await [first, second] == [[204], [204]])
    }
}
