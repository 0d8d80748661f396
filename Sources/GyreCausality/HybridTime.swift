public import GyreBase

/// A timestamp from a hybrid logical clock (Kulkarni et al., OPODIS 2014). It is close to the wall clock, but later
/// than every timestamp that its node had seen.
///
/// It is shown to users, and orders values in buckets with `conflicts=lww`. In other buckets it never decides which
/// sibling is kept. Safe to use from any thread.
public struct HybridTime: Hashable, Comparable, Sendable {
    /// Milliseconds since the epoch in the upper 48 bits, the logical part in the lower 16.
    public let rawValue: UInt64

    /// The largest number of milliseconds that fits 48 bits, in the year 10889.
    public static let millisecondsMax: UInt64 = (1 << 48) - 1
    /// The earliest timestamp.
    public static let zero = HybridTime(rawValue: 0)

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Creates a timestamp from a wall-clock time, which is clamped to 48 bits, and a logical part.
    public init(wall: WallTime, logical: UInt16) {
        self.rawValue = min(wall.milliseconds, Self.millisecondsMax) << 16 | UInt64(logical)
    }

    /// The wall-clock part.
    public var wall: WallTime { WallTime(milliseconds: self.rawValue >> 16) }
    /// The logical part, which orders timestamps within one millisecond.
    public var logical: UInt16 { UInt16(truncatingIfNeeded: self.rawValue) }

    /// Orders by wall-clock part, then by logical part.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The hybrid logical clock of one node (Kulkarni et al., OPODIS 2014, figure 5).
///
/// Each `tick` is later than all earlier ticks and accepted observations, even if the wall clock is set back.
///
/// There are two differences from the paper. An overflow of the logical part carries into the milliseconds instead of
/// waiting for the wall clock. A clock that is ahead of the wall clock keeps advancing with elapsed time instead of
/// counting logical steps. Two nodes that observed the same timestamp therefore advance together, and their later
/// timestamps follow real time.
public struct HybridClock: Sendable {
    /// The latest timestamp that was issued or accepted.
    public private(set) var last: HybridTime
    /// A reference point. While the clock is ahead of the wall clock, its time is `ahead.wall` plus the time that has
    /// elapsed since `ahead.instant`.
    private var ahead = Now(instant: .start, wall: WallTime(milliseconds: 0))

    /// How far ahead of the wall clock a timestamp may be. A later one comes from a faulty clock, and must not pull the
    /// cluster's clocks forward.
    public static let driftMax = TimeSpan.seconds(3_600)
    /// While the clock is ahead, it loses one millisecond in every `slowness`, so that the wall clock catches up.
    private static let slowness: Int64 = 1_000

    /// Creates a clock that continues after the timestamp `last`.
    public init(resumingAfter last: HybridTime = .zero) { self.last = last }

    /// Returns a timestamp later than all previous ones. The clock stops only at the end of its range, in the year
    /// 10889. It is reset if the wall clock was set back by more than `driftMax`.
    public mutating func tick(at now: Now) -> HybridTime {
        var wall = self.wall(at: now)
        if self.last.wall > wall {
            if self.isPlausible(self.last, at: now) {
                wall = self.last.wall
                self.ahead = Now(instant: now.instant, wall: wall)
            } else {
                self.last = .zero
            }
        }
        self.last = max(HybridTime(wall: wall, logical: 0), self.last.next)
        return self.last
    }

    /// Records another node's timestamp, so that the next `tick` is later.
    ///
    /// - Returns: false if `time` was ignored because it is more than `driftMax` ahead of the wall clock.
    @discardableResult
    public mutating func observe(_ time: HybridTime, at now: Now) -> Bool {
        if time <= self.last { return true }
        guard self.isPlausible(time, at: now) else { return false }
        if time.wall > self.wall(at: now) { self.ahead = Now(instant: now.instant, wall: time.wall) }
        self.last = time
        return true
    }

    /// The wall clock, or the time extrapolated from `ahead` if that is later and plausible.
    private func wall(at now: Now) -> WallTime {
        let passed = max(0, now.instant.since(self.ahead.instant).wholeMilliseconds)
        let (reached, overflow) = self.ahead.wall.milliseconds.addingReportingOverflow(
            UInt64(passed - passed / Self.slowness))
        let ahead = WallTime(milliseconds: overflow ? .max : reached)
        return ahead > now.wall && self.isPlausible(HybridTime(wall: ahead, logical: 0), at: now) ? ahead : now.wall
    }

    private func isPlausible(_ time: HybridTime, at now: Now) -> Bool {
        let (limit, overflow) = now.wall.milliseconds.addingReportingOverflow(
            UInt64(Self.driftMax.wholeMilliseconds))
        return overflow || time.wall.milliseconds <= limit
    }
}
