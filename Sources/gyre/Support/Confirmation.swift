import Glibc

/// Asks the user at a terminal to confirm a change.
enum Confirmation {
    /// Whether standard input is a terminal, so that a user can answer.
    static var isPossible: Bool { isatty(STDIN_FILENO) == 1 }

    /// Throws unless the user answers yes.
    static func ask(_ question: String) throws(CommandFailure) {
        StandardStreams.writeErrorText("\(TerminalText.escaped(question)) [y/N] ")
        guard ["y", "yes"].contains(readLine()?.lowercased()) else {
            throw CommandFailure(.usage, "nothing was changed")
        }
    }
}
