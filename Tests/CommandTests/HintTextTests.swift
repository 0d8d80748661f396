import Foundation
import Testing

@Suite("The advice in error messages", .timeLimit(.minutes(2)), .showsNodeLogs)
struct HintTextTests {
    @Test("only an unexplained connection failure asks whether the node is running")
    func connectionFailures() async throws {
        let closed = try await Command.run(["get", "k", "--node", "127.0.0.1:1"])
        #expect(closed.code == 69 && closed.error.contains("(try: check that the node is running"), "\(closed)")
        let node = try await ServedNode.start(["--http", "127.0.0.1:0"])
        let wrong = try await Command.run(["get", "k", "--node", "127.0.0.1:\(node.port("http"))", "--timeout", "5s"])
        #expect(
            wrong.code == 69 && wrong.error.contains("is an HTTP port") && !wrong.error.contains("try:"), "\(wrong)")
        #expect(try await node.stop() == 0)
    }

    @Test("a node that is still joining is named when the other nodes are down")
    func joiningNode() async throws {
        let node = try await ServedNode.start(["--seed", "127.0.0.1:1"])
        let put = try await node.gyre(["put", "k", "v", "--node", node.address, "--node", "127.0.0.1:1"])
        // The error of the node that was tried last is reported, and the order varies.
        let isNamed = put.error.contains("is still joining the cluster") || put.error.contains("is not a member")
        #expect(put.code == 69 && isNamed && !put.error.contains("--listen"), "\(put)")
        #expect(try await node.stop() == 0)
    }

    @Test("a setting that was given as a flag is named with its dashes")
    func flags() async throws {
        let check = ["serve", "--check", "--name", "n1", "--data", Command.makePath()]
        let memory = try await Command.run(check + ["--memory", "1"])
        #expect(memory.error.contains("--memory must be at least 32MiB, not 1 byte\n"), "\(memory)")
        let durability = try await Command.run(check + ["--durability", "foo"])
        #expect(durability.error.contains("--durability must be"), "\(durability)")
    }
}
