import GyreBase
import GyreHTTP
import Testing

@Suite("The HTTP listener and clients of HTTP/1.0", .serialized)
struct OldRequestTests {
    /// The listener would keep an idle connection for longer than the client waits, so `ask` only returns if the response closes it.
    private static var limits: HTTPLimits {
        var limits = HTTPLimits()
        limits.idleTimeout = .seconds(3_600)
        limits.receiveTimeout = .seconds(3_600)
        return limits
    }

    @Test("closes after its answer, whose end that is when it has no length")
    func closes() async throws {
        try await ListenerFixture.with(limits: Self.limits) { listener in
            _ = try await listener.ask("PUT", "/buckets/b/keys/k", body: "v".utf8)
            for (path, body) in [("/ping", "OK"), ("/buckets/b/keys?keys=true", "{\"keys\":[\"k\"]}\n")] {
                for header in ["", "Connection: keep-alive\r\n", "Expect: 100-continue\r\n"] {
                    let answer = try await listener.ask(bytes: Array("GET \(path) HTTP/1.0\r\n\(header)\r\n".utf8))
                    #expect(answer.status == 200 && answer.text == body && answer["transfer-encoding"] == nil)
                    #expect(answer["connection"] == "close")
                }
            }
        }
    }

    @Test("keeps the form of the answers before it on the same connection")
    func pipeline() async throws {
        try await ListenerFixture.with(limits: Self.limits) { listener in
            let new = "GET /buckets?buckets=true HTTP/1.1\r\nHost: t\r\n\r\n"
            let old = "GET /buckets?buckets=true HTTP/1.0\r\n\r\n"
            let text = try await listener.ask(bytes: Array((new + new + old + new).utf8))
            let whole = "HTTP/1.1 200" + text.text
            #expect(text["transfer-encoding"] == "chunked")
            #expect(whole.ranges(of: "HTTP/1.1 200").count == 2 && whole.ranges(of: "HTTP/1.0 200").count == 1)
            #expect(whole.hasSuffix("\r\n\r\n{\"buckets\":[]}\n"))
        }
    }

    @Test("closes for every spelling of Connection: close", arguments: ["Close", "TE, close", "CLOSE"])
    func spellings(_ value: String) async throws {
        try await ListenerFixture.with(limits: Self.limits) { listener in
            let answer = try await listener.ask(
                bytes: Array("GET /ping HTTP/1.1\r\nHost: t\r\nConnection: \(value)\r\n\r\n".utf8))
            #expect(answer.text == "OK")
        }
    }
}
