import GyreClient
import GyreReports

/// Prints the result of `look` once per interval, until SIGINT or SIGTERM. If the cluster does not respond, the error
/// is shown and polling continues, because operators need this display most during an outage.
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
            // One write per frame, so a reader sees whole frames. A closed pipe ends the process quietly.
            StandardStreams.write(screen.picture(lines.map(StandardStreams.shown)).utf8)
            // If a poll took longer than the interval, skip the missed ticks instead of running them in a burst.
            while next <= .now { next += interval }
            try? await Task.sleep(until: next)
        }
    }
    let signals = await StopSignals { _ in work.cancel() }
    defer { signals.cancel() }
    try await work.value
}
