import Foundation
import GyreBase
import GyreHTTP
import GyreMembership
import GyreServer
import Logging
import ServiceLifecycle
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
        let directory = NSTemporaryDirectory() + "gyre-http-test-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var options = ServerOptions(name: "test", dataDirectory: directory)
        options.listen = PeerAddress(host: "127.0.0.1", port: 0)
        options.partitionCount = 8
        (options.replicas, options.reads, options.writes) = (1, 1, 1)
        let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let server = try await GyreServer.start(options, log: log)
        var limits = HTTPLimits()
        // A put that a busy disk makes late would be refused for another reason than the stop.
        limits.requestTimeout = .seconds(30)
        let listener = try await HTTPListener.start(
            server, on: options.listen, limits: limits, hosts: HostNames(allowed: ["test"]), exporter: nil, log: log)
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
