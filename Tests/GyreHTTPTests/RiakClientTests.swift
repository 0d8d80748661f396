import Foundation
import GyreBase
import GyreCausality
import GyreMessages
import GyreServer
import NIOCore
import Testing

@Suite("The HTTP listener and clients of Riak", .serialized)
struct RiakClientTests {
    @Test("says where things are and what it can do")
    func resources() async throws {
        try await ListenerFixture.with { listener in
            let root = try await listener.ask("GET", "/", ["Accept: application/json, */*;q=0.5"])
            let paths = try #require(try JSONSerialization.jsonObject(with: Data(root.body)) as? [String: String])
            #expect(paths["riak_kv_wm_object"] == "/buckets" && paths["riak_kv_wm_stats"] == "/stats")
            #expect(root["link"]?.contains("</ping>; rel=\"riak_kv_wm_ping\"") == true && root["vary"] == "Accept")
            for accept in ["*/*", "text/html,application/xhtml+xml,*/*;q=0.8", "text/html, application/json;q=0.9"] {
                #expect(
                    try await listener.ask("GET", "/", ["Accept: \(accept)"]).text.hasPrefix("<!doctype"), "\(accept)")
            }
            let stats = try JSONSerialization.jsonObject(with: Data(try await listener.ask("GET", "/stats").body))
            #expect((stats as? [String: Any])?["riak_kv_version"] as? String == "2.0.0")
        }
    }

    @Test("gives a context as base64, and takes every form that it ever gave out")
    func contexts() throws {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        var alphabet: Set<Character> = []
        for counter in 1...200 as ClosedRange<UInt64> {
            let vector = VersionVector([Dot(node: NodeID(rawValue: .max / counter), counter: counter &* 1_234_567)])
            let token = ContextToken(vector, of: name)
            let bytes = try #require(Data(base64Encoded: token.base64))
            alphabet.formUnion(token.base64)
            let bare = bytes.base64EncodedString().filter { $0 != "=" }
            let padding = String(token.base64.drop { $0 != "=" })
            let older = bare.replacing("+", with: "-").replacing("/", with: "_")
            #expect(token.text == older)
            for text in [token.base64, bare, older, older + padding] {
                #expect(ContextToken(text: text)?.vector(for: name) == vector, "\(text)")
            }
            #expect(ContextToken(text: older + "=====") == nil)
        }
        #expect(alphabet.isSuperset(of: "+/="))
    }

    @Test("resolves siblings by a context in each of these forms")
    func contextHeader() async throws {
        try await ListenerFixture.with { listener in
            let path = "/buckets/b/keys/k"
            for value in ["a", "b"] { _ = try await listener.ask("PUT", path, body: value.utf8) }
            let context = try #require(try await listener.ask("GET", path)["x-riak-vclock"])
            #expect(Data(base64Encoded: context) != nil)
            let older = context.replacing("+", with: "-").replacing("/", with: "_").filter { $0 != "=" }
            #expect(try await listener.ask("PUT", path, ["X-Riak-Vclock: \(older)"], body: "both".utf8).status == 204)
            #expect(try await listener.ask("GET", path).text == "both")
        }
    }

    @Test("takes a plus in a path for a space, and zero for no durable writes besides W")
    func spellings() async throws {
        try await ListenerFixture.with { (listener) async throws in
            #expect(try await listener.ask("PUT", "/buckets/my+b/keys/a+b%2B?dw=0", body: "v".utf8).status == 204)
            #expect(try await listener.ask("GET", "/buckets/my%20b/keys/a%20b%2b").text == "v")
            #expect(
                try await listener.ask("GET", "/buckets/my%20b/keys?keys=true").unchunked == "{\"keys\":[\"a b+\"]}\n")
            #expect(try await listener.ask("PUT", "/buckets/b/keys/k?w=0", body: "v".utf8).status == 400)
        }
    }

    @Test("has the older paths below /riak")
    func olderPaths() async throws {
        try await ListenerFixture.with { listener in
            #expect(try await listener.ask("PUT", "/riak/b/k%2F1", body: "v".utf8).status == 204)
            #expect(try await listener.ask("GET", "/buckets/b/keys/k%2F1").text == "v")
            let made = try await listener.ask("POST", "/riak/b", body: "w".utf8)
            let place = try #require(made["location"])
            #expect(made.status == 201 && place.hasPrefix("/riak/b/"))
            #expect(try await listener.ask("GET", place).text == "w")
            #expect(try await listener.ask("DELETE", place).status == 204)
            #expect(try await listener.ask("PUT", "/riak/b", body: #"{"props":{"r":"one"}}"#.utf8).status == 204)
            let properties = try await listener.ask("GET", "/riak/b").text
            #expect(properties == (try await listener.ask("GET", "/buckets/b/props").text))
            let keys = "{\"keys\":[\"k/1\"]}\n"
            #expect(try await listener.ask("GET", "/riak/b?keys=true&props=false").unchunked == keys)
            #expect(try await listener.ask("GET", "/riak/b?keys=stream").unchunked == properties + keys)
            let both = try await listener.ask("GET", "/riak/b?keys=true").unchunked
            #expect(both == properties.dropLast(2) + ",\"keys\":[\"k/1\"]}\n")
            #expect(try await listener.ask("GET", "/riak?buckets=true").unchunked == "{\"buckets\":[\"b\"]}\n")
        }
    }

    @Test("keeps the encoding of a value, for itself and as a part, and lets no page in it act for its reader")
    func encoding() async throws {
        try await ListenerFixture.with { listener in
            let path = "/buckets/b/keys/k"
            let headers = ["Content-Type: text/html", "Content-Encoding: gzip", "X-Riak-Meta-Content-Encoding: none"]
            _ = try await listener.ask("PUT", path, headers, body: "x".utf8)
            let got = try await listener.ask("GET", path)
            #expect(got["content-encoding"] == "gzip" && got["x-riak-meta-content-encoding"] == "none")
            #expect(
                got["content-security-policy"] == "sandbox allow-scripts" && got["x-content-type-options"] == "nosniff")
            #expect(got["vary"] == "Accept" && got.fields.count { $0.name == "date" } == 1)
            _ = try await listener.ask("PUT", path, body: "plain".utf8)
            let parts = try await listener.ask("GET", path, ["Accept: multipart/mixed"]).text
            #expect(parts.ranges(of: "\r\nContent-Encoding: gzip\r\n").count == 1)
        }
    }

    @Test("says that there is nothing though notfound_ok is false and some replicas are down, as Riak does")
    func absence() async throws {
        try await ListenerFixture.with { options in
            (options.replicas, options.reads, options.writes) = (3, 1, 1)
        } _: { (listener) async throws in
            for (query, status) in [
                ("", 404), ("?notfound_ok=true", 404), ("?notfound_ok=false", 404), ("?basic_quorum=x", 400),
            ] {
                #expect(try await listener.ask("GET", "/buckets/b/keys/none\(query)").status == status, "\(query)")
            }
            #expect(
                try await listener.ask("GET", "/buckets/b/keys/none?notfound_ok=false&basic_quorum=true").status == 404)
            #expect(try await listener.ask("PUT", "/buckets/b/keys/k", body: "v".utf8).status == 204)
            #expect(try await listener.ask("GET", "/buckets/b/keys/k?notfound_ok=false").text == "v")
        }
    }
}
