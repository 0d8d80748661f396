import Foundation
import Testing

/// Sets a title, clears the screen, moves to the first column, and turns the direction of text: as control characters of ASCII, of C1
/// and of Unicode.
private let evil = "\u{1B}]0;title\u{7}\u{1B}[2J\u{9B}2J\u{9D}0;title\u{9C}\rback\u{202E}right-to-left\u{2066}\u{7F}end"

/// Whether a terminal would do something else with a part of `text` than to show it, apart from the ends of lines.
private func isActive(_ text: String) -> Bool {
    text.unicodeScalars.contains { scalar in
        scalar != "\n"
            && (scalar.value < 0x20 || (0x7F...0x9F).contains(scalar.value) || (0x202A...0x202E).contains(scalar.value)
                || (0x2066...0x2069).contains(scalar.value))
    }
}

@Suite("On a terminal", .serialized, .timeLimit(.minutes(5)), .showsNodeLogs)
struct TerminalTests {
    @Test("no command lets names, keys, values or errors through that a terminal would act on")
    func escapes() async throws {
        // Names of nodes are made of letters and digits, those of zones of anything.
        let zone = "z\u{1B}[2J\u{9B}2J\u{202E}"
        let node = try await ServedNode.start(["--zone", zone])
        let environment = ["GYRE_NODES": node.address]
        #expect(try await node.gyre(["status"]).out.contains(zone))
        for (key, value) in [("plain", evil), (evil, "first\(evil)"), ("text", "one\n\ttwo")] {
            let put = ["put", "--bucket", evil, "--content-type", evil, "--timeout", "5s", "--", key, value]
            #expect(try await Command.run(put, environment: environment).code == 0)
        }
        let here = ["--bucket", evil]
        let lines: [String: [[String]]] = [
            "serve": [
                ["--name", "n", "--data", "/dev/null/\(evil)"], ["--name", "n", "--data", "/x", "--listen", evil],
            ],
            "put": [["k", "v", "--r\(evil)"], ["k", "--file", "/none/\(evil)"]],
            "get": [here + ["plain"], here + [evil], here + [evil, "--json"], here + [evil, "--head"], [evil]],
            "delete": [here + ["plain", "--context", evil]],
            "keys": [here, here + ["--json"], ["--cursor", evil]],
            "status": [[], ["--all"], ["--json"], ["--check"]],
            "ring": [[], [evil], [evil, "--json"]],
            "bucket": [
                ["set", evil, "r=1"], ["list"], ["list", "--json"], ["show", evil], ["set", "b", "r=\(evil)"],
            ],
            "plan": [[], ["leave", evil], ["remove", "n\(evil)"]],
            "explain": [here + [evil], here + [evil, "--json"]],
            "repair": [["--wait"], ["--wait", "--json"], ["--node-name", evil], ["--watch", evil]],
            "backup": [["/dev/null/\(evil)"], ["/none/\(evil)", "--list"]],
            "import": [["/none/\(evil)"]], "export": [["/none/\(evil)"]],
            "restore": [["/none/\(evil)"], ["/none", "--bucket", evil]],
            "replace": [["a\(evil)", "--with", evil]],
            "bench": [["--ops", "2", "--keys", "2", "--bucket", evil], ["--ops", "1", "--compare", "/none\(evil)"]],
        ]
        let help = try await Command.run(["help"]).out.split(separator: "\n")
        let commands = help.drop { !$0.hasSuffix("SUBCOMMANDS:") }.dropFirst().filter {
            $0.hasPrefix("  ") && !$0.hasPrefix("   ")
        }
        .compactMap { $0.split(separator: " ").first.map(String.init) }
        #expect(commands.count >= lines.count)
        for command in commands + [evil] {
            for arguments in lines[command] ?? [[evil]] {
                let seen = try await Command.onTerminal([command] + arguments, environment: environment)
                #expect(!seen.screen.isEmpty, "\(command) \(arguments)")
                #expect(!isActive(seen.screen), "\(command) \(arguments): \(seen.screen.debugDescription)")
            }
        }
        // What is asked for as it is, and what is piped, keeps every byte.
        let raw = try await Command.onTerminal(["get", "plain", "--raw"] + here, environment: environment)
        #expect(raw.code == 0 && raw.screen == evil)
        #expect(try await node.gyre(["get", "plain"] + here).out == evil + "\n")
        // Lines and tabs are what text is made of.
        #expect(
            try await Command.onTerminal(["get", "text"] + here, environment: environment).screen == "one\n\ttwo\n")
        // A JSON document is the same document.
        let document = try await Command.onTerminal(["get", evil, "--json"] + here, environment: environment).screen
        let fields = try JSONSerialization.jsonObject(with: Data(document.utf8)) as? [String: Any]
        #expect(fields?["key"] as? String == evil && fields?["bucket"] as? String == evil)
    }

    @Test("the log of a node shows what it was sent by others, escaped")
    func log() async throws {
        let node = try await ServedNode.start(["--cluster", "other\(evil)"])
        let path = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: path) }
        let arguments = [
            "serve", "--name", "n2", "--data", path, "--listen", "127.0.0.1:0", "--seed", node.address, "--replicas",
            "1", "--partitions", "8",
        ]
        let seen = try await Command.onTerminal(arguments, signal: SIGTERM) { $0.contains("refused") }
        #expect(
            seen.screen.contains("other\\u001b") && !isActive(seen.screen),
            "\(seen.screen.debugDescription)")
    }

    @Test("a value that is no text is described, and how to save it; --raw and a pipe give its bytes")
    func binary() async throws {
        let node = try await ServedNode.start()
        let environment = ["GYRE_NODES": node.address]
        let bytes = Data([0x89, 0x50, 0x4E, 0x47, 0x0D, 0x0A, 0x1A, 0x0A] + [UInt8](repeating: 0, count: 92))
        #expect(try await node.gyre(["put", "picture", "-", "--content-type", "image/png"], input: bytes).code == 0)
        let seen = try await Command.onTerminal(["get", "picture"], environment: environment)
        #expect(seen.code == 0 && !isActive(seen.screen))
        for words in ["100 bytes", "image/png", "89 50 4e 47 0d 0a 1a 0a", "--raw >FILE"] {
            #expect(seen.screen.contains(words), "\(seen.screen)")
        }
        #expect(seen.screen.split(separator: "\n").allSatisfy { $0.count <= 80 })
        let script =
            "$GYRE get picture --raw --node \(node.address) | cksum; $GYRE get picture --node \(node.address) | wc -c"
        let sum = try await Command.run(["get", "picture", "--json"], environment: environment)
        #expect(try await Command.script(script).out.hasSuffix("\n101\n"))
        #expect(sum.out.contains(bytes.base64EncodedString()))
        #expect(try await node.gyre(["put", "picture", "text", "--blind"]).code == 0)
        let both = try await Command.onTerminal(["get", "picture"], environment: environment)
        #expect(
            both.screen.contains(") 100 bytes of binary data (image/png)") && both.screen.contains(") text\n")
                && !isActive(both.screen))
    }
}

