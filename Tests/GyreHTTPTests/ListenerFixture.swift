import Foundation
import GyreBase
import GyreHTTP
import GyreMembership
import GyreMetrics
import GyreServer
import Logging
import TestServer
import Testing

/// A node in this process with an HTTP listener, both on free ports; N = R = W = 1 unless told.
struct ListenerFixture {
    private let node: TestServer
    let listener: HTTPListener

    var server: GyreServer { self.node.server }
    var directory: String { self.node.directory }
    var port: UInt16 { self.listener.address.port }

    /// Runs `body` against a fresh node, then stops it and removes its data, whatever happened.
    static func with(
        limits: HTTPLimits = HTTPLimits(), hosts: HostNames = HostNames(allowed: ["t", "test"]),
        log: Logger = TestServer.silentLog,
        _ change: (inout ServerOptions) -> Void = { _ in }, _ body: (ListenerFixture) async throws -> Void
    ) async throws {
        var limits = limits
        // A busy disk takes more than the usual second for a large value, or for many writes of one key.
        limits.requestTimeout = .seconds(30)
        let node = try await TestServer.start(log: log, change)
        let listener = try await HTTPListener.start(
            node.server, on: PeerAddress(host: "127.0.0.1", port: 0), limits: limits,
            hosts: hosts, exporter: SharedExporter.exporter, log: log)
        let fixture = ListenerFixture(node: node, listener: listener)
        do { try await body(fixture) } catch {
            try await fixture.stop()
            throw error
        }
        try await fixture.stop()
    }

    private func stop() async throws {
        try await self.node.stop()
        await self.listener.stop()
    }

    /// Gives the cluster a member that owns nothing and is away: no tombstone is collected without it.
    func keepTombstones() async throws {
        let absent = try await TestServer.start { options in
            options.name = "absent"
            options.seeds = [self.server.listen]
            options.isHeld = true
        }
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
