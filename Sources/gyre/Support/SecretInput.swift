import Glibc
import GyreSystem

/// Reads secrets from a prompt or a file. A secret is never an argument, because every user of the machine could see
/// it.
enum SecretInput {
    private static let bytesMax = 4_096

    /// The first line of a file, or of standard input for `-`.
    static func read(_ path: String) throws -> String {
        let bytes: [UInt8]
        do { bytes = try StandardStreams.readText(path, bytesMax: Self.bytesMax) } catch {
            throw CommandFailure(.inputOutput, "\(error)")
        }
        let line = bytes.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        guard !line.isEmpty else {
            throw CommandFailure(.usage, "the first line of \(path) is empty; it must contain the secret")
        }
        // Reject zero bytes: UTF-16 text without a byte order mark can pass as UTF-8 in which every other byte is zero.
        guard !line.contains(0), let text = String(validating: line, as: UTF8.self) else {
            throw CommandFailure(.usage, "the first line of \(path) is not UTF-8 text; save the file as UTF-8")
        }
        if [text.first, text.last].contains(where: { $0?.isWhitespace ?? false }) {
            StandardStreams.writeError(
                "gyre: the secret in \(path) begins or ends with whitespace, which counts as part of the secret")
        }
        return text
    }

    /// Removes a leading byte order mark and a trailing carriage return. A secret in an environment variable can
    /// contain both if it was set with `$(cat FILE)`.
    static func unmarked(_ text: String) -> String {
        var bytes = TextFile.utf8(Array(text.utf8))
        if bytes.last == UInt8(ascii: "\r") { bytes.removeLast() }
        return String(decoding: bytes, as: UTF8.self)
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
