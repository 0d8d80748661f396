import GyreBase
import GyreCausality
import NIOCore
import Testing

@testable import GyreHTTP

@Suite("Conditions over HTTP", .serialized)
struct ConditionTests {
    private static let path = "/buckets/b/keys/k"
    private static let parts = "Accept: multipart/mixed"

    /// Two siblings, and the tag of each.
    private static func makeSiblings(_ listener: ListenerFixture) async throws -> [String] {
        for value in ["apples", "pears"] { _ = try await listener.ask("PUT", self.path, body: value.utf8) }
        return try await listener.ask("GET", self.path).text.split(separator: "\n").dropFirst().map { "\"\($0)\"" }
    }

    @Test("a tag of one sibling changes nothing and does not stand for all", arguments: ["PUT", "DELETE"])
    func oneForAll(_ method: String) async throws {
        try await ListenerFixture.with { listener in
            let tags = try await Self.makeSiblings(listener)
            #expect(tags.count == 2)
            let body = (method == "PUT" ? "x" : "").utf8
            for condition in ["If-Match: \(tags[0])", "If-Match: \(tags[0]), \(tags[1])", "If-None-Match: *"] {
                #expect(
                    try await listener.ask(method, Self.path, [condition], body: body).status == 412, "\(condition)"
                )
            }
            let shown = try await listener.ask("GET", Self.path, [Self.parts])
            #expect(shown.text.contains("apples") && shown.text.contains("pears"))
            let all = try #require(shown["etag"])
            #expect(try await listener.ask(method, Self.path, ["If-None-Match: \(all)"], body: body).status == 412)
            #expect(try await listener.ask(method, Self.path, ["If-Match: \(all)"], body: body).status == 204)
            #expect(try await listener.ask("GET", Self.path).status == (method == "PUT" ? 200 : 404))
        }
    }

    @Test("a cache that revalidates what it has hears of a sibling that it has not")
    func revalidation() async throws {
        try await ListenerFixture.with { listener in
            _ = try await listener.ask("PUT", Self.path, body: "apples".utf8)
            let first = try await listener.ask("GET", Self.path)
            let tag = try #require(first["etag"])
            let date = try #require(first["last-modified"])
            let same = try await listener.ask("GET", Self.path, ["If-None-Match: \(tag)"])
            #expect(same.status == 304 && same["x-riak-vclock"] == first["x-riak-vclock"] && same["etag"] == tag)
            #expect(same["vary"] == "Accept" && same["cache-control"] == "no-cache" && same["date"] != nil)

            _ = try await listener.ask("PUT", Self.path, body: "pears".utf8)
            #expect(try await listener.ask("GET", Self.path, ["If-None-Match: \(tag)"]).status == 300)
            // What does not name all siblings gets no context that covers them.
            let vtag = "\(Self.path)?vtag=\(tag.filter { $0 != "\"" })"
            for (path, condition) in [
                (vtag, "If-None-Match: \(tag)"), (Self.path, "If-None-Match: *"),
                (Self.path, "If-Modified-Since: Fri, 31 Dec 9999 23:59:59 GMT"),
            ] {
                let unchanged = try await listener.ask("GET", path, [condition])
                #expect(unchanged.status == 304 && unchanged["x-riak-vclock"] == nil, "\(path) \(condition)")
            }
            #expect(try await listener.ask("GET", "\(Self.path)?vtag=none")["x-riak-vclock"] == nil)
            #expect(try await listener.ask("GET", vtag, ["If-Modified-Since: \(date)"]).status == 304)
        }
    }

    @Test("the list of siblings and their parts are told apart")
    func forms() async throws {
        try await ListenerFixture.with { listener in
            let tags = try await Self.makeSiblings(listener)
            let list = try #require(try await listener.ask("GET", Self.path)["etag"])
            let parts = try #require(try await listener.ask("GET", Self.path, [Self.parts])["etag"])
            #expect(Set(tags + [list, parts]).count == 4)
            #expect(try await listener.ask("GET", Self.path, ["If-None-Match: \(list)"]).status == 304)
            #expect(try await listener.ask("GET", Self.path, [Self.parts, "If-None-Match: \(list)"]).status == 300)
            #expect(try await listener.ask("GET", Self.path, [Self.parts, "If-None-Match: \(parts)"]).status == 304)
            #expect(try await listener.ask("PUT", Self.path, ["If-Match: \(list)"], body: "both".utf8).status == 204)
            #expect(try await listener.ask("GET", Self.path).text == "both")
        }
    }

    @Test("they hold in the order of RFC 9110, and only for what is there")
    func order() async throws {
        try await ListenerFixture.with { listener in
            let old = "If-Unmodified-Since: Sunday, 06-Nov-94 08:49:37 GMT"
            for method in ["GET", "HEAD", "DELETE"] {
                #expect(try await listener.ask(method, Self.path, ["If-Match: \"x\""]).status == 404, "\(method)")
            }
            #expect(try await listener.ask("PUT", Self.path, ["If-Match: *"], body: "x".utf8).status == 412)
            #expect(try await listener.ask("PUT", Self.path, [old], body: "v".utf8).status == 204)
            let tag = try #require(try await listener.ask("GET", Self.path)["etag"])
            for method in ["GET", "HEAD", "PUT", "DELETE"] {
                #expect(try await listener.ask(method, Self.path, [old]).status == 412, "\(method)")
                #expect(try await listener.ask(method, Self.path, ["If-Match: W/\(tag)"]).status == 412, "\(method)")
            }
            #expect(try await listener.ask("GET", Self.path, ["If-None-Match: W/\(tag)"]).status == 304)
            #expect(try await listener.ask("GET", Self.path, ["If-Match: \(tag)", old]).status == 200)
            #expect(
                try await listener.ask("GET", Self.path, ["If-Match: \(tag)", "If-None-Match: \(tag)"]).status == 304)
            let ahead = "If-Modified-Since: Fri, 31 Dec 9999 23:59:59 GMT"
            #expect(try await listener.ask("GET", Self.path, [ahead, "If-None-Match: \"x\""]).status == 200)
            #expect(try await listener.ask("DELETE", Self.path, ["If-Match: \(tag)", old]).status == 204)
        }
    }

    @Test("a value that a clock ahead has dated was changed no later than now")
    func clockAhead() {
        let version = Version(
            dot: Dot(node: NodeID(rawValue: 7), counter: 1),
            time: HybridTime(wall: WallTime(milliseconds: 9_000_000), logical: 0), expiry: nil, metadata: .none,
            value: ByteBuffer())
        for (now, text) in [(5_000_000, "01:23:20"), (9_999_000, "02:30:00")] as [(UInt64, String)] {
            let date = ObjectAnswer.lastModified(of: [version], at: WallTime(milliseconds: now))
            #expect(date == "Thu, 01 Jan 1970 \(text) GMT")
        }
    }
}
