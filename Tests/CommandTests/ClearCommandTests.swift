import Foundation
import Testing

@Suite("Commands that delete many keys", .serialized, .timeLimit(.minutes(2)), .showsNodeLogs)
struct ClearCommandTests {
    @Test("clear a bucket or a prefix, and say how much that was")
    func clear() async throws {
        let node = try await ServedNode.start()
        for key in ["a1", "a2", "b1", "b2", "b3"] { _ = try await node.gyre(["put", key, "v", "--bucket", "carts"]) }
        _ = try await node.gyre(["put", "a1", "v"])
        let part = try await node.gyre(["delete", "--bucket", "carts", "--prefix", "a", "--json"]).json
        #expect(part["keys_deleted"] as? Int == 2 && part["prefix"] as? String == "a" && part["seconds"] is Double)
        let all = try await node.gyre(["bucket", "clear", "carts"])
        #expect(all.code == 0 && all.out.hasPrefix("deleted 3 keys in ") && all.error.isEmpty, "\(all)")
        #expect(try await node.gyre(["keys", "--bucket", "carts"]).out.isEmpty)
        #expect(try await node.gyre(["keys"]).out == "a1\n")
        #expect(try await node.gyre(["delete", "a1"]).code == 0)
    }

    @Test("refuse what could delete more than was meant")
    func refuse() async throws {
        for arguments in [
            ["delete"], ["delete", "k", "--prefix", "a"], ["delete", "--prefix", ""], ["bucket", "clear"],
        ] {
            #expect(try await Command.run(arguments).code == 64, "\(arguments)")
        }
    }

    @Test("gyre bench --clean deletes what it wrote and nothing else, also after ^C")
    func bench() async throws {
        let node = try await ServedNode.start(["--resp", "127.0.0.1:0"])
        _ = try await node.gyre(["put", "keyring", "v", "--bucket", "bench"])
        let words = ["bench", "--clean", "--keys", "500", "--clients", "8", "--workload", "a"]
        let whole = try await node.gyre(words + ["--load", "--ops", "1000"])
        #expect(whole.code == 0, "\(whole)")
        #expect(try await node.gyre(["keys", "--bucket", "bench"]).out == "keyring\n")
        // A put that is given up may be stored after the cleaning.
        let stopped = try await Command.onTerminal(
            words + ["--duration", "50s", "--timeout", "10s"], environment: ["GYRE_NODES": node.address], signal: SIGINT
        ) { $0.contains("operations/s") }
        #expect(stopped.code == 130, "\(stopped.screen)")
        #expect(try await node.gyre(["keys", "--bucket", "bench"]).out == "keyring\n")
        let port = try #require(node.readyLine.split(separator: " ").first { $0.hasPrefix("resp=") }?.dropFirst(5))
        let redis = try await node.gyre(words + ["--ops", "1000", "--resp", String(port)])
        #expect(redis.code == 0, "\(redis)")
        #expect(try await node.gyre(["keys", "--bucket", "redis"]).out.isEmpty)
    }
}
