import GyreClient
import GyreReports

/// Shows what `look` gives at the beginning of every interval, until somebody asks it to stop. A cluster that does not answer is shown as such and
/// looked at again, because an outage is when people watch.
func keepShowing(
    every interval: Duration, json: Bool, _ look: @escaping @Sendable () async throws -> [String]
) async throws {
    let work = Task {
        var screen = WatchScreen(
            isRedrawn: StandardStreams.isTerminal && StandardStreams.canMoveCursor && !json, gap: json ? "" : "\n")
        var next = ContinuousClock.now
        while !Task.isCancelled {
            let lines: [String]
            do { lines = try await look() } catch let error as GyreError {
                lines = [json ? error.commandJSON.line : "gyre: \(error.commandText)"]
            }
            if Task.isCancelled { break }
            // One write each: a reader sees whole pictures, and one that went away ends the process quietly.
            StandardStreams.write(screen.picture(lines.map(StandardStreams.shown)).utf8)
            // A look that took longer than the interval leaves the next ones where they were, instead of in a heap.
            while next <= .now { next += interval }
            try? await Task.sleep(until: next)
        }
    }
    let signals = await StopSignals { _ in work.cancel() }
    defer { signals.cancel() }
    try await work.value
}
