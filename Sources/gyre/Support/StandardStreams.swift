import Glibc
import GyreSystem

/// Standard output, input and error without Foundation. All text goes through here: what a terminal would act on is shown to it escaped,
/// and goes elsewhere byte for byte.
enum StandardStreams {
    /// Opens what the process was started without. Else the first socket or file of the store would be standard output or error, and get
    /// the lines that are meant for those. To be called before anything else is opened.
    static func openMissing() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            // The lowest number that is free is taken. Only for writing: to read from nowhere is an error, and no empty value.
            _ = open("/dev/null", O_WRONLY)
        }
    }

    /// Whether standard output is a terminal.
    static let isTerminal = isatty(STDOUT_FILENO) == 1
    /// Whether standard error is a terminal.
    static let isErrorTerminal = isatty(STDERR_FILENO) == 1
    /// Whether a terminal can move its cursor.
    static let canMoveCursor = getenv("TERM").map { String(cString: $0) } != "dumb"

    /// The columns of the terminal that standard output is; nil when it is none.
    static var columns: Int? {
        guard self.isTerminal else { return nil }
        var size = winsize()
        // Some terminals do not know their size.
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else { return 80 }
        return Int(size.ws_col)
    }

    /// `text` as standard output may have it.
    static func shown(_ text: String) -> String { self.isTerminal ? TerminalText.escaped(text) : text }

    /// Writes all of `bytes` to standard output as they are, to a terminal as well; a reader that went away ends the process quietly, as
    /// `head` expects.
    static func write(_ bytes: some Sequence<UInt8>) {
        guard !self.writeAll(Array(bytes), to: STDOUT_FILENO) else { return }
        Glibc.exit(errno == EPIPE ? 0 : 74)
    }

    /// Writes a line to standard output.
    static func writeLine(_ line: String) { self.write((self.shown(line) + "\n").utf8) }

    /// Writes each line of `lines` to standard output.
    static func write(lines: String) {
        for line in lines.split(separator: "\n", omittingEmptySubsequences: false) { self.writeLine(String(line)) }
    }

    /// Writes a line to standard error.
    static func writeError(_ line: String) {
        self.writeErrorText((self.isErrorTerminal ? TerminalText.escaped(line) : line) + "\n")
    }

    /// Writes each line of `lines` to standard error.
    static func writeError(lines: String) {
        for line in lines.split(separator: "\n", omittingEmptySubsequences: false) { self.writeError(String(line)) }
    }

    /// Writes `text` to standard error as it is, to a terminal as well, without the end of a line. Whether anybody reads it changes nothing
    /// about what happened, and so not the exit code either.
    static func writeErrorText(_ text: String) { _ = self.writeAll(Array(text.utf8), to: STDERR_FILENO) }

    /// All bytes of a file, or of standard input for `-`; refuses more than `bytesMax`.
    static func read(_ path: String, bytesMax: Int) throws(InputError) -> [UInt8] {
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw InputError("cannot open \(path): \(String(cString: strerror(errno)))") }
        defer { if descriptor != STDIN_FILENO { close(descriptor) } }
        guard let bytes = FileBytes.read(descriptor, bytesMax: bytesMax) else {
            throw InputError("cannot read \(path): \(String(cString: strerror(errno)))")
        }
        guard bytes.count <= bytesMax else { throw InputError("\(path) is larger than the limit of \(bytesMax) bytes") }
        return bytes
    }

    /// The same for text that somebody has saved: in UTF-8, without a mark for the byte order.
    static func readText(_ path: String, bytesMax: Int) throws(InputError) -> [UInt8] {
        TextFile.utf8(try self.read(path, bytesMax: bytesMax))
    }

    /// Whether all was written; `errno` says why not.
    private static func writeAll(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
        var written = 0
        while written < bytes.count {
            let count = bytes.withUnsafeBytes { buffer in
                Glibc.write(descriptor, buffer.baseAddress?.advanced(by: written), bytes.count - written)
            }
            if count < 0 {
                if errno == EINTR { continue }
                return false
            }
            written += count
        }
        return true
    }
}

/// Why input could not be read, in words for a person.
struct InputError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
