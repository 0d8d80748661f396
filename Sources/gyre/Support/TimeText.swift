import ArgumentParser
import GyreBase
import GyreExecutor

/// A human-readable duration, such as `500ms`, `1s`, `1.5s`, `5m`, `1h30m`, `7d` or `2 weeks`. A bare number means
/// seconds.
struct TimeText: ExpressibleByArgument, Hashable, Sendable {
    /// Always positive.
    let duration: Duration

    /// Whole milliseconds, at least 1.
    var milliseconds: UInt64 {
        let (seconds, attoseconds) = self.duration.components
        return max(1, UInt64(clamping: seconds) &* 1_000 &+ UInt64(clamping: attoseconds / 1_000_000_000_000_000))
    }

    /// Parses the forms above. Returns nil for invalid text, zero, or more than a hundred years.
    init?(argument: String) {
        guard let span = TimeSpan(parsing: argument) else { return nil }
        self.duration = .nanoseconds(span.nanoseconds)
    }
}

extension TimeText {
    init(seconds: Int) { self.duration = .seconds(seconds) }

    /// The text that the help shows when this duration is an option's default.
    var defaultValueDescription: String {
        self.milliseconds.isMultiple(of: 1_000) ? "\(self.milliseconds / 1_000)s" : "\(self.milliseconds)ms"
    }
}
