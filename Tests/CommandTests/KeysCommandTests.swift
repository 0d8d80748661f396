import Foundation
import Testing

@Suite("gyre keys and the Redis listener", .serialized, .showsNodeLogs)
struct KeysCommandTests {
    @Test("keys are listed by bucket and prefix, in pages that a cursor joins")
    func keys() async throws {
        let node = try await ServedNode.start()
        for key in ["a1", "a2", "a3", "b1"] { _ = try await node.gyre(["put", key, "v", "--bucket", "list"]) }
        _ = try await node.gyre(["put", "a1", "v"])
        _ = try await node.gyre(["delete", "a3", "--bucket", "list"])
        let all = try await node.gyre(["keys", "--bucket", "list"])
        #expect(all.code == 0 && all.error.isEmpty)
        #expect(Set(all.out.split(separator: "\n")) == ["a1", "a2", "b1"])
        let part = try await node.gyre(["keys", "--bucket", "list", "--prefix", "a", "--json"]).json
        let names = try #require(part["keys"] as? [[String: String]])
        #expect(Set(names) == [["key": "a1"], ["key": "a2"]])
        #expect(part["bucket"] as? String == "list" && part["cursor"] is NSNull)
        var seen: Set<String> = []
        var cursor: [String] = []
        while true {
            let page = try await node.gyre(["keys", "--bucket", "list", "--limit", "1", "--json"] + cursor).json
            for key in try #require(page["keys"] as? [[String: String]]) { seen.insert(key["key"] ?? "") }
            guard let next = page["cursor"] as? String else { break }
            cursor = ["--cursor", next]
        }
        #expect(seen == ["a1", "a2", "b1"])
        let more = try await node.gyre(["keys", "--bucket", "list", "--limit", "1"])
        #expect(more.error.contains("--cursor "))
        #expect(try await node.gyre(["keys", "--cursor", "nonsense"]).code == 64)
        #expect(try await node.gyre(["keys", "--limit", "0"]).code == 64)
    }

