public import GyreBase

/// Detects jumps of the wall clock by comparing it with the monotonic clock. Expired values are removed permanently
/// from all replicas, so a clock that has jumped must not decide what has expired.
public struct ClockWatch: Sendable {
    /// The threshold above which a difference between the wall clock and the monotonic clock counts as a jump. It is a
    /// tenth of the delay before expired values are removed, or 12 s by default.
    private let jumpLeast: TimeSpan
    /// How long the clocks must agree, after startup or a jump, before the wall clock is trusted. The default is an
    /// hour.
    private let steadyLeast: TimeSpan

    private var anchor: Now

    /// The wall clock is not trusted at first, because a machine may boot with a wrong time that is soon corrected.
    /// `delay` is the delay before expired values are removed.
    public init(at now: Now, delay: TimeSpan = DeletionOptions().expiryDelay) {
        self.anchor = now
        self.jumpLeast = min(.seconds(60), delay / 10)
        // The period is capped, so that a long delay does not cause days of waiting after each restart.
        self.steadyLeast = delay < .seconds(120) ? TimeSpan(nanoseconds: delay.nanoseconds * 30) : .seconds(3_600)
    }

    /// Compares the clocks. Call this on every tick.
    public mutating func look(at now: Now) {
        let elapsed = now.instant.since(self.anchor.instant).wholeMilliseconds
        let shown = Int64(clamping: now.wall.milliseconds) - Int64(clamping: self.anchor.wall.milliseconds)
        if abs(shown - elapsed) > self.jumpLeast.wholeMilliseconds { self.anchor = now }
    }

    /// The wall time since which the wall clock has kept pace with the monotonic clock. The age of a value written
    /// since then is accurate, even if the wall clock itself is wrong.
    public var evenSince: WallTime { self.anchor.wall }

    /// Whether the wall clock can be trusted.
    public func isSteady(at now: Now) -> Bool { now.instant.since(self.anchor.instant) >= self.steadyLeast }
}