@Suite("Standard streams", .serialized, .showsNodeLogs)
struct StreamTests {
    @Test("whether anybody reads the error changes nothing about the exit code")
    func unreadErrors() async throws {
        let node = try await ServedNode.start()
        let code = try await Command.waiting {
            let process = Command.makeProcess(["get", "none", "--timeout", "5s", "--node", node.address])
            let error = Pipe()
            try error.fileHandleForReading.close()
            process.standardError = error
            try process.run()
            process.waitUntilExit()
            return process.terminationReason == .exit ? process.terminationStatus : -process.terminationStatus
        }
        #expect(code == 1)
        let closed = try await Command.script("$GYRE get none --timeout 5s --node \(node.address) 2>&-; echo $?")
        #expect(closed.out == "1\n")
    }

    @Test("what a process is started without never becomes one of its sockets or files")
    func closedStreams() async throws {
        let path = Command.makePath()
        defer { try? FileManager.default.removeItem(atPath: path) }
        let outcome = try await Command.script(
            """
            $GYRE serve --name n1 --data \(path) --listen 127.0.0.1:0 --replicas 1 --partitions 8 <&- >&- 2>&- & pid=$!
            for _ in $(seq 100); do test -e \(path)/store/CURRENT && break; sleep 0.1; done
            for number in 0 1 2; do readlink /proc/$pid/fd/$number; done
            kill -KILL $pid
            """)
        #expect(outcome.out == "/dev/null\n/dev/null\n/dev/null\n", "\(outcome)")
        let node = try await ServedNode.start()
        let put = try await Command.script("$GYRE put k - --node \(node.address) <&-")
        #expect(put.code == 74 && put.error.contains("cannot read"), "\(put)")
    }

    @Test("a result that goes to a directory is refused before the run")
    func directory() async throws {
        let outcome = try await Command.run(["bench", "--ops", "1", "--out", "/tmp", "--node", "127.0.0.1:1"])
        #expect(outcome.code == 74 && outcome.error.contains("directory"), "\(outcome)")
    }
}
