import Foundation
import Testing

@Suite("gyre bench", .serialized, .timeLimit(.minutes(2)), .showsNodeLogs)
struct BenchCommandTests {
    /// Runs until the live line has counted an operation, then sends `signal`.
    private func interrupted(_ arguments: [String], by signal: Int32 = SIGINT) async throws -> (
        code: Int32, text: String
    ) {
        let node = try await ServedNode.start()
        let words = ["bench", "--duration", "50s", "--clients", "4", "--keys", "100", "--workload", "put"]
        let out = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: out) }
        let seen = try await Command.onTerminal(
            words + ["--timeout", "10s"] + arguments, environment: ["GYRE_NODES": node.address], signal: signal
        ) { screen in
            screen.split(separator: "\n").contains { $0.hasSuffix(" so far") && !$0.hasSuffix(" 0 so far") }
        }
        return (seen.code, seen.screen)
    }

    @Test("prints the figures so far when it is interrupted, and ends as shells say it", arguments: [SIGINT, SIGTERM])
    func interruption(_ signal: Int32) async throws {
        let (code, text) = try await self.interrupted([], by: signal)
        #expect(code == 128 + signal)
        let lines = text.split(separator: "\n").map { $0.split(separator: " ") }
        let figures = try #require(lines.first { $0.first == "put" }, "\(text)")
        #expect(
            lines.contains { $0.first == "operation" } && (Int(figures[1]) ?? 0) > 0 && figures.last == "0", "\(text)")
    }

    @Test(
        "writes its keys before it reads them, unless told otherwise, or the default workload would wait long for that")
    func loading() async throws {
        let node = try await ServedNode.startUnsynced()
        let cases: [(words: [String], loads: Bool)] = [
            ([], true), (["--workload", "b"], true), (["--no-load"], false), (["--workload", "get"], true),
            (["--workload", "c"], true), (["--workload", "c", "--no-load"], false),
            (["--workload", "a", "--rate", "1000"], true), (["--workload", "d", "--ops", "200"], true),
            (["--rate", "1000"], true), (["--keys", "100001"], false), (["--value-size", "500000"], false),
        ]
        for (index, (words, loads)) in cases.enumerated() {
            let sizes = [["--keys", "300"], ["--ops", "20"]].filter { !words.contains($0[0]) }.flatMap(\.self)
            let result = try await node.gyre(["bench", "--json", "--bucket", "b\(index)"] + sizes + words).json
            let gets = try #require((result["operations"] as? [String: [String: Any]])?["get"], "\(words)")
            #expect((gets["not_found"] as? Int == 0) == loads, "\(words): \(gets)")
        }
        #expect(try await node.gyre(["bench", "--load", "--no-load"]).code == 64)
    }

    @Test("does not go on writing its keys first where no write succeeds")
    func givingUp() async throws {
        let node = try await ServedNode.start(["--replicas", "3"])
        let outcome = try await node.gyre(["bench", "--ops", "1"])
        #expect(outcome.error.contains("only 0 of 100000 keys could be loaded"), "\(outcome)")
    }

    @Test("leaves the keys of an application on a Redis server alone")
    func respPrefix() async throws {
        let node = try await ServedNode.start(["--durability", "none", "--resp", "127.0.0.1:0"])
        let address = try #require(node.readyLine.split(separator: "resp=").last)
        for key in ["key1", "scratch:key2"] { _ = try await node.gyre(["put", "--bucket", "redis", key, "mine"]) }
        let words = ["bench", "--resp", "\(address)", "--ops", "20", "--keys", "5", "--clean", "--timeout", "10s"]
        #expect(try await Command.run(words + ["--bucket", "scratch", "--workload", "c"]).code == 0)
        #expect(try await Command.run(words + ["--bucket", "other", "--workload", "a"]).code == 0)
        let keys = try await node.gyre(["keys", "--bucket", "redis"]).out.split(separator: "\n").sorted()
        #expect(keys == ["key1", "scratch:key2"])
        for key in keys { #expect(try await node.gyre(["get", "--bucket", "redis", "--raw", "\(key)"]).out == "mine") }
        #expect(try await Command.run(words + ["--w", "1"]).code == 64)
    }

    @Test("neither replaces nor cleans up existing keys for a workload that only reads")
    func missingKeysOnly() async throws {
        let node = try await ServedNode.startUnsynced()
        _ = try await node.gyre(["put", "--bucket", "bench", "key1", "mine"])
        let result = try await node.gyre([
            "bench", "--workload", "c", "--keys", "9", "--ops", "50", "--clean", "--json",
        ])
        #expect((try result.json["operations"] as? [String: [String: Any]])?["get"]?["count"] as? Int == 50)
        #expect((try result.json["operations"] as? [String: [String: Any]])?["get"]?["not_found"] as? Int == 0)
        #expect(try await node.gyre(["keys", "--bucket", "bench"]).out == "key1\n")
        #expect(try await node.gyre(["get", "--bucket", "bench", "key1", "--raw"]).out == "mine")
    }

    @Test("uses the quorums that it is given, and states them with the version and the total rate")
    func settings() async throws {
        let node = try await ServedNode.start(["--durability", "none", "--replicas", "3"])
        let words = ["bench", "--keys", "9", "--ops", "20", "--r", "1", "--w", "one", "--workload"]
        let version = try await Command.run(["--version"]).out.trimmingCharacters(in: .newlines)
        let text = try await node.gyre(words + ["a"]).out
        #expect(text.split(separator: "\n").last?.hasPrefix("total: ") == true, "\(text)")
        for part in ["workload  a: ", "zipfian distribution", "N=3 R=1 W=1, gyre \(version)\n"] {
            #expect(text.contains(part), "\(text)")
        }
        for (workload, distribution) in [("mixed", "uniform"), ("f", "zipfian"), ("d", "latest")] {
            let result = try await node.gyre(words + [workload, "--json"]).json
            #expect(result["distribution"] as? String == distribution && result["version"] as? String == version)
            #expect(
                ["n", "r", "w"].map { result[$0] as? Int } == [3, 1, 1] && result["per_second"] as? Double ?? 0 > 0)
        }
        #expect(try await node.gyre(["bench", "--ops", "1", "--w", "4"]).code == 64)
        // With the default W no key can be loaded, so there is nothing to measure.
        #expect(
            try await node.gyre(["bench", "--workload", "c", "--bucket", "new", "--ops", "5", "--r", "1"]).code == 2)
    }

    @Test("warns when it compares runs with different parameters")
    func comparison() async throws {
        let node = try await ServedNode.startUnsynced()
        let path = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: path) }
        let words = ["bench", "--workload", "put", "--keys", "9", "--ops", "20", "--seed", "\(UInt64.max)"]
        #expect(try await node.gyre(words + ["--out", path]).code == 0)
        let same = try await node.gyre(words + ["--compare", path])
        #expect(same.out.contains("times the throughput in") && !same.error.contains("warning"), "\(same)")
        let other = try await node.gyre(words + ["--compare", path, "--clients", "2", "--value-size", "7"])
        #expect(other.code == 0 && other.error.contains("clients was 64, now 2; value_size was 100, now 7"), "\(other)")
    }

    @Test("with --json as well")
    func document() async throws {
        let node = try await ServedNode.start()
        let options = "--timeout 10s --node \(node.address)"
        // With more keys than clients, some client has had an answer.
        let script = """
            $GYRE bench --json --duration 50s --clients 64 --keys 100 --workload put \(options) & pid=$!
            for _ in $(seq 200); do
                test $($GYRE keys --bucket bench \(options) | wc -l) -gt 64 && break; sleep 0.1
            done
            kill -INT $pid; wait $pid; echo "code $?"
            """
        let outcome = try await Command.script(script)
        let lines = outcome.out.split(separator: "\n")
        #expect(lines.last == "code 130" && lines.count == 2, "\(outcome)")
        let document = try JSONSerialization.jsonObject(with: Data((lines.first ?? "").utf8)) as? [String: Any]
        let put = (document?["operations"] as? [String: Any])?["put"] as? [String: Any]
        #expect(put?["count"] as? Int ?? 0 > 0, "\(outcome)")
        #expect((put?["errors"] as? [String: Int])?.values.allSatisfy { $0 == 0 } == true)
        #expect((document?["seconds"] as? Double ?? 50) < 30)
    }
}
