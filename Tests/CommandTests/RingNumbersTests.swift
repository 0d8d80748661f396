import Foundation
import Testing

@Suite("N and Q of a data directory", .serialized, .showsNodeLogs)
struct RingNumbersTests {
    /// Why a start on the directory of `node` is refused. One that is not is ended after a while.
    private func refusal(_ node: ServedNode, _ flags: String) async throws -> String {
        let outcome = try await Command.script(
            "timeout 10 $GYRE serve --name n1 --data \(node.directory) --listen 127.0.0.1:0 \(flags)")
        #expect(outcome.code == 74 && outcome.out.isEmpty, "\(flags): \(outcome)")
        return outcome.error
    }

    /// Leaves the directory as a program does that notes no numbers.
    private func makeOlder(_ node: ServedNode) throws {
        let file = node.directory + "/identity.json"
        let text = try String(contentsOfFile: file, encoding: .utf8)
        let older = text.replacing(#/,"(replicas|partitions)":\d+/#, with: "")
        try #require(older != text)
        try older.write(toFile: file, atomically: true, encoding: .utf8)
    }

    @Test("a member starts with no others, and an older directory takes none that its cluster has not")
    func member() async throws {
        let first = try await ServedNode.start(["--replicas", "2"])
        let second = try await ServedNode.start(["--name", "n2", "--seed", first.address, "--replicas", "2"])
        try await first.waitForStatus("\nhealthy\n")
        #expect(try await first.stop() == 0)
        let others = ["--replicas 3 --partitions 8", "--replicas 1 --partitions 8", "--replicas 2 --partitions 16"]
        for flags in others {
            let text = try await self.refusal(first, flags)
            #expect(
                text.contains("holds data for --replicas 2 --partitions 8, but the node was started with \(flags)"),
                "\(text)")
        }
        try self.makeOlder(first)
        let text = try await self.refusal(first, others[0])
        #expect(
            text.contains("runs with --replicas 2 --partitions 8, but this node was started with \(others[0])"),
            "\(text)")
        #expect(try await second.stop() == 0)
        #expect(try await ServedNode.start(["--data", first.directory, "--replicas", "2"]).stop() == 0)
        #expect(try await self.refusal(first, others[0]).contains("holds data for --replicas 2 --partitions 8"))
    }

    @Test("a cluster of one node grows when it is told to, and a node that was refused may try again")
    func growing() async throws {
        let one = try await ServedNode.start()
        #expect(try await one.gyre(["put", "k", "v"]).code == 0)
        #expect(try await one.stop() == 0)
        #expect(try await self.refusal(one, "--replicas 2 --partitions 16").contains("Start it with --replicas 1"))
        let grown = try await ServedNode.start(["--data", one.directory, "--replicas", "2"])
        let wrong = try await ServedNode.start(["--name", "n2", "--seed", grown.address, "--replicas", "3"])
        #expect(try await wrong.stop() == 0)
        let second = try await ServedNode.start(
            ["--name", "n2", "--data", wrong.directory, "--seed", grown.address, "--replicas", "2"])
        try await grown.waitForStatus("\nhealthy\n")
        #expect(try await grown.stop() == 0)
        #expect(try await second.gyre(["get", "k", "--r", "1"]).out == "v\n")
        #expect(try await self.refusal(one, "--replicas 1 --partitions 8").contains("Then run 'gyre replicas 1'"))
        withExtendedLifetime(wrong) {}
    }
}
