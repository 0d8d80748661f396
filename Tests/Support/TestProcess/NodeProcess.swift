import Foundation

/// A `gyre serve` process. All Swift tests and tools start nodes through this type.
package final class NodeProcess: Sendable {
    /// The line that a node prints when it accepts connections: `ready name=n1 node=… listen=127.0.0.1:7400`.
    package struct ReadyLine: Sendable {
        package let text: String

        /// The value of a field such as `node`, `listen`, `http` or `resp`.
        package subscript(name: String) -> String? {
            let field = self.text.split(separator: " ").first { $0.hasPrefix(name + "=") }
            return field.map { String($0.dropFirst(name.count + 1)) }
        }
    }

    package let process: ChildProcess
    package let log: NodeLog
    private let outPath: String

    /// Starts a node without waiting for it.
    ///
    /// - Parameters:
    ///   - options: the arguments after `serve`. An option replaces an earlier one of the same name, unless it is a list.
    ///   - files: standard output replaces `FILES.out`. The log is appended to `FILES.log`, so it covers restarts.
    ///   - command: the program, optionally preceded by a wrapper such as `setpriv` and its arguments.
    package init(_ options: [String], files: String, command: [String] = [GyreProgram.path]) throws {
        self.outPath = files + ".out"
        self.log = NodeLog(files: files)
        self.process = try ChildProcess(
            command[0], command.dropFirst() + ["serve"] + Self.withoutReplaced(options), out: self.outPath,
            error: self.log.path)
    }

    private static func withoutReplaced(_ words: [String]) -> [String] {
        let lists = ["--seed", "--http-allowed-host", "--audit-bucket"]
        var options: [[String]] = []
        for word in words {
            guard word.hasPrefix("--") || options.isEmpty else {
                options[options.count - 1].append(word)
                continue
            }
            if !lists.contains(word) { options.removeAll { $0[0] == word } }
            options.append([word])
        }
        return options.flatMap(\.self)
    }

    /// Waits for the ready line, until `limit` after the start of the process. An error includes the end of the log.
    @discardableResult
    package func ready(within limit: Duration = .seconds(60)) async throws -> ReadyLine {
        while true {
            // Read before the output, so that a node that was ready and then ended counts as ready.
            let exitCode = self.process.exitCode
            // The file does not exist until the process has opened it.
            let out = (try? String(contentsOfFile: self.outPath, encoding: .utf8)) ?? ""
            if out.hasPrefix("ready "), let end = out.firstIndex(of: "\n") {
                return ReadyLine(text: String(out[..<end]))
            }
            if let exitCode {
                throw ProcessError("the node ended with \(exitCode) before it was ready\n\(self.log.tail())")
            }
            guard .now - self.process.startedAt < limit else {
                throw ProcessError("the node was not ready within \(limit)\n\(self.log.tail())")
            }
            try await Task.sleep(for: .milliseconds(2))
        }
    }
}

/// The standard error of a node, which outlives its process.
package struct NodeLog: Sendable {
    package let path: String

    /// The log of the `NodeProcess` with the same `files`.
    package init(files: String) { self.path = files + ".log" }

    /// The last lines under a heading, for a failure report.
    package func tail(lines: Int = 20) -> String {
        guard let bytes = FileManager.default.contents(atPath: self.path) else {
            return "--- \(self.path) does not exist"
        }
        let last = String(decoding: bytes, as: UTF8.self).split(separator: "\n").suffix(lines)
        return (["--- the end of \(self.path)"] + last).joined(separator: "\n")
    }
}
