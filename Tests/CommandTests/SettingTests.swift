import Foundation
import Testing

@Suite("Settings", .serialized)
struct SettingTests {
    private static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    @Test("a variable that sets nothing is named once, with the one that was meant, and on standard error only")
    func variables() async throws {
        let mistyped = [
            "GYRE_NAEM": "n1", "GYRE_LOGLEVEL": "debug", "GYRE_NODE": "127.0.0.1:1", "GYRE_FROBNICATE": "1",
            "GYRE_PORT": "7400",
        ]
        let check = ["serve", "--name", "n1", "--data", "/tmp/unused", "--check"]
        let lines = [
            "gyre: GYRE_FROBNICATE is not a setting and is ignored",
            "gyre: GYRE_LOGLEVEL is not a setting and is ignored; did you mean GYRE_LOG_LEVEL?",
            "gyre: GYRE_NAEM is not a setting and is ignored; did you mean GYRE_NAME?",
            "gyre: GYRE_NODE is not a setting and is ignored; did you mean GYRE_NODES?",
            "gyre: GYRE_PORT is not a setting and is ignored",
        ]
        let harmless = mistyped.filter { ["GYRE_NODE", "GYRE_FROBNICATE", "GYRE_PORT"].contains($0.key) }
        let served = try await Command.run(check, environment: harmless)
        #expect(served.code == 0 && served.out == "ok\n")
        #expect(served.error.split(separator: "\n").map(String.init) == [lines[0], lines[3], lines[4]])
        let client = try await Command.run(
            ["keys", "--json"], environment: mistyped.merging(["GYRE_NODES": "127.0.0.1:1"]) { $1 })
        #expect(
            client.code == 69 && client.error.split(separator: "\n").dropLast().map(String.init) == lines,
            "\(client.error)")
        #expect(try client.json["error"] as? String == "noNodeReachable")
        // With --node nothing is read from there.
        #expect(
            try await !Command.run(["keys", "--node", "127.0.0.1:1"], environment: mistyped).error.contains("GYRE_"))
    }

    @Test(arguments: [
        ("GYRE_AUHT", "GYRE_AUTH"), ("GYRE_AUTH_MODE", "GYRE_AUTH"), ("GYRE_TLS_CERT_FILE", "GYRE_TLS_CERT"),
        ("GYRE_SEEDS", "GYRE_SEED"), ("GYRE_CONFG", "GYRE_CONFIG"), ("GYRE_auth", "GYRE_AUTH"),
    ])
    func aVariableThatResemblesASettingStopsANode(variable: String, meant: String) async throws {
        let outcome = try await Command.run(
            ["serve", "--name", "n1", "--data", "/tmp/unused", "--check"], environment: [variable: "on"])
        #expect(outcome.code == 64 && outcome.error.contains("rename it to \(meant),"), "\(outcome.error)")
    }

    @Test(arguments: [
        ("33554432", 0), ("32MiB", 0), ("32768 kb", 0), ("1Gi", 0), ("1T", 0), ("32767k", 64), ("1.5GiB", 0),
        ("0.03125 GiB", 0), ("0.0312GiB", 64), ("1,5GiB", 64), ("33554432.5", 64),
        ("GiB", 64),
        ("64 bananas", 64), ("9999999999TiB", 64),
    ])
    func aSizeMayHaveAUnit(size: String, code: Int) async throws {
        let checked = try await Command.run([
            "serve", "--check", "--name", "n1", "--data", "/tmp/unused", "--memory", size,
        ])
        #expect(
            Int(checked.code) == code && checked.error.contains("memory must be") == (code != 0), "\(checked.error)")
    }

    @Test("variables of Kubernetes, of this project's scripts and of settings are not named")
    func knownVariables() async throws {
        var variables = [
            "GYRE_SERVICE_HOST": "10.0.0.1", "GYRE_SERVICE_PORT": "7400", "GYRE_SERVICE_PORT_HTTP": "7401",
            "GYRE_PORT": "tcp://10.0.0.1:7400", "GYRE_PORT_7400_TCP": "tcp://10.0.0.1:7400",
            "GYRE_PORT_7400_TCP_PROTO": "tcp",
            "GYRE_PORT_7400_TCP_PORT": "7400", "GYRE_PORT_7400_TCP_ADDR": "10.0.0.1",
            "GYRE_HTTP_SERVICE_HOST": "10.0.0.1",
            "GYRE_LOG_LEVEL": "info", "GYRE_NODES": "127.0.0.1:1", "GYRE_HTTP_ALLOWED_HOST": "gyre.local",
            "GYRE_CONFIG": "/dev/null", "GYRE_CLIENT_CONFIG": "/dev/null",
        ]
        // With the value 1 most settings are wrong, which is another matter.
        let settings = Set(
            try await self.options().map { "GYRE_" + $0.name.uppercased().replacingOccurrences(of: "-", with: "_") })
        for folder in ["cluster", "Tests/steps", "Tests/long", "Tests/Tools/Torture", "Package.swift"] {
            let path = Self.root.appendingPathComponent(folder)
            let names = FileManager.default.enumerator(atPath: path.path)?.compactMap { $0 as? String } ?? []
            for file in names.map(path.appendingPathComponent) + [path] {
                guard let text = try? String(contentsOf: file, encoding: .utf8) else { continue }
                for match in text.matches(of: /\bGYRE_[A-Z_]+[A-Z]\b/) where variables[String(match.output)] == nil {
                    let name = String(match.output)
                    if !settings.contains(name) { variables[name] = "1" }
                }
            }
        }
        #expect(variables["GYRE_CLUSTER_HOME"] == "1" && variables["GYRE_TORTURE_SECONDS"] == "1")
        let outcome = try await Command.run(
            ["serve", "--name", "n1", "--data", "/tmp/unused", "--check"], environment: variables)
        #expect(outcome.code == 0 && outcome.error.isEmpty, "\(outcome.error)")
    }

    /// The options of `gyre serve` that a file may set, with their help.
    private func options() async throws -> [(name: String, help: String)] {
        let dump = try await Command.run(["serve", "--experimental-dump-help"]).json
        let command = try #require(dump["command"] as? [String: Any])
        return try #require(command["arguments"] as? [[String: Any]]).compactMap { argument in
            guard let name = (argument["preferredName"] as? [String: Any])?["name"] as? String,
                !["config", "check", "help", "version"].contains(name)
            else { return nil }
            return (name, argument["abstract"] as? String ?? "")
        }
    }

    @Test(
        """
        the sample file has every setting with its default and a line about it, and is right with all of them \
        switched on
        """
    )
    func sample() async throws {
        let path = Self.root.appendingPathComponent("cluster/gyre.sample.yaml").path
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(
            separator: "\n", omittingEmptySubsequences: false)
        var settings: [String: String] = [:]
        var on: [Substring] = []
        var wasExplained = false
        for line in lines {
            guard let match = line.wholeMatch(of: /(?:# )?([a-z-]+):( .*)?/) else {
                on.append(line)
                wasExplained = line.hasPrefix("# ")
                continue
            }
            on.append(line.hasPrefix("# ") ? line.dropFirst(2) : line)
            #expect(wasExplained, "nothing is said about \(line)")
            wasExplained = false
            settings[String(match.1)] = (match.2 ?? "").trimmingCharacters(in: .whitespaces)
        }
        let options = try await self.options()
        #expect(options.count >= 26)
        #expect(Set(settings.keys) == Set(options.map(\.name)))
        var defaultCount = 0
        for (name, help) in options {
            guard let value = help.firstMatch(of: /Default: (\S+)\.$/)?.1 else { continue }
            defaultCount += 1
            #expect(settings[name] == String(value) || name == "listen", "\(name) is \(value) unless it is set")
        }
        #expect(defaultCount >= 20)
        let all = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: all) }
        try on.joined(separator: "\n").write(toFile: all, atomically: true, encoding: .utf8)
        for file in [path, all] {
            let outcome = try await Command.run(["serve", "--config", file, "--tls", "off", "--check"])
            #expect(outcome.code == 0 && outcome.out == "ok\n", "\(file): \(outcome.error)")
        }
    }
}
