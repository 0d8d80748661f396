import GyreBackup
import GyreReports
import Synchronization

/// Shows the progress of a backup, restore, import or export on standard error. On a terminal, it redraws one line.
/// Otherwise it prints one line per second.
final class WorkMeter: BackupMeter {
    private struct State {
        let start = ContinuousClock.now
        var lastLine = ContinuousClock.now
        var isShown = false
        /// The first progress report since the last message, from which the remaining time is estimated. Earlier time
        /// was spent waiting, or on other work.
        var baseline: Baseline?
    }

    private struct Baseline {
        let time = ContinuousClock.now
        let done: Int
    }

    private let isQuiet: Bool
    private let isTerminal = StandardStreams.isErrorTerminal
    private let state = Mutex(State())

    init(isQuiet: Bool) { self.isQuiet = isQuiet }

    /// Prints a message, unless the meter is quiet.
    func say(_ text: String) {
        if !self.isQuiet { self.warn(text) }
    }

    /// Prints a message even if the meter is quiet, as it is with `--json`.
    func warn(_ text: String) {
        self.end()
        self.state.withLock { $0.baseline = nil }
        StandardStreams.writeError(text)
    }

    func show(_ progress: BackupProgress) {
        let baseline = self.state.withLock { state -> Baseline in
            if let baseline = state.baseline, baseline.done < progress.done { return baseline }
            let baseline = Baseline(done: progress.done)
            state.baseline = baseline
            return baseline
        }
        self.show { _ in
            let text = "\(progress.done)/\(progress.planned) partitions, \(countText(progress.keys, "key"))"
            guard progress.done > baseline.done else { return text }
            let elapsed = (ContinuousClock.now - baseline.time) / .seconds(1)
            let left = elapsed / Double(progress.done - baseline.done) * Double(progress.planned - progress.done)
            return text + ", \(UInt64(left.rounded(.up))) s left"
        }
    }

    /// Shows the text that `line` returns for the seconds elapsed since the start. Updates are rate-limited unless
    /// `isUrgent` is set.
    func show(isUrgent: Bool = false, _ line: (Double) -> String) {
        guard !self.isQuiet else { return }
        self.state.withLock { state in
            let now = ContinuousClock.now
            guard isUrgent || now - state.lastLine >= (self.isTerminal ? .milliseconds(100) : .seconds(1)) else {
                return
            }
            state.lastLine = now
            let text = line((now - state.start) / .seconds(1))
            if self.isTerminal {
                StandardStreams.writeErrorText("\r\(text)\u{1B}[K")
                state.isShown = true
            } else {
                StandardStreams.writeError(text)
            }
        }
    }

    /// Erases the progress line from the terminal.
    func end() {
        self.state.withLock { state in
            guard state.isShown else { return }
            state.isShown = false
            StandardStreams.writeErrorText("\r\u{1B}[K")
        }
    }
}
