import Glibc

/// Reads secrets from a prompt or a file. A secret is never an argument, because every user of the machine could see
/// it.
enum SecretInput {
    private static let bytesMax = 4_096

    /// The first line of a file, or of standard input for `-`.
    static func read(_ path: String) throws -> String {
        let file = try StandardStreams.readText(path, bytesMax: Self.bytesMax)
        let line = Self.unmarked(String(file.unicodeScalars.prefix { $0 != "\n" && $0 != "\r" }))
        guard !line.isEmpty else {
            throw CommandFailure(.usage, "the first line of \(path) is empty; it must contain the secret")
        }
        // Reject zero bytes: UTF-16 text without a byte order mark can pass as UTF-8 in which every other byte is zero.
        guard !line.utf8.contains(0) else {
            throw CommandFailure(.usage, "the first line of \(path) is not UTF-8 text; save the file as UTF-8")
        }
        if [line.first, line.last].contains(where: { $0?.isWhitespace ?? false }) {
            StandardStreams.writeError(
                "gyre: the secret in \(path) begins or ends with whitespace, which counts as part of the secret")
        }
        return line
    }

    /// Removes leading byte order marks and a trailing carriage return. A secret in an environment variable can
    /// contain both if it was set with `$(cat FILE)`.
    static func unmarked(_ text: String) -> String {
        let scalars = text.unicodeScalars.drop { $0 == "\u{FEFF}" }
        return String(scalars.last == "\r" ? scalars.dropLast() : scalars)
    }

    /// Prompts for a secret on the terminal, with echo turned off.
    ///
    /// - Parameter fileOption: the option to recommend when there is no terminal.
    static func prompted(_ prompt: String, fileOption: String, twice: Bool = false) throws -> String {
        guard isatty(STDIN_FILENO) == 1 else {
            throw CommandFailure(.usage, "cannot prompt for a password: no terminal; use \(fileOption) FILE")
        }
        let text = try Self.ask(prompt)
        if twice, try Self.ask("Repeat password: ") != text {
            throw CommandFailure(.usage, "the passwords do not match")
        }
        return text
    }

    private static func ask(_ prompt: String) throws -> String {
        var settings = termios()
        tcgetattr(STDIN_FILENO, &settings)
        var silent = settings
        silent.c_lflag &= ~tcflag_t(ECHO)
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent)
        defer {
            tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
            StandardStreams.writeErrorText("\n")
        }
        StandardStreams.writeErrorText(prompt)
        guard let line = readLine().map(Self.unmarked), !line.isEmpty else {
            throw CommandFailure(.usage, "no password was entered")
        }
        return line
    }
}
