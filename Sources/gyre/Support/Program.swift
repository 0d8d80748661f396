import ArgumentParser
import CProcess
import Glibc
import GyreReports

/// The entry point of the process. Unlike ArgumentParser's own entry point, it rejects arguments that are not UTF-8,
/// reports usage errors as JSON with `--json`, and fails if a key or value was mistaken for a request for help.
@main
enum Program {
    static func main() async {
        StandardStreams.openMissing()
        // Writing to a closed pipe or socket then returns an error, which StandardStreams and the sockets handle.
        signal(SIGPIPE, SIG_IGN)
        let words = (0..<max(0, Int(gyre_argument_count()))).compactMap { gyre_arguments()[$0] }
        let arguments = words.dropFirst().map { String(cString: $0) }
        let json = arguments.prefix { $0 != "--" }.contains("--json")
        guard !words.isEmpty else { self.end(.inputOutput, "cannot read the command-line arguments", json: json) }
        if let place = words.firstIndex(where: { String(validatingCString: $0) == nil }) {
            let message = """
                argument \(place) is not valid UTF-8. To store a binary value, use --file, or '-' for standard input. \
                To name a binary key, use the --encoded-key= form that 'gyre keys' prints.
                """
            self.end(.usage, message, json: json)
        }
        do {
            let resolved = try CommandWords.resolved(arguments)
            try PutCommand.rejectHelpAsValue(in: resolved)
            var command = try Gyre.parseAsRoot(resolved)
            guard type(of: command).configuration.subcommands.isEmpty else {
                StandardStreams.writeError(lines: Gyre.helpMessage(for: type(of: command)))
                self.end(.usage, "no subcommand was given; choose one from the list above", json: json)
            }
            try GivenOptions.check(command, parsedFrom: resolved)
            try (command as? PutCommand)?.validateOrder(of: resolved)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch let failure as CommandFailure {
            self.end(failure.code, failure.message, json: json)
        } catch {
            self.end(error, arguments, json: json)
        }
    }

    /// Exits with ArgumentParser's message and exit code for `error`.
    private static func end(_ error: any Error, _ arguments: [String], json: Bool) -> Never {
        // A command that throws an `ExitCode` has already printed its error.
        guard !(error is ExitCode) else { Gyre.exit(withError: error) }
        let code = Gyre.exitCode(for: error)
        let words = arguments.prefix { $0 != "--" }
        // No option other than a help flag begins with one dash, and none begins with three.
        let dashed = words.first { word in
            let dashes = word.prefix { $0 == "-" }.count
            return (dashes == 1 || dashes > 2) && word != "-" && !CommandWords.helpFlags.contains(word)
        }
        if code.isSuccess {
            // ArgumentParser reads a word such as `-the` as one flag for each letter, including -h.
            guard let dashed, !words.contains(where: CommandWords.helpFlags.contains) else {
                Gyre.exit(withError: error)
            }
            self.end(.usage, "nothing was done. \(self.advice(for: dashed))", json: json)
        }
        let advice = code == .usage ? dashed.map { "\n" + self.advice(for: $0) } ?? "" : ""
        if code == .usage, json { Self.writeJSON("badRequest", Gyre.message(for: error) + advice) }
        StandardStreams.writeError(lines: Gyre.fullMessage(for: error) + advice)
        Glibc.exit(code.rawValue)
    }

    private static func advice(for word: String) -> String {
        """
        If '\(word)' is a key, value or name, put the options first and then --, as in 'gyre put -- KEY VALUE'. If it \
        is the value of an option, write \(ShellWord.quoted("--OPTION=" + word)).
        """
    }

    private static func end(_ code: ExitCode, _ message: String, json: Bool) -> Never {
        StandardStreams.writeError("gyre: \(message)")
        if json { self.writeJSON(code == .usage ? "badRequest" : "inputOutput", message) }
        Glibc.exit(code.rawValue)
    }

    private static func writeJSON(_ code: String, _ message: String) {
        StandardStreams.writeLine(JSONText.failure(code, message).line)
    }
}
