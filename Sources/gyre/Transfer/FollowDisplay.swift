import GyreBackup
import GyreReports
import Synchronization

/// The status line of `gyre import --follow`, which `Follower` updates after each round of copying. It stops showing
/// "in sync" as soon as that is no longer proven. Thread-safe.
final class FollowDisplay: Sendable {
    /// The state of the copy relative to the source.
    enum Finding: Equatable {
        case inSync
        /// No difference is known, but no recent round has proven that the copy is in sync.
        case unconfirmed
        /// Changes are being copied.
        case behind
        /// The import cannot catch up, for this reason.
        case blocked(String)
    }

    private struct State {
        var finding = Finding.behind
        var updatedAt = ContinuousClock.now
        /// All that was written to the source before this instant has been copied.
        var copiedUpTo: ContinuousClock.Instant
        var copiedCount = 0
        /// When "in sync" was last printed, and whether it is still the last line.
        var inSyncShownAt: ContinuousClock.Instant?
        var showsInSync = false
    }

    /// The minimum time for which "in sync" is shown, so that the user can read it. A difference replaces it
    /// immediately.
    private static let displayTimeMin = Duration.seconds(1)
    /// The maximum time for which "in sync" is shown while a round is in progress.
    private static let staleTime = Duration.seconds(2)

    private let meter: WorkMeter
    private let state: Mutex<State>

    init(_ meter: WorkMeter, copiedUpTo: ContinuousClock.Instant) {
        self.meter = meter
        self.state = Mutex(State(copiedUpTo: copiedUpTo))
    }

    /// Records the end of a round. `copiedUpTo` is nil unless the round proves that all earlier writes were copied.
    func advance(copiedUpTo: ContinuousClock.Instant?, copiedCount: Int) {
        self.state.withLock { state in
            state.copiedUpTo = copiedUpTo ?? state.copiedUpTo
            state.copiedCount = copiedCount
        }
    }

    func show(_ finding: Finding) {
        self.state.withLock { state in
            state.finding = finding
            state.updatedAt = .now
            self.render(&state)
        }
    }

    /// Keeps the line up to date while a round is slow or the server does not respond. Runs until its task is
    /// cancelled.
    func keepFresh() async {
        // The sleep fails only when the task is cancelled.
        while (try? await Task.sleep(for: .milliseconds(250))) != nil {
            self.state.withLock { state in
                guard .now - state.updatedAt >= Self.staleTime else { return }
                if state.finding == .inSync { state.finding = .unconfirmed }
                self.render(&state)
            }
        }
    }

    private func render(_ state: inout State) {
        let isRecentlyShown = state.inSyncShownAt.map { .now - $0 < Self.displayTimeMin } ?? false
        if state.finding == .unconfirmed, state.showsInSync, isRecentlyShown { return }
        let age = ContinuousClock.now - state.copiedUpTo
        let copied = "\(countText(state.copiedCount, "key")) copied"
        let text =
            switch state.finding {
            case .inSync: "in sync, \(copied)"
            case .unconfirmed: "no differences as of \(age.components.seconds) s ago, \(copied)"
            case .behind: "lag \(Int(age / .milliseconds(1))) ms, \(copied)"
            case .blocked(let reason): reason
            }
        let isInSync = state.finding == .inSync
        let isUrgent = isInSync ? !state.showsInSync && !isRecentlyShown : state.showsInSync
        self.meter.show(isUrgent: isUrgent) { _ in
            state.showsInSync = isInSync
            if isInSync { state.inSyncShownAt = .now }
            return "following: \(text)"
        }
    }
}
