import TestProcess
import Testing

@Suite("The launcher of nodes", .serialized, .showsNodeLogs)
struct LauncherTests {
    @Test("reports the exit code and the log of a node that does not start")
    func failedStart() async throws {
        let error = await #expect(throws: ProcessError.self) { try await ServedNode.start(["--no-such-option"]) }
        let text = try #require(error?.description)
        #expect(text.contains("ended with 64") && text.contains("--no-such-option"), "\(text)")
    }

    @Test("keeps the log of a node for a failure report after the node was released")
    func logOnFailure() async throws {
        var directory = ""
        do {
            let node = try await ServedNode.start()
            directory = node.directory
            #expect(try await node.stop() == 0)
        }
        let log = try #require(NodeLogs.ofCurrentTest.last)
        #expect(log.contains(directory + ".log\n") && log.contains("info"), "\(log)")
    }

    /// The argument parser checks the definitions only in a debug build, and CI runs the other command tests with the release build.
    @Test("the debug build accepts the definition of every command")
    func definitions() async throws {
        let help = try await Command.run(["--experimental-dump-help"]).json
        func paths(_ command: [String: Any], _ path: [String]) -> [[String]] {
            let subcommands = command["subcommands"] as? [[String: Any]] ?? []
            guard !subcommands.isEmpty else { return [path] }
            return subcommands.flatMap { paths($0, path + [$0["commandName"] as? String ?? ""]) }
        }
        let all = paths(try #require(help["command"] as? [String: Any]), [])
        #expect(all.count > 30)
        for path in all {
            let outcome = try await Command.script(
                "exec '\(GyreProgram.builtPath)' \(path.joined(separator: " ")) --help")
            #expect(outcome.code == 0, "\(path): \(outcome.error)")
        }
    }
}
