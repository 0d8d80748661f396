import Foundation
import Testing

@Suite("Words on the command line", .serialized, .showsNodeLogs)
struct ArgumentTests {
    @Test("a value that is alone behind its key is stored, whatever it begins with")
    func plainValues() async throws {
        let node = try await ServedNode.startUnsynced()
        for value in ["-h", "-the end", "--help", "--version", "--", "--json", "---", "--file=/none", "-1", "help", ""]
        {
            let put = try await Command.run(["put", "k", value], environment: ["GYRE_NODES": node.address])
            #expect(put.code == 0 && put.out.hasPrefix("ok "), "'\(value)': \(put)")
            #expect(try await node.gyre(["get", "k", "--raw"]).out == value)
        }
        let piped = try await Command.run(
            ["put", "k", "-"], input: Data("piped".utf8), environment: ["GYRE_NODES": node.address])
        #expect(piped.code == 0)
        #expect(try await node.gyre(["get", "k", "--raw"]).out == "piped")
        // Among more words they are what they were.
        #expect(try await node.gyre(["put", "k", "--blind", "v"]).code == 0)
        #expect(try await node.gyre(["get", "k", "--raw"]).code == 3)
        let marked = try await Command.run(
            ["put", "k", "--ttl", "1h", "--", "-h"], environment: ["GYRE_NODES": node.address])
        #expect(marked.code == 0, "\(marked)")
        #expect(try await node.gyre(["get", "k", "--raw"]).out == "-h")
    }

    @Test("a value behind its key is stored among options, too, unless it is one of them")
    func valuesAmongOptions() async throws {
        let node = try await ServedNode.start()
        let before = ["put", "--bucket", "t", "--timeout", "5s", "k"]
        for (index, value) in ["-h", "--version", "-v", "--help", "-the end", "---", "--no=such"].enumerated() {
            let words = index.isMultiple(of: 2) ? before + [value] : ["put", "k", value] + before[1..<5]
            let put = try await Command.run(words, environment: ["GYRE_NODES": node.address])
            #expect(put.code == 0 && put.out.hasPrefix("ok "), "\(words): \(put)")
            #expect(try await node.gyre(["get", "--bucket", "t", "k", "--raw"]).out == value)
        }
        // A value that was forgotten overwrites nothing.
        for words in [["k", "--blind"], ["k", "--blnd", "v"], ["k", "--ttl", "1h", "--help"]] {
            #expect(try await node.gyre(["put", "--bucket", "t"] + words).code == 64, "\(words)")
        }
        #expect(try await node.gyre(["get", "--bucket", "t", "k", "--raw"]).out == "--no=such")
    }

    @Test("counters and collections take a key as gyre keys prints it, and members as they are")
    func keysAndMembers() async throws {
        let node = try await ServedNode.start()
        #expect(try await node.gyre(["incr", "--encoded-key=-h"]).out == "1\n")
        let members = ["--encoded-key=a", "--version", "-h"]
        let set = try await node.gyre(["collection", "--encoded-key=-s"] + members.flatMap { ["--add", $0] })
        #expect(set.out == members.joined(separator: "\n") + "\n", "\(set)")
    }

    @Test(
        "a command that did nothing is no success",
        arguments: [
            [], ["bucket"], ["get", "-the end"], ["put", "-h", "v"], ["put", "--version", "--help"],
            ["put", "help", "--json=1", "-the"], ["get", "-h", "--raw"], ["delete", "--bucket", "t", "--help"],
            ["incr", "--version", "--by", "2"], ["collection", "-h", "--add", "m"], ["explain", "-h", "--bucket", "t"],
            ["ring", "--bucket", "t", "-h"], ["bucket", "clear", "-h", "--timeout", "1s"],
            ["bucket", "set", "-h", "r=1", "w=1"], ["keys", "--prefix", "-h"],
            ["user", "remove", "-h", "--timeout=1s"],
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
            ["serve", "--name", "n1", "-h"], ["bucket", "set", "-h"],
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
