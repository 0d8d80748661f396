import Foundation
import GyreRedis
import TestRedis
import Testing

@Suite("gyre get of a collection", .serialized, .showsNodeLogs)
struct GetCollectionTests {
    @Test(
        "prints its members into a pipe, on a terminal and in JSON, but never its encoding",
        arguments: [
            (["--put", "name=Ada", "--put", "born=1815"], "hash", "born\t1815\nname\tAda\n"),
            (["--add", "b", "--add", "a"], "set", "a\nb\n"),
            (["--score", "a=1.5", "--score", "b=2"], "zset", "a\t1.5\nb\t2\n"),
            (["--append", "b", "--append", "a"], "list", "b\na\n"),
        ])
    func members(_ changes: [String], _ type: String, _ lines: String) async throws {
        let node = try await ServedNode.start()
        #expect(try await node.gyre(["collection", "k"] + changes).code == 0)
        let piped = try await node.gyre(["get", "k"])
        #expect(piped.code == 0 && piped.out == lines, "\(piped)")
        #expect(try await Command.onTerminal(["get", "k"], environment: ["GYRE_NODES": node.address]).screen == lines)
        let json = try await node.gyre(["get", "k", "--json"]).json
        #expect(json["type"] as? String == type && (json["members"] as? [Any])?.count == 2)
        #expect((json["siblings"] as? [[String: Any]])?.first?["value_base64"] is NSNull)
        let raw = try await node.gyre(["get", "k", "--raw"])
        #expect(raw.code == 64 && raw.out.isEmpty, "\(raw)")
    }

    @Test("names it where a plain value is its sibling")
    func besideValue() async throws {
        let node = try await ServedNode.start()
        _ = try await node.gyre(["collection", "k", "--add", "m"])
        _ = try await node.gyre(["put", "k", "plain", "--blind"])
        let both = try await node.gyre(["get", "k"]).out
        #expect(both.hasPrefix("1) a collection (application/x-gyre-set)\n2) plain\ncontext "), "\(both)")
    }

    @Test("points to XRANGE for a stream", arguments: ["get", "collection"])
    func stream(_ command: String) async throws {
        let node = try await ServedNode.start(["--resp", "127.0.0.1:0"])
        #expect(try RedisSocket(port: node.port("resp")).ask("XADD", "s", "1-1", "f", "v") == .text("1-1"))
        let refused = try await node.gyre([command, "s", "--bucket", "redis"])
        #expect(refused.code == 64 && refused.out.isEmpty && refused.error.contains("XRANGE"), "\(refused)")
    }
}
