import Foundation
import Testing

@Suite("Words for commands", .serialized, .showsNodeLogs)
struct CommandWordTests {
    @Test(
        "a mistyped command or option is answered with the one that was meant",
        arguments: [
            ("stauts", "did you mean 'gyre status'?"), ("gte k", "did you mean 'gyre get'?"),
            ("stauts --json", "did you mean 'gyre status'?"), ("ben", "did you mean 'gyre bench'?"),
            ("bucket lst", "did you mean 'gyre bucket list'?"), ("bucket shwo b", "did you mean 'gyre bucket show'?"),
            ("get k --tiemout 5s", "Did you mean '--timeout'?"),
            ("status --wacth", "Did you mean '--watch'?"),
            ("serve --anti-entorpy off", "Did you mean '--anti-entropy'?"),
            ("cat k", "gyre get KEY"), ("info", "gyre status"), ("scan 0", "gyre keys"), ("ttl k", "--head"),
            ("start", "gyre serve"), ("frob", "run 'gyre --help' to list"), ("bucket frob", "'gyre bucket --help'"),
        ])
    func mistyped(_ line: String, _ words: String) async throws {
        let outcome = try await Command.run(line.split(separator: " ").map(String.init))
        #expect(outcome.code == 64 && outcome.error.contains(words), "\(outcome.error)")
        let isJSON = line.contains("--json")
        #expect(isJSON ? try outcome.json["message"] as? String != "" : outcome.out.isEmpty)
    }

    @Test("incr adds to a number, and says what is no number")
    func increments() async throws {
        let node = try await ServedNode.start()
        #expect(try await node.gyre(["incr", "visits"]).out == "1\n")
        #expect(try await node.gyre(["incr", "visits", "--by", "-5"]).out == "-4\n")
        #expect(try await node.gyre(["incr", "visits", "--by", "46", "--json"]).json["value"] as? Int == 42)
        #expect(try await node.gyre(["get", "visits"]).out == "42\n")
        #expect(try await node.gyre(["put", "name", "ada"]).code == 0)
        let refused = try await node.gyre(["incr", "name"])
        #expect(refused.code != 0 && refused.error.contains("not a 64-bit integer"))
    }

    @Test("collection shows and changes members")
    func collections() async throws {
        let node = try await ServedNode.start()
        let changed = try await node.gyre(["collection", "tags", "--add", "b", "--add", "-a"])
        #expect(changed.out == "-a\nb\n", "\(changed.error)")
        #expect(try await node.gyre(["collection", "tags", "--remove", "b"]).out == "-a\n")
        let fields = ["collection", "ada", "--put", "name=Ada", "--put", "born=1815=", "--json"]
        let members = try await node.gyre(fields).json["members"] as? [[String: String]]
        #expect(members == [["name": "born", "value": "1815="], ["name": "name", "value": "Ada"]])
        #expect(try await node.gyre(["collection", "ada"]).out == "born\t1815=\nname\tAda\n")
        #expect(try await node.gyre(["collection", "ada", "--add", "b"]).error.contains("does not match the type"))
        #expect(try await node.gyre(["collection", "none"]).code == 1)
        #expect(try await node.gyre(["put", "name", "ada"]).code == 0)
        #expect(try await node.gyre(["collection", "name"]).error.contains("is not a set"))
    }

    @Test("words that other stores have for the same thing do it")
    func aliases() async throws {
        let node = try await ServedNode.startUnsynced()
        #expect(try await node.gyre(["set", "k", "v"]).out.hasPrefix("ok "))
        #expect(try await node.gyre(["ls"]).out == "k\n")
        #expect(try await node.gyre(["list", "--bucket", "none"]).out == "")
        for word in ["rm", "del"] {
            #expect(try await node.gyre(["put", "k", "v"]).code == 0)
            #expect(try await node.gyre([word, "k"]).out.hasPrefix("ok "))
            #expect(try await node.gyre(["get", "k"]).code == 1)
        }
        for word in ["nodes", "members"] { #expect(try await node.gyre([word]).out.hasSuffix("\nhealthy\n")) }
        #expect(try await node.gyre(["bucket", "ls"]).out.hasPrefix("BUCKET"))
        #expect(try await node.gyre(["bucket", "get", "b"]).out.hasPrefix("bucket     b"))
        #expect(try await Command.run(["version"]).out == Command.run(["--version"]).out)
        #expect(try await Command.run(["help", "ls"]).out == Command.run(["help", "keys"]).out)
    }
}
