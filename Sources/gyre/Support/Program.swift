import ArgumentParser
import CArguments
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
        let json = arguments.contains("--json")
        guard !words.isEmpty else { self.end(.inputOutput, "cannot read the command-line arguments", json: json) }
        if let place = words.firstIndex(where: { String(validatingCString: $0) == nil }) {
            let message = """
                argument \(place) is not valid UTF-8. To store a binary value, use --file, or '-' for standard input. \
                To name a binary key, use the --encoded-key= form that 'gyre keys' prints.
                """
            self.end(.usage, message, json: json)
        }
        let resolved: [String]
        let complete: [String]
        do throws(CommandFailure) {
            let leading = try LeadingOptions(arguments)
            resolved = try CommandWords.resolved(leading.rest)
            complete = try leading.inserted(into: PlainWords.protected(resolved))
        } catch { self.end(error.code, error.message, json: json) }
        do {
            var command = try Gyre.parseAsRoot(complete)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch {
            self.end(error, resolved, json: json)
        }
    }

    /// Exits with ArgumentParser's message and exit code for `error`.
    private static func end(_ error: any Error, _ arguments: [String], json: Bool) -> Never {
        let code = Gyre.exitCode(for: error)
        // A command that throws an `ExitCode` has already printed its error.
        guard !(error is ExitCode) else { Gyre.exit(withError: error) }
        if code.isSuccess {
            if PlainWords.askForHelp(arguments) { Gyre.exit(withError: error) }
            if let word = PlainWords.mistaken(arguments) {
                let command = arguments.prefix(CommandLineWords(arguments).places(of: .command).count)
                let message = """
                    nothing was done because '\(word)' could be either an option or a key, value or name. To use it \
                    literally, put -- before it or write --OPTION=VALUE. For help, run \
                    '\((["gyre", "help"] + command).joined(separator: " "))'.
                    """
                self.end(.usage, message, json: json)
            }
            StandardStreams.writeError(lines: Gyre.fullMessage(for: error))
            self.end(.usage, "no subcommand was given; choose one from the list above", json: json)
        }
        func text(_ message: String) -> String { CommandWords.corrected(KeyText.unmarked(message), arguments) }
        if code == .usage, json { Self.writeJSON("badRequest", text(Gyre.message(for: error))) }
        StandardStreams.writeError(lines: text(Gyre.fullMessage(for: error)))
        Glibc.exit(code.rawValue)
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
