import Foundation
import Testing

@Suite("Command groups, leading options and the two spellings of R and W", .serialized, .showsNodeLogs)
struct OptionPlacementTests {
    private static let check = ["serve", "--name", "n1", "--data", "/tmp/unused", "--check"]

    private func run(_ line: String, environment: [String: String] = [:]) async throws -> Command.Outcome {
        // A command that loses its --node must fail, and must not find a node of this machine.
        let environment = environment.merging(["GYRE_NODES": "127.0.0.1:1"]) { given, _ in given }
        return try await Command.run(line.split(separator: " ").map(String.init), environment: environment)
    }

    @Test("the help lists every command in exactly one group, and completion knows them all")
    func groups() async throws {
        let help = try await self.run("--help").out.split(separator: "\n")
        #expect(help.count { $0.hasSuffix(" SUBCOMMANDS:") } >= 5 && !help.contains("SUBCOMMANDS:"))
        let listed = help.drop { !$0.hasSuffix(" SUBCOMMANDS:") }.compactMap { line in
            line.prefixMatch(of: /\s{2}([a-z][a-z-]*)\s/).map { String($0.1) }
        }
        let root = try await self.run("--experimental-dump-help").json["command"] as? [String: Any]
        let all = (root?["subcommands"] as? [[String: Any]] ?? []).compactMap { $0["commandName"] as? String }
        #expect(listed.count >= 37 && listed == all.filter { $0 != "help" })
        let script = try await self.run("--generate-completion-script bash").out
        for name in listed { #expect(script.contains("_gyre_\(name)()"), "\(name)") }
    }

    @Test("connection and output options work before the command")
    func leadingOptions() async throws {
        let node = try await ServedNode.startUnsynced()
        let there = "--node \(node.address) --timeout=5s"
        #expect(try await self.run("\(there) put k v").out.hasPrefix("ok "))
        #expect(try await self.run("\(there) get k").out == "v\n")
        #expect(try await self.run("--json \(there) get k").json["key"] as? String == "k")
        #expect(try await self.run("--node 127.0.0.1:1 ls \(there)").out == "k\n")
        #expect(try await self.run("\(there) --timeout x get k").code == 64)
        for line in ["\(there) bucket list", "bucket \(there) ls", "--timeout 5s bucket \(there) list"] {
            #expect(try await self.run(line).out.hasPrefix("BUCKET"), "\(line)")
        }
        for line in ["\(there) settings", "settings \(there) slow", "settings \(there) set slow=1s"] {
            #expect(try await self.run(line).out.hasPrefix("SETTING"), "\(line)")
        }
        // After --, the name of a connection option is a value.
        for value in ["-h", "--json", "--node"] {
            #expect(try await self.run("\(there) put -- k \(value)").out.hasPrefix("ok "))
            #expect(try await self.run("\(there) get k --raw").out == value)
        }
    }

    @Test(
        "they do not get in the way of help",
        arguments: ["--help", "help get", "get -h", "bucket -h", "serve --help", "settings -h", "--version", "version"])
    func help(_ line: String) async throws {
        let outcome = try await self.run("--node 127.0.0.1:1 \(line)")
        #expect(outcome.code == 0 && !outcome.out.isEmpty && outcome.error.isEmpty, "\(outcome)")
    }

    @Test(
        "mistakes before the command are explained",
        arguments: [
            ("--node", "Missing value for '--node"), ("--node --timeout 1s get k", "Missing value for '--node"),
            ("--node 127.0.0.1:1", "no subcommand was given"), ("--node 127.0.0.1:1 bucket", "no subcommand was given"),
            ("--nod 127.0.0.1:1 get k", "'--nod' is not a connection or output option"),
            ("--node 127.0.0.1:1 gte k", "did you mean 'gyre get'?"),
            ("--node 127.0.0.1:1 --bucket b delete k", "cannot come before the subcommand"),
            ("--node 127.0.0.1:1 serve --check", "Unknown option '--"),
            ("--node 127.0.0.1:1 delete -the --bucket b", "nothing was done"),
            ("put k v --write 1", "Did you mean '--writes'?"),
        ])
    func mistakes(_ line: String, _ message: String) async throws {
        let outcome = try await self.run(line)
        #expect(outcome.code == 64 && outcome.out.isEmpty && outcome.error.contains(message), "\(outcome)")
        let document = try await self.run("--json \(line)")
        #expect(try document.code == 64 && document.json["error"] as? String == "badRequest", "\(document)")
    }

    @Test("a command that does not connect rejects a connection option, and keeps its own options of the same name")
    func commandsWithoutConnection() async throws {
        let rejected = try await Command.run(["--user", "ada"] + Self.check)
        #expect(rejected.code == 64 && rejected.error.contains("Unknown option '--user'"), "\(rejected)")
        let option = ["--tls-ca", "/none/ca.pem"]
        let after = try await Command.run(Self.check + option)
        let before = try await Command.run(option + Self.check)
        #expect(after.code != 0 && after.error.contains("tls"), "\(after)")
        #expect(before.code == after.code && before.error == after.error, "\(before)")
    }

    @Test("client commands accept both spellings")
    func clientQuorums() async throws {
        let node = try await ServedNode.startUnsynced()
        for (reads, writes) in [("--r", "--w"), ("--reads", "--writes")] {
            // The options come before the key, so their values must not be taken for it.
            let lines = [
                "put \(reads) 1 \(writes) 1 k v", "get \(reads) 1 k", "incr \(writes) 1 n", "delete \(writes) 1 k",
            ]
            for line in lines { #expect(try await self.run("--node \(node.address) \(line)").code == 0, "\(line)") }
        }
        #expect(try await self.run("--node \(node.address) put k v --w 7 --writes 1").code == 64)
        let shown = try await self.run("--node \(node.address) settings show r w").out.split(separator: "\n")
        #expect(shown.dropFirst().map { $0.prefix { $0 != " " } }.sorted() == ["reads", "writes"])
    }

    @Test("a node accepts both spellings as a flag, as a variable and in its file", arguments: ["reads", "writes"])
    func nodeQuorums(_ long: String) async throws {
        let short = String(long.prefix(1))
        let shortVariable = "GYRE_" + short.uppercased()
        let longVariable = "GYRE_" + long.uppercased()
        let path = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: path) }
        /// The error of `gyre serve --check`. A quorum of 9 is more than N, so the error shows which value was used.
        func error(_ flags: [String] = [], _ variables: [String: String] = [:], file: String = "") async throws
            -> String
        {
            try file.write(toFile: path, atomically: true, encoding: .utf8)
            let outcome = try await Command.run(Self.check + ["--config", path] + flags, environment: variables)
            #expect(outcome.code == (outcome.error.isEmpty ? 0 : 64), "\(outcome)")
            return outcome.error
        }
        let tooMany = try await error(["--\(long)", "9"])
        #expect(!tooMany.isEmpty)
        #expect(try await error(["--\(short)", "9"]) == tooMany)
        #expect(try await error([], [shortVariable: "9"]) == tooMany)
        #expect(try await error(file: "\(short): 9") == tooMany)
        // The usual precedence holds across spellings.
        #expect(try await error(["--\(short)", "1"], [longVariable: "9"]) == "")
        #expect(try await error([], [shortVariable: "1"], file: "\(long): 9") == "")
        #expect(try await error([], [longVariable: "1"], file: "\(short): 9") == "")
        #expect(try await error([], [shortVariable: "1", longVariable: "1"], file: "\(short): 2\n\(long): 2") == "")
        #expect(try await error([], [shortVariable: "1", longVariable: "2"]).contains("are the same setting"))
        #expect(try await error(file: "\(short): 1\n\(long): 2").contains("are the same setting"))
        #expect(try await error([], [shortVariable: "x"]).contains("(from \(shortVariable))"))
    }
}
