import Logging

extension StandardStreams {
    /// Creates the log handler for standard error. On a terminal it escapes control characters, because log lines
    /// contain text from other nodes.
    static func makeLogHandler(_ label: String) -> any LogHandler {
        self.isErrorTerminal
            ? StreamLogHandler(label: label, stream: TerminalLog()) : StreamLogHandler.standardError(label: label)
    }
}

/// Writes log messages to standard error when that is a terminal.
private struct TerminalLog: TextOutputStream {
    /// Writes one message, which ends with a newline.
    func write(_ message: String) {
        StandardStreams.writeError(message.last == "\n" ? String(message.dropLast()) : message)
    }
}
