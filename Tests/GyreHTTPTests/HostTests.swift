import Foundation
import GyreHTTP
import Testing

@Suite("Host names over HTTP", .serialized)
struct HostTests {
    private static func bytes(_ method: String, _ hosts: [String], version: String = "1.1") -> [UInt8] {
        let lines =
            ["\(method) /buckets/b/keys/k HTTP/\(version)"] + hosts.map { "Host: \($0)" } + ["Connection: close"]
        return Array(
            (lines + (method == "GET" ? ["", ""] : ["Content-Length: 1", "", "v"])).joined(separator: "\r\n").utf8)
    }

    @Test("over loopback, a page whose name was made to point here neither reads nor writes")
    func rebinding() async throws {
        try await ListenerFixture.with { listener in
            let good = [
                "127.0.0.1:7401", "127.0.0.1", "127.1", "127.9.9.9:80", "localhost", "LocalHost.:7401", "[::1]:7401",
                "0.0.0.0",
                "[::ffff:127.0.0.1]", "test:1", "",
            ]
            for host in good {
                #expect(try await listener.ask(bytes: Self.bytes("PUT", [host])).status == 204, "\(host)")
            }
            let bad = [
                "pages.example:7401", "localhost.pages.example", "127.0.0.1.pages.example", "10.0.0.1",
                "[2001:db8::1]:7401",
                "[::2]",
            ]
            for host in bad {
                for method in ["GET", "PUT", "DELETE"] {
                    let answer = try await listener.ask(bytes: Self.bytes(method, [host]))
                    #expect(answer.status == 421 && answer.text.contains("--http-allowed-host"), "\(method) \(host)")
                }
            }
        }
    }

    @Test("a request names one host, in a form that is one")
    func malformed() async throws {
        try await ListenerFixture.with { (listener) async throws in
            for hosts in [
                [], ["test", "test"], ["a b"], ["test:x"], ["http://test"], ["[::1"], ["[x]"], ["a@test"], ["test/"],
            ] {
                #expect(try await listener.ask(bytes: Self.bytes("GET", hosts)).status == 400, "\(hosts)")
            }
            #expect(try await listener.ask(bytes: Self.bytes("GET", [], version: "1.0")).status == 404)
            #expect(try await listener.ask(bytes: Self.bytes("GET", ["test", "test"], version: "1.0")).status == 400)
        }
    }

    @Test(arguments: [([], 421), (["a.example"], 421), (["Pages.Example"], 404), (["*"], 404)] as [([String], Int)])
    func otherNamesMustBeAllowed(allowed: [String], status: Int) async throws {
        try await ListenerFixture.with(hosts: HostNames(allowed: allowed)) { listener in
            let answer = try await listener.ask(bytes: Self.bytes("GET", ["pages.example"]))
            #expect(answer.status == status)
        }
    }
}
