import Glibc
import GyreImportExport
import GyreReports
import GyreSystem
import NIOCore

/// Standard input, output and error, without Foundation. All text output goes through this type. Control characters are
/// escaped on a terminal, and written unchanged to a pipe or file.
enum StandardStreams {
    /// Opens /dev/null for each standard descriptor that is closed. Otherwise a socket or a file of the store could get
    /// that descriptor and receive the process's output. Call this before anything else is opened.
    static func openMissing() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            // `open` returns the lowest free descriptor, which is this one. It is write-only, so that reading a closed
            // standard input still fails instead of returning empty input.
            _ = open("/dev/null", O_WRONLY)
        }
    }

    /// Whether standard output is a terminal.
    static let isTerminal = isatty(STDOUT_FILENO) == 1
    /// Whether standard error is a terminal.
    static let isErrorTerminal = isatty(STDERR_FILENO) == 1
    /// Whether a terminal can move its cursor.
    static let canMoveCursor = getenv("TERM").map { String(cString: $0) } != "dumb"

    /// The width of the terminal, or nil if standard output is not a terminal.
    static var columns: Int? {
        guard self.isTerminal else { return nil }
        var size = winsize()
        // Some terminals do not know their size.
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else { return 80 }
        return Int(size.ws_col)
    }

    /// Escapes `text` if standard output is a terminal.
    static func shown(_ text: String) -> String { self.isTerminal ? TerminalText.escaped(text) : text }

    /// Writes all of `bytes` to standard output without escaping, even on a terminal. A closed pipe ends the process
    /// quietly, as `head` expects.
    static func write(_ bytes: some Sequence<UInt8>) {
        guard !self.writeAll(Array(bytes), to: STDOUT_FILENO) else { return }
        Glibc.exit(errno == EPIPE ? 0 : 74)
    }

    /// Writes a document to standard output, one piece at a time.
    static func write(_ document: ValuesDocument) {
        var buffer = ByteBuffer()
        for index in 0..<document.pieceCount {
            buffer.clear()
            document.write(piece: index, into: &buffer)
            guard self.isTerminal else {
                self.write(buffer.readableBytesView)
                continue
            }
            self.write(TerminalText.escaped(String(buffer: buffer), keeping: ["\n"]).utf8)
        }
    }

    /// Writes a line to standard output.
    static func writeLine(_ line: String) { self.write((self.shown(line) + "\n").utf8) }

    /// Writes each line of `lines` to standard output.
    static func write(lines: String) {
        for line in lines.split(separator: "\n", omittingEmptySubsequences: false) { self.writeLine(String(line)) }
    }

    /// Writes a line to standard error. In a node, the line is queued behind the log.
    static func writeError(_ line: String) {
        if LogQueue.shared.isStarted { LogQueue.shared.append(line) } else { self.writeErrorDirectly(line) }
    }

    /// Writes a line to standard error, and blocks until that is done.
    static func writeErrorDirectly(_ line: String) {
        self.writeErrorText((self.isErrorTerminal ? TerminalText.escaped(line) : line) + "\n")
    }

    /// Writes each line of `lines` to standard error.
    static func writeError(lines: String) {
        for line in lines.split(separator: "\n", omittingEmptySubsequences: false) { self.writeError(String(line)) }
    }

    /// Writes `text` to standard error without escaping or a newline. Write errors are ignored, because they do not
    /// change the outcome of the command or its exit code.
    static func writeErrorText(_ text: String) { _ = self.writeAll(Array(text.utf8), to: STDERR_FILENO) }

    /// Reads a whole file, or standard input for `-`. Throws if it is larger than `bytesMax`.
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

    /// Reads a text file like `read`, in the encodings that `TextFile` accepts.
    static func readText(_ path: String, bytesMax: Int) throws(CommandFailure) -> String {
        do { return try TextFile.read(path, bytesMax: bytesMax) } catch {
            if case .notText = error { throw CommandFailure(.usage, "\(error)") }
            throw CommandFailure(.inputOutput, "\(error)")
        }
    }

    /// Returns whether all bytes were written. On failure, `errno` has the cause.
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
