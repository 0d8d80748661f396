import Foundation
import Testing

@Suite("gyre status", .serialized, .timeLimit(.minutes(3)), .showsNodeLogs)
struct StatusCommandTests {
    @Test(
        "fits a terminal of 80 columns with hints, and shows every column where there is room; --check ends with 0, 1 or 69"
    )
    func widthAndCheck() async throws {
        let first = try await ServedNode.start(["--name", "gyre-0"])
        let second = try await ServedNode.start(["--name", "gyre-1", "--seed", first.address])
        let environment = ["GYRE_NODES": first.address]
        func check(_ arguments: [String] = []) async throws -> Command.Outcome {
            try await first.gyre(["status", "--check"] + arguments)
        }
        for _ in 0..<150 {
            if try await check().out == "healthy: 2 nodes\n" { break }
            try await Task.sleep(for: .milliseconds(200))
        }
        #expect(try await check().code == 0)
        #expect(try await check(["--json"]).json["healthy"] as? Bool == true)

        let healthy = try await Command.onTerminal(["status", "--timeout", "5s"], environment: environment).screen
        #expect(
            healthy.hasSuffix("\nhealthy\n") && healthy.split(separator: "\n").allSatisfy { $0.count <= 80 },
            "\(healthy)")
        for word in ["NAME", "STATE", "ADDRESS", "SHARE", "KEYS", "DISK", "FREE", "gyre-1", first.address] {
            #expect(healthy.contains(word), "\(word) is missing in\n\(healthy)")
        }
        _ = try await second.stop(SIGKILL)
        // Each key has one owner: the first keeps hints for those of the second.
        let puts = [
            "bench", "--workload", "put", "--ops", "50", "--keys", "50", "--clients", "50", "--timeout", "500ms",
        ]
        for _ in 0..<60 {
            if try await first.gyre(["status"]).out.contains("for gyre-1") { break }
            _ = try await Command.run(puts, environment: environment)
        }
        try await first.waitForStatus("gyre remove gyre-1")
        for columns in [40, 80] {
            let screen = try await Command.onTerminal(
                ["status", "--timeout", "5s"], columns: columns, environment: environment
            ).screen
            #expect(screen.split(separator: "\n").allSatisfy { $0.count <= columns }, "\(screen)")
            #expect(screen.contains("gyre-1") && screen.contains("gyre remove gyre-1") || columns == 40, "\(screen)")
            if columns == 80 { for word in ["HINTS", "FREE", "KEYS"] { #expect(screen.contains(word), "\(screen)") } }
        }
        // What is piped, and what has room, is whole.
        let wide = try await Command.onTerminal(["status", "--timeout", "5s"], columns: 200, environment: environment)
            .screen
        let piped = try await first.gyre(["status"]).out
        let headings = "NAME STATE ADDRESS ZONE SHARE KEYS DISK FREE HINTS LAG TRANSFERS VERSION".split(separator: " ")
        for text in [wide, piped] {
            #expect(text.split(separator: "\n").first?.split(separator: " ") == headings, "\(text)")
        }
        #expect(piped.split(separator: "\n").count == 6 && piped.contains("\ncluster ID "))
        #expect(piped.contains("\nstrict guarantee: "))

        let ill = try await check()
        #expect(ill.code == 1 && ill.out.hasPrefix("not healthy: ") && ill.out.contains("gyre-1"), "\(ill)")
        #expect(ill.out.filter { $0 == "\n" }.count == 1)
        #expect(try await check(["--json"]).code == 1)
        #expect(try await first.gyre(["status"]).code == 0)
        // A node that hangs is as silent as one that is gone.
        kill(first.pid, SIGSTOP)
        let hung = try await Command.run(["status", "--check", "--node", first.address, "--timeout", "300ms"])
        kill(first.pid, SIGCONT)
        let gone = try await Command.run(["status", "--check", "--node", "127.0.0.1:1"])
        for silent in [hung, gone] {
            #expect(silent.code == 69 && silent.out.isEmpty && !silent.error.isEmpty, "\(silent)")
        }
        #expect(try await Command.run(["status", "--check", "--watch"]).code == 64)
    }
}
