import ArgumentParser
import CArguments
import Glibc
import GyreReports

/// Where the process begins: what ArgumentParser's own beginning does, and what it leaves out. Arguments that are no text are refused,
/// wrong usage is a JSON document too where JSON was asked for, and a command that did nothing is no success.
@main
enum Program {
    static func main() async {
        StandardStreams.openMissing()
        // To write to somebody who went away is an error, which StandardStreams and sockets look at.
        signal(SIGPIPE, SIG_IGN)
        let words = (0..<max(0, Int(gyre_argument_count()))).compactMap { gyre_arguments()[$0] }
        let arguments = words.dropFirst().map { String(cString: $0) }
        guard !words.isEmpty else {
            self.end(.inputOutput, "the system did not say what the arguments are", arguments)
        }
        if let place = words.firstIndex(where: { String(validatingCString: $0) == nil }) {
            let message = """
                argument \(place) is not UTF-8, and would be stored as something else; a value that is not text goes through \
                '-' or --file, and a key that is not text is written as 'gyre keys' prints it
                """
            self.end(.usage, message, arguments)
        }
        let resolved: [String]
        do { resolved = try CommandWords.resolved(arguments) } catch { self.end(error.code, error.message, arguments) }
        do {
            var command = try Gyre.parseAsRoot(PlainWords.protected(resolved))
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch {
            self.end(error, resolved)
        }
    }

    /// Ends as ArgumentParser would, with its message.
    private static func end(_ error: any Error, _ arguments: [String]) -> Never {
        let code = Gyre.exitCode(for: error)
        // A failure of the command itself has said what it is, and is nothing but its exit code.
        guard !(error is ExitCode) else { Gyre.exit(withError: error) }
        if code.isSuccess {
            if PlainWords.askForHelp(arguments) { Gyre.exit(withError: error) }
            if let word = PlainWords.mistaken(arguments) {
                let command = arguments.prefix(CommandLineWords(arguments).places(of: .command).count)
                let message = """
                    nothing was done: '\(word)' may be a key, a value or a name. Put -- before it, or write --OPTION=VALUE; for help: \
                    \((["gyre", "help"] + command).joined(separator: " "))
                    """
                self.end(.usage, message, arguments)
            }
            StandardStreams.writeError(lines: Gyre.fullMessage(for: error))
            self.end(.usage, "nothing was done: name one of the subcommands", arguments)
        }
        func text(_ message: String) -> String { CommandWords.corrected(KeyText.unmarked(message), arguments) }
        if code == .usage { Self.writeJSON("badRequest", text(Gyre.message(for: error)), arguments) }
        StandardStreams.writeError(lines: text(Gyre.fullMessage(for: error)))
        Glibc.exit(code.rawValue)
    }

    private static func end(_ code: ExitCode, _ message: String, _ arguments: [String]) -> Never {
        StandardStreams.writeError("gyre: \(message)")
        self.writeJSON(code == .usage ? "badRequest" : "inputOutput", message, arguments)
        Glibc.exit(code.rawValue)
    }

    private static func writeJSON(_ code: String, _ message: String, _ arguments: [String]) {
        guard arguments.contains("--json") else { return }
        StandardStreams.writeLine(JSONText.failure(code, message).line)
    }
}