    @Test("without --limit a pipe gets all keys, and a terminal and --json get a page")
    func all() async throws {
        let node = try await ServedNode.startUnsynced()
        #expect(
            try await node.gyre(["bench", "--workload", "put", "--load", "--keys", "2208", "--ops", "1"]).code == 0)
        let words = ["keys", "--bucket", "bench"]
        let piped = try await Command.script("$GYRE keys --bucket bench --timeout 5s --node \(node.address) | wc -l")
        #expect(piped.out == "2208\n" && piped.error.isEmpty, "\(piped)")
        let page = try await node.gyre(words + ["--json"]).json
        #expect((page["keys"] as? [Any])?.count == 1_000 && page["cursor"] is String)
        let shown = try await Command.onTerminal(
            words + ["--timeout", "5s"], environment: ["GYRE_NODES": node.address])
        #expect(shown.screen.split(separator: "\n").count { $0.hasPrefix("key") } == 1_000)
        #expect(shown.screen.contains("there are more keys"))
    }

    @Test("whatever a key contains, get, put, explain, ring and delete take it as keys prints it")
    func anyKey() async throws {
        let node = try await ServedNode.startUnsynced()
        let plain = [
            "ordinary", "two words", " around ", "it's \"quoted\" $HOME `x` \\x0a %41 *", "schlüssel/ключ/鍵",
            "C1 \u{9B}2J",
        ]
        let hard = [
            "two\nlines", "end\n", "tab\t", "\u{1B}[2J", "-x", "--help", "--raw", "--", "-", "--encoded-key=%41", "\r",
            "% \n%",
        ]
        let environment = ["GYRE_NODES": node.address]
        for (index, key) in (plain + hard).enumerated() {
            // The one key that looks like another's name has to be written as that.
            let word = key == "--encoded-key=%41" ? "--encoded-key=--encoded-key%3D%2541" : key
            let put = try await Command.run(
                ["put", "--timeout", "5s", "--", word, "\(index)"], environment: environment)
            #expect(put.code == 0, "\(key.debugDescription): \(put.error)")
        }
        let printed = try await node.gyre(["keys"]).out.split(separator: "\n").map(String.init)
        #expect(printed.count == plain.count + hard.count)
        #expect(Set(printed).isSuperset(of: plain))
        let shown = try await Command.onTerminal(["keys"], environment: ["GYRE_NODES": node.address])
            .screen.split(separator: "\n").map(String.init)
        var values: Set<String> = []
        for key in printed {
            let value = try await node.gyre(["get", key, "--raw"])
            #expect(value.code == 0, "\(key): \(value.error)")
            values.insert(value.out)
            // Also behind the mark that ends the options, and without any option.
            #expect(
                try await Command.run(["get", "--raw", "--timeout", "5s", "--", key], environment: environment).out
                    == value.out)
            #expect(try await Command.run(["put", key, "--", "-v"], environment: environment).out.hasPrefix("ok "))
            #expect(try await node.gyre(["ring", key]).out.hasPrefix("token "))
        }
        let last = try #require(printed.first { $0.hasPrefix("--encoded-key=") })
        #expect(try await node.gyre(["get", last]).out == "-v\n")
        #expect(try await node.gyre(["explain", last]).out.hasSuffix("\nin sync\n"))
        #expect(values.count == printed.count)
        // A terminal is shown words that work as well.
        #expect(shown.count == printed.count)
        for key in shown { #expect(try await node.gyre(["delete", key]).code == 0) }
        #expect(try await node.gyre(["keys"]).out.isEmpty)
        for bad in ["--encoded-key=%4", "--encoded-key=%+1", "--encoded-key="] {
            let outcome = try await node.gyre(["get", bad, "--json"])
            #expect(outcome.code == 64 && outcome.out.contains("badRequest"), "\(outcome)")
        }
        #expect(try await node.gyre(["put", "k", "--encoded-key=a"]).code == 64)
    }

    @Test("a key that is no text is printed, read and written as well")
    func bytesAsKey() async throws {
        let node = try await ServedNode.start()
        #expect(try await node.gyre(["put", "--encoded-key=a%FF%00", "v"]).code == 0)
        #expect(try await node.gyre(["keys"]).out == "--encoded-key=a%FF%00\n")
        #expect(try await node.gyre(["get", "--encoded-key=a%FF%00"]).out == "v\n")
        let document = try await node.gyre(["get", "--encoded-key=a%ff%00", "--json"]).json
        #expect(document["key"] == nil && document["key_base64"] as? String == "Yf8A")
        let listed = try await node.gyre(["keys", "--json"]).json["keys"] as? [[String: String]]
        #expect(listed == [["key_base64": "Yf8A"]])
        #expect(
            try await node.gyre(["ring", "--encoded-key=a%FF%00", "--json"]).json["key_base64"] as? String == "Yf8A")
        #expect(
            try await node.gyre(["explain", "--encoded-key=a%FF%00", "--json"]).json["key_base64"] as? String == "Yf8A")
        #expect(try await node.gyre(["delete", "--encoded-key=a%FF%00"]).code == 0)
        #expect(try await node.gyre(["keys"]).out.isEmpty)
    }

    @Test("--resp is named when it is served, and gyre bench drives it")
    func resp() async throws {
        let node = try await ServedNode.start(["--resp", "127.0.0.1:0"])
        let word = try #require(node.readyLine.split(separator: " ").last)
        #expect(word.hasPrefix("resp=127.0.0.1:") && word != "resp=127.0.0.1:0")
        let address = word.dropFirst("resp=".count).trimmingCharacters(in: .whitespacesAndNewlines)
        let outcome = try await Command.run([
            "bench", "--resp", address, "--ops", "200", "--clients", "4", "--keys", "50", "--workload", "a", "--load",
            "--timeout", "10s", "--json",
        ])
        #expect(outcome.code == 0, "\(outcome.error)")
        let result = try outcome.json
        #expect(result["protocol"] as? String == "resp")
        let operations = try #require(result["operations"] as? [String: [String: Any]])
        let counts = operations.values.compactMap { $0["count"] as? Int }
        #expect(counts.reduce(0, +) == 200)
        #expect(
            operations.values.allSatisfy { ($0["errors"] as? [String: Int])?.values.allSatisfy { $0 == 0 } ?? false })
        let keys = try await node.gyre(["keys", "--bucket", "redis"])
        #expect(keys.out.split(separator: "\n").count == 50)
        let nobody = try await Command.run(["bench", "--resp", "127.0.0.1:1", "--ops", "1"])
        #expect(nobody.code == 69)
    }
}
