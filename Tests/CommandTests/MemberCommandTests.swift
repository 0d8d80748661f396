import Foundation
import Testing

@Suite("gyre join, leave", .serialized, .showsNodeLogs)
struct MemberCommandTests {
    @Test("a node that waits is let in, says so a second time, and leaves with a good end")
    func joinAndLeave() async throws {
        let first = try await ServedNode.start()
        let second = try await ServedNode.start(["--name", "n2", "--seed", first.address, "--hold"])
        try await first.waitForLinks(among: 2)
        #expect(try await first.gyre(["put", "k", "v"]).code == 0)
        #expect(try await first.gyre(["join"]).out.contains("joining: n2"))
        #expect(try await first.gyre(["join", "n2", "--wait"]).out == "n2 has joined\n")
        #expect(try await first.gyre(["join"]).out.contains("no node is joining"))
        #expect(try await first.gyre(["status", "--check"]).out == "healthy: 2 nodes\n")
        #expect(try await first.gyre(["join", "n2"]).out == "n2 has already joined\n")
        let again = try await first.gyre(["join", "n2", "--json"]).json
        #expect(again["node"] as? String == "n2" && again["done"] as? Bool == true)

        let left = try await first.gyre(["leave", "n2", "--wait"])
        #expect(left.code == 0 && left.out == "n2 has left\n", "\(left)")
        #expect(try await second.ended() == 0)
        #expect(try await first.gyre(["get", "k"]).out == "v\n")
        let (shown, all) = (try await first.gyre(["status"]), try await first.gyre(["status", "--all"]))
        #expect(!shown.out.contains("n2") && all.out.contains("n2"), "\(shown.out)\(all.out)")
        let unknown = try await first.gyre(["leave", "n9"])
        #expect(unknown.code == 64 && unknown.error.contains("n9"), "\(unknown)")
    }

    @Test("the plan of a leave counts the handover, and --wait does not begin with its end")
    func leaveAsPlanned() async throws {
        let options = ["--partitions", "512", "--durability", "none"]
        let first = try await ServedNode.start(options)
        let second = try await ServedNode.start(options + ["--name", "n2", "--seed", first.address])
        for text in ["\nn2 ", "\nhealthy\n"] { try await first.waitForStatus(text) }
        #expect(
            try await first.gyre(["bench", "--workload", "put", "--load", "--keys", "2000", "--ops", "1"]).code == 0)
        let planned = try #require(try await first.gyre(["plan", "leave", "n2", "--json"]).json["seconds"] as? Double)
        let began = ContinuousClock.now
        let left = try await Command.run(
            ["leave", "n2", "--wait", "--timeout", "5s", "--node", second.directory + "/admin.sock"])
        // The lower bound is the promise: the plan predicts the duration. A busy machine may take any time longer.
        #expect(planned > 3 && ContinuousClock.now - began > .seconds(planned * 0.6), "\(planned)")
        #expect(left.code == 0 && !left.error.hasPrefix("leave n2: data handed over"), "\(left)")
        #expect(try await second.ended() == 0)
    }

    @Test("a dead node with the last copy of keys goes only by force, and the command says how much is lost")
    func lastCopy() async throws {
        let first = try await ServedNode.start()
        let second = try await ServedNode.start(["--name", "n2", "--seed", first.address])
        let third = try await ServedNode.start(["--name", "n3", "--seed", first.address])
        for text in ["\nn2 ", "\nn3 ", "\nhealthy\n"] { try await first.waitForStatus(text) }
        _ = try await third.stop(SIGKILL)
        let empty = try await ServedNode.start(["--name", "n3", "--seed", first.address, "--replace-after", "1ms"])
        try await first.waitForStatus("n3 is down and may have the last copy")
        // The new disk looks five times a second whether it may take the place.
        try await Task.sleep(for: .seconds(1))
        let (old, new) = (third.node, empty.node)
        for words in [["remove", old], ["plan", "remove", old], ["replace", old, "--with", new]] {
            let refused = try await first.gyre(words)
            #expect(refused.code == 64 && refused.error.contains("n3 has the last copy of "), "\(words): \(refused)")
            #expect(refused.error.contains(" of 8 partitions") && refused.error.contains("--force"), "\(refused)")
        }
        let replaced = try await first.gyre(["replace", old, "--with", new, "--force", "--wait", "--json"]).json
        #expect((replaced["partitions_lost"] as? Int ?? 0) > 0, "\(replaced)")
        _ = try await second.stop(SIGKILL)
        let removed = try await first.gyre(["remove", "n2", "--force", "--wait"])
        #expect(
            removed.out.contains(/of all keys\) (is|are) lost\n$/) && !removed.out.contains("rebuilt"), "\(removed)")
        #expect(try await empty.stop() == 0)
    }
}
