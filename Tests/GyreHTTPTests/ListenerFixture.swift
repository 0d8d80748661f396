import Foundation
import GyreBase
import GyreHTTP
import GyreMembership
import GyreMetrics
import GyreServer
import Logging
import Testing

/// A node in this process with an HTTP listener, both on free ports; N = R = W = 1 unless told.
struct ListenerFixture {
    let server: GyreServer
    let listener: HTTPListener
    let directory: String

    var port: UInt16 { self.listener.address.port }

    /// Runs `body` against a fresh node, then stops it and removes its data, whatever happened.
    static func with(
        limits: HTTPLimits = HTTPLimits(), hosts: HostNames = HostNames(allowed: ["t", "test"]),
        log: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        _ change: (inout ServerOptions) -> Void = { _ in }, _ body: (ListenerFixture) async throws -> Void
    ) async throws {
        let directory = NSTemporaryDirectory() + "gyre-http-test-\(UInt64.random(in: 0 ... .max))"
        var options = ServerOptions(name: "test", dataDirectory: directory)
        options.listen = PeerAddress(host: "127.0.0.1", port: 0)
        options.partitionCount = 8
        (options.replicas, options.reads, options.writes) = (1, 1, 1)
        change(&options)
        var limits = limits
        // A busy disk takes more than the usual second for a large value, or for many writes of one key.
        limits.requestTimeout = .seconds(30)
        let server = try await GyreServer.start(options, log: log)
        let listener = try await HTTPListener.start(
            server, on: PeerAddress(host: "127.0.0.1", port: 0), limits: limits,
            hosts: hosts, exporter: SharedExporter.exporter, log: log)
        let fixture = ListenerFixture(server: server, listener: listener, directory: directory)
        do { try await body(fixture) } catch {
            try await fixture.stop()
            throw error
        }
        try await fixture.stop()
    }

    private func stop() async throws {
        try await self.server.stop()
        await self.listener.stop()
        try? FileManager.default.removeItem(atPath: self.directory)
    }

    /// Gives the cluster a member that owns nothing and is away: no tombstone is collected without it.
    func keepTombstones() async throws {
        let directory = self.directory + "-absent"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var options = ServerOptions(name: "absent", dataDirectory: directory)
        options.listen = PeerAddress(host: "127.0.0.1", port: 0)
        options.partitionCount = 8
        (options.replicas, options.reads, options.writes) = (1, 1, 1)
        options.seeds = [self.server.listen]
        options.isHeld = true
        let log = Logger(label: "absent") { _ in SwiftLogNoOpLogHandler() }
        let absent = try await GyreServer.start(options, log: log)
        let deadline = ContinuousClock.now + .seconds(60)
        var isKnown = false
        while !isKnown, ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(50))
            isKnown = try await self.ask("GET", "/v1/status").text.contains(#""name":"absent""#)
        }
        try await absent.stop()
        try #require(isKnown)
    }

    /// One request on a connection of its own.
    func ask(
        _ method: String, _ path: String, _ headers: [String] = [], body: some Sequence<UInt8> = []
    ) async throws -> RawAnswer {
        try await self.ask(bytes: Self.bytes(method, path, headers, body))
    }

    /// Says these bytes and nothing else.
    func ask(bytes: [UInt8]) async throws -> RawAnswer {
        let port = self.port
        return try await blocking {
            let socket = try RawHTTP(port: port)
            try socket.send(bytes)
            return try socket.answer()
        }
    }

    /// The bytes of a request after which the server closes.
    static func bytes(
        _ method: String, _ path: String, _ headers: [String] = [], _ body: some Sequence<UInt8> = []
    ) -> [UInt8] {
        let content = Array(body)
        var lines = ["\(method) \(path) HTTP/1.1", "Host: test", "Connection: close"] + headers
        if !content.isEmpty { lines.append("Content-Length: \(content.count)") }
        return Array((lines.joined(separator: "\r\n") + "\r\n\r\n").utf8) + content
    }
}
