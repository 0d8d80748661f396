import GyreBase
import GyreHTTP
import Testing

@Suite("A stop of the HTTP listener", .serialized)
struct ListenerStopTests {
    /// How long it took a listener to stop that gives requests `drainTimeout` and has one client like this.
    private func stop(
        drainTimeout: TimeSpan = .milliseconds(500), _ client: @escaping @Sendable (RawHTTP) throws -> Void
    ) async throws -> Duration {
        var limits = HTTPLimits()
        limits.drainTimeout = drainTimeout
        var took = Duration.zero
        try await ListenerFixture.with(limits: limits) { listener in
            let value = [UInt8](repeating: 7, count: 8 << 20)
            #expect(try await listener.ask("PUT", "/buckets/b/keys/big", body: value).status == 204)
            let port = listener.port
            let socket = try await blocking {
                let socket = try RawHTTP(port: port)
                try client(socket)
                return socket
            }
            try await Task.sleep(for: .milliseconds(300))
            let began = ContinuousClock.now
            await listener.listener.stop()
            took = ContinuousClock.now - began
            withExtendedLifetime(socket) {}
        }
        return took
    }

    @Test("waits no longer than its limit for a request that does not arrive")
    func timedHalfRequest() async throws {
        let took = try await self.stop { socket in
            try socket.send("PUT /buckets/b/keys/k HTTP/1.1\r\nHost: t\r\nContent-Length: 100\r\n\r\nabc".utf8)
        }
        // The bounds are the promise: the stop waits for drainTimeout, and not for the connection's own timeouts.
        #expect(took > .milliseconds(400) && took < .seconds(25), "\(took)")
    }

    @Test("waits no longer than its limit for answers that nobody takes")
    func timedUnreadAnswers() async throws {
        let took = try await self.stop { socket in
            for _ in 0..<10 { try socket.send("GET /buckets/b/keys/big HTTP/1.1\r\nHost: t\r\n\r\n".utf8) }
        }
        // The bounds are the promise: the stop waits for drainTimeout, and not for the connection's own timeouts.
        #expect(took > .milliseconds(400) && took < .seconds(25), "\(took)")
    }

    @Test("waits for nobody who only keeps a connection")
    func timedIdle() async throws {
        let took = try await self.stop(drainTimeout: .seconds(60)) { socket in
            try socket.send("GET /ping HTTP/1.1\r\nHost: t\r\n\r\n".utf8)
        }
        // The bound is the promise: the stop waits for neither drainTimeout nor idleTimeout.
        #expect(took < .seconds(25), "\(took)")
    }
}
