import Foundation
import TestProcess
import Testing

/// Runs commands of the `gyre` under test.
enum Command {
    /// What a finished process left.
    struct Outcome: Sendable {
        let code: Int32
        let out: String
        let error: String

        /// Standard output as a JSON object.
        var json: [String: Any] {
            get throws {
                guard let object = try JSONSerialization.jsonObject(with: Data(self.out.utf8)) as? [String: Any] else {
                    throw CocoaError(.propertyListReadCorrupt)
                }
                return object
            }
        }
    }

    /// Runs a command to its end.
    static func run(
        _ arguments: [String], input: Data = Data(), environment: [String: String] = [:]
    ) async throws -> Outcome {
        try await self.waiting {
            try self.runBlocking(self.makeProcess(arguments, environment: environment), input: input)
        }
    }

    /// Runs `gyre-simulate` to its end.
    static func simulate(_ arguments: [String]) async throws -> Outcome {
        try await self.waiting {
            let process = self.makeProcess(arguments)
            process.executableURL = URL(fileURLWithPath: GyreProgram.simulatorPath)
            return try self.runBlocking(process, input: Data())
        }
    }

    /// Runs a script of `sh` to its end, with the executable as `$GYRE`: for arguments that are no text.
    static func script(_ text: String) async throws -> Outcome {
        try await self.waiting {
            let process = self.makeProcess(["-c", text], environment: ["GYRE": GyreProgram.path])
            process.executableURL = URL(fileURLWithPath: "/bin/sh")
            return try self.runBlocking(process, input: Data())
        }
    }

    /// Waits for a process on a thread of its own: the few threads that tests share must not be used up.
    static func waiting<Result: Sendable>(_ body: @escaping @Sendable () throws -> Result) async throws -> Result {
        try await withCheckedThrowingContinuation { continuation in
            Thread.detachNewThread {
                // Processes inherit the signals that Dispatch blocks, and without SIGCHLD the `wait` of a shell never ends.
                var none = sigset_t()
                pthread_sigmask(SIG_SETMASK, &none, nil)
                continuation.resume(with: Swift.Result(catching: body))
            }
        }
    }

    private static func runBlocking(_ process: Process, input: Data) throws -> Outcome {
        let out = Pipe()
        let error = Pipe()
        let stdin = Pipe()
        process.standardOutput = out
        process.standardError = error
        process.standardInput = stdin
        try process.run()
        try stdin.fileHandleForWriting.write(contentsOf: input)
        try stdin.fileHandleForWriting.close()
        let outBytes = out.fileHandleForReading.readDataToEndOfFile()
        let errorBytes = error.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return Outcome(
            code: process.terminationReason == .exit ? process.terminationStatus : -process.terminationStatus,
            out: String(decoding: outBytes, as: UTF8.self), error: String(decoding: errorBytes, as: UTF8.self))
    }

    /// A process that was not started yet, without the `GYRE_…`, the file for clients and the node of whoever runs the tests.
    static func makeProcess(_ arguments: [String], environment: [String: String] = [:]) -> Process {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: GyreProgram.path)
        process.arguments = arguments
        process.environment = GyreProgram.environment.merging(environment) { $1 }
        return process
    }

    /// A fresh path under the temporary directory.
    static func makePath() -> String { NSTemporaryDirectory() + "gyre-command-test-\(UInt64.random(in: 0 ... .max))" }
}

@Test("a script of a test can wait for what it has started")
func scriptsGetSignals() async throws {
    #expect(try await Command.script("exec grep SigBlk /proc/self/status").out.hasSuffix("\t0000000000000000\n"))
}
