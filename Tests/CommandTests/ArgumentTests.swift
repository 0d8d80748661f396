import Foundation
import Testing

@Suite("Words on the command line", .serialized, .showsNodeLogs)
struct ArgumentTests {
    private static let dashed = ["-1", "-v", "-the end", "---", "--json", "--no=such", "--encoded-key=a"]

    @Test("a value after -- is stored, whatever it begins with")
    func valuesAfterTerminator() async throws {
        let node = try await ServedNode.startUnsynced()
        let environment = ["GYRE_NODES": node.address]
        for value in Self.dashed + ["-h", "--help", "--version", "--", "--file=/none", "help", ""] {
            let put = try await Command.run(["put", "--timeout", "5s", "--", "k", value], environment: environment)
            #expect(put.code == 0 && put.out.hasPrefix("ok "), "'\(value)': \(put)")
            #expect(try await node.gyre(["get", "k", "--raw"]).out == value)
        }
        for words in [["k", "-"], ["--", "k", "-"]] {
            let input = "piped \(words.count)"
            let put = try await Command.run(["put"] + words, input: Data(input.utf8), environment: environment)
            #expect(put.code == 0, "\(put)")
            #expect(try await node.gyre(["get", "k", "--raw"]).out == input)
        }
    }

    @Test("without --, a value that begins with a dash changes nothing")
    func valuesWithoutTerminator() async throws {
        let node = try await ServedNode.startUnsynced()
        let environment = ["GYRE_NODES": node.address]
        #expect(try await node.gyre(["put", "k", "kept"]).code == 0)
        for value in Self.dashed + ["--"] {
            let put = try await Command.run(["put", "k", value], environment: environment)
            #expect(put.code == 64 && put.error.contains("-- KEY VALUE"), "'\(value)': \(put)")
        }
        for word in ["-h", "--help"] {
            let put = try await Command.run(["put", "k", word], environment: environment)
            #expect(put.code == 64 && put.error.contains("-- KEY VALUE"), "'\(word)': \(put)")
        }
        #expect(try await node.gyre(["get", "k"]).out == "kept\n")
        #expect(try await node.gyre(["keys"]).out == "k\n")
    }

    @Test("counters and collections take a key as gyre keys prints it, and members as they are")
    func keysAndMembers() async throws {
        let node = try await ServedNode.start()
        #expect(try await node.gyre(["incr", "--encoded-key=-h"]).out == "1\n")
        let members = ["--encoded-key=a", "--json", "--version", "-h"]
        let set = try await node.gyre(["collection", "--encoded-key=-s"] + members.flatMap { ["--add", $0] })
        #expect(set.out == members.joined(separator: "\n") + "\n", "\(set)")
    }

    @Test(
        "a command that did nothing is no success",
        arguments: [
            [], ["bucket"], ["get", "-the end"], ["put", "help", "--json=1", "-the"], ["incr", "k", "-5"],
            ["bucket", "clear", "-th"], ["keys", "--prefix", "-h"], ["get"], ["get", "k", "--encoded-key=a"],
            ["delete", "--encoded-key=a", "--encoded-key=b"], ["delete", "--encoded-key=a", "--prefix", "b"],
            ["put", "--encoded-key=a", "k", "v"], ["ring", "k", "--encoded-key=a"],
        ])
    func nothingDone(_ arguments: [String]) async throws {
        let outcome = try await Command.run(arguments, environment: ["GYRE_NODES": "127.0.0.1:1"])
        #expect(outcome.code == 64 && outcome.out.isEmpty && !outcome.error.isEmpty, "\(outcome)")
    }

    @Test(
        "help that is asked for is",
        arguments: [
            ["-h"], ["help"], ["help", "put"], ["put", "--help"], ["put", "k", "v", "-h"], ["bucket", "-h"],
            ["--version"], ["--generate-completion-script", "bash"], ["get", "k", "--raw", "--help"],
            ["serve", "--name", "n1", "-h"], ["bucket", "set", "-h"], ["delete", "--bucket", "t", "--help"],
        ])
    func helpAskedFor(_ arguments: [String]) async throws {
        let outcome = try await Command.run(arguments, environment: ["GYRE_NODES": "127.0.0.1:1"])
        #expect(outcome.code == 0 && !outcome.out.isEmpty && outcome.error.isEmpty, "\(outcome)")
    }

    @Test("the help names both consistency modes")
    func helpNamesModes() async throws {
        let help = try await Command.run(["--help"]).out.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        #expect(help.contains("strict mode is linearizable"), "\(help)")
        #expect(help.contains("available mode is eventually consistent"), "\(help)")
    }

    @Test("are read where /proc is missing, and under a preloaded library that changes the environment")
    func withoutProc() async throws {
        let path = Command.makePath()
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        // To unmount /proc takes rights that tests have not; a library that opens no file looks the same to the program.
        let source = """
            #include <stdio.h>
            #include <stdlib.h>
            FILE *fopen(const char *path, const char *mode) { return NULL; }
            __attribute__((constructor)) static void change(void) { setenv("CHANGED", "1", 1); }

            """
        try Data(source.utf8).write(to: URL(fileURLWithPath: path + "/library.c"))
        // Swift brings a compiler for C with it.
        let outcome = try await Command.script(
            """
            $(command -v clang || command -v cc) -shared -fPIC -o \(path)/library.so \(path)/library.c || exit 99
            env LD_PRELOAD=\(path)/library.so $GYRE get k --node 127.0.0.1:1
            """)
        #expect(outcome.code == 69 && outcome.error.contains("noNodeReachable"), "\(outcome)")
    }
}
