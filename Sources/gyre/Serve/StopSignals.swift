import Dispatch
import Glibc
import Synchronization

/// Handles SIGTERM and SIGINT. The first signal requests a graceful stop, and the second ends the process immediately.
///
/// Signals are caught from the end of `init` until `cancel`.
final class StopSignals {
    private let sources: [any DispatchSourceSignal]
    private let seen: SeenSignals

    /// Arranges for the first signal to call `stop` in a new task. Returns only when the handlers are installed,
    /// because a supervisor may send a signal as soon as it reads the `ready` line.
    init(_ stop: @escaping @Sendable (Int32) async -> Void) async {
        let seen = SeenSignals()
        self.seen = seen
        let queue = DispatchQueue(label: "gyre.signals")
        self.sources = [SIGTERM, SIGINT].map { number in
            let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
            source.setEventHandler {
                guard seen.count.wrappingAdd(1, ordering: .relaxed).newValue == 1 else { _exit(128 + number) }
                Task { await stop(number) }
            }
            return source
        }
        for source in self.sources {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                source.setRegistrationHandler { continuation.resume() }
                source.resume()
            }
        }
    }

    /// Whether a stop was requested.
    var hasReceived: Bool { self.seen.count.load(ordering: .relaxed) > 0 }

    /// Stops handling the signals.
    func cancel() { for source in self.sources { source.cancel() } }

    private final class SeenSignals: Sendable {
        let count = Atomic<Int>(0)
    }
}
