import Dispatch
import Glibc
import GyreReports
import Logging
import Synchronization

/// Writes the log of a node to standard error on a separate thread, so that a stalled disk or a full pipe cannot block
/// the node. Lines that do not fit in the queue are dropped, and counted in a later line.
///
/// Sendable: a lock protects the buffer.
final class LogQueue: Sendable {
    private struct State {
        var isStarted = false
        var lines: [String] = []
        /// The size of all unwritten lines, including those that the thread has already taken.
        var bytes = 0
        var droppedCount = 0
        var isScheduled = false
    }

    /// Passes each message of a log handler to `consume` without its final newline.
    private struct Stream: TextOutputStream {
        let consume: @Sendable (String) -> Void

        func write(_ message: String) { self.consume(message.last == "\n" ? String(message.dropLast()) : message) }
    }

    static let shared = LogQueue()

    private static let label = "gyre"
    /// The maximum total size of the unwritten lines.
    private static let bytesMax = 1 << 20
    /// How long `flush` waits for a log that cannot be written.
    private static let flushTimeout = DispatchTimeInterval.seconds(2)
    private static let appendTimeout = DispatchTimeInterval.milliseconds(10)

    private let queue = DispatchQueue(label: "gyre.log")
    private let state = Mutex(State())

    /// Whether the process runs a node. All output to standard error must then use this queue, to keep its order.
    var isStarted: Bool { self.state.withLock { $0.isStarted } }

    /// Returns a logger that writes to the queue. The queue is flushed when the process exits.
    func start() -> Logger {
        self.state.withLock { $0.isStarted = true }
        atexit { LogQueue.shared.flush() }
        return Self.makeLogger { self.append($0) }
    }

    /// Queues a line, or drops it if the queue is full. Unless the log is already behind, it waits briefly for the
    /// write, so that the last lines before a crash are not lost.
    func append(_ line: String) {
        let (mustSchedule, isBehind) = self.state.withLock { state in
            let isBehind = state.bytes > 0
            if state.bytes + line.utf8.count <= Self.bytesMax {
                state.lines.append(line)
                state.bytes += line.utf8.count
            } else {
                state.droppedCount += 1
            }
            defer { state.isScheduled = true }
            return (!state.isScheduled, isBehind)
        }
        if mustSchedule { self.queue.async { self.drain() } }
        if !isBehind { self.flush(timeout: Self.appendTimeout) }
    }

    /// Blocks until the queued lines are written, but not for longer than `timeout`.
    func flush(timeout: DispatchTimeInterval = LogQueue.flushTimeout) {
        let written = DispatchSemaphore(value: 0)
        self.queue.async { written.signal() }
        _ = written.wait(timeout: .now() + timeout)
    }

    /// Writes a line to standard output after the queued lines. It returns immediately, because both streams often go to
    /// the same place.
    func announce(_ line: String) {
        DispatchQueue(label: "gyre.output").async {
            self.flush()
            StandardStreams.writeLine(line)
        }
    }

    private func drain() {
        let (lines, droppedCount) = self.state.withLock { state in
            defer {
                state.lines = []
                state.droppedCount = 0
                state.isScheduled = false
            }
            return (state.lines, state.droppedCount)
        }
        for line in lines {
            StandardStreams.writeErrorDirectly(line)
            self.state.withLock { $0.bytes -= line.utf8.count }
        }
        guard droppedCount > 0 else { return }
        let log = Self.makeLogger { StandardStreams.writeErrorDirectly($0) }
        log.warning("dropped \(countText(droppedCount, "log line")), because standard error was blocked or too slow")
    }

    private static func makeLogger(_ consume: @escaping @Sendable (String) -> Void) -> Logger {
        Logger(label: Self.label) { StreamLogHandler(label: $0, stream: Stream(consume: consume)) }
    }
}
