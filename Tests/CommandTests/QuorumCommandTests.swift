import Foundation
import Testing

/// One node of a cluster with N = 3 can reach one replica of each key, as when the two others are down.
@Suite("Writes while no quorum can be reached", .serialized, .timeLimit(.minutes(2)), .showsNodeLogs)
struct QuorumCommandTests {
    @Test("with --w 1 the read before the write falls back to one replica, and says so")
    func fallback() async throws {
        let node = try await ServedNode.start(["--replicas", "3"])
        #expect(try await node.gyre(["put", "k", "old"]).code == 2)
        for value in ["old", "new"] {
            let put = try await node.gyre(["put", "k", value, "--w", "1", "--json"])
            #expect(
                try put.json["read_below_quorum"] as? Bool == true && put.error.contains("did not reach a quorum"),
                "\(put)")
        }
        #expect(try await node.gyre(["get", "k", "--r", "1", "--raw"]).out == "new")
        #expect(try await node.gyre(["delete", "k", "--w", "one"]).code == 0)
        #expect(try await node.gyre(["get", "k", "--r", "1"]).code == 1)
        for sum in 1...2 { #expect(try await node.gyre(["incr", "n", "--w", "1"]).out == "\(sum)\n") }
        #expect(try await node.gyre(["collection", "s", "--add", "a", "--w", "1"]).out == "a\n")
        #expect(try await node.gyre(["collection", "s", "--r", "1"]).out == "a\n")
    }

    @Test("the W of the bucket counts as well")
    func bucket() async throws {
        let node = try await ServedNode.start(["--replicas", "3"])
        #expect(try await node.gyre(["bucket", "set", "default", "w=1"]).code == 0)
        #expect(try await node.gyre(["put", "k", "v"]).code == 0)
        #expect(try await node.gyre(["incr", "n"]).out == "1\n")
    }

    @Test("--r is used as it is given")
    func explicitReads() async throws {
        let node = try await ServedNode.start(["--replicas", "3"])
        #expect(try await node.gyre(["put", "k", "v", "--w", "1", "--r", "quorum"]).code == 2)
        #expect(try await node.gyre(["get", "k", "--r", "1"]).code == 1)
        let put = try await node.gyre(["put", "k", "v", "--w", "1", "--r", "1"])
        #expect(put.code == 0 && put.error.isEmpty, "\(put)")
        #expect(try await node.gyre(["put", "k", "v", "--blind", "--r", "1"]).code == 64)
    }
}
