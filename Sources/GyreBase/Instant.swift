/// Time since the process (or the simulated world) started, on the injected monotonic clock.
///
/// The resolution is one nanosecond, and the range is 292 years.
public struct Instant: Hashable, Comparable, Sendable {
    /// Nanoseconds since the start; never negative in practice, but signed so that subtraction is safe.
    public let nanoseconds: Int64

    /// The time at which the process or the simulation started.
    @inlinable
    public static var start: Instant { Instant(nanoseconds: 0) }
    /// Later than every instant that a clock shows.
    public static let distantFuture = Instant(nanoseconds: .max)

    @inlinable
    public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    /// The instant `span` later; saturates instead of overflowing.
    @inlinable
    public func advanced(by span: TimeSpan) -> Instant {
        let (sum, overflow) = self.nanoseconds.addingReportingOverflow(span.nanoseconds)
        return Instant(nanoseconds: overflow ? (span.nanoseconds > 0 ? .max : .min) : sum)
    }

    /// The span from `earlier` to `self`; negative when `earlier` is later; saturates.
    @inlinable
    public func since(_ earlier: Instant) -> TimeSpan {
        let (difference, overflow) = self.nanoseconds.subtractingReportingOverflow(earlier.nanoseconds)
        return TimeSpan(nanoseconds: overflow ? (self.nanoseconds > 0 ? .max : .min) : difference)
    }

    /// Chronological order.
    @inlinable
    public static func < (a: Self, b: Self) -> Bool { a.nanoseconds < b.nanoseconds }
}

/// A length of time in whole nanoseconds.
///
/// It is one machine word, whereas `Duration` is 128 bits wide. This matters because every request carries several.
public struct TimeSpan: Hashable, Comparable, Sendable {
    /// The length; may be negative.
    public let nanoseconds: Int64

    @inlinable
    public static var zero: TimeSpan { TimeSpan(nanoseconds: 0) }

    @inlinable
    public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    /// `count` microseconds; saturates.
    @inlinable
    public static func microseconds(_ count: Int64) -> TimeSpan { TimeSpan(count, unit: 1_000) }
    /// `count` milliseconds; saturates.
    @inlinable
    public static func milliseconds(_ count: Int64) -> TimeSpan { TimeSpan(count, unit: 1_000_000) }
    /// `count` seconds; saturates.
    @inlinable
    public static func seconds(_ count: Int64) -> TimeSpan { TimeSpan(count, unit: 1_000_000_000) }

    @inlinable
    init(_ count: Int64, unit: Int64) {
        let (product, overflow) = count.multipliedReportingOverflow(by: unit)
        self.nanoseconds = overflow ? (count > 0 ? .max : .min) : product
    }

    public static func + (a: Self, b: Self) -> Self { Self(nanoseconds: a.nanoseconds + b.nanoseconds) }
    public static func * (span: Self, factor: Int64) -> Self { Self(nanoseconds: span.nanoseconds * factor) }
    public static func / (span: Self, divisor: Int64) -> Self { Self(nanoseconds: span.nanoseconds / divisor) }
    public static prefix func - (span: Self) -> Self { Self(nanoseconds: -span.nanoseconds) }

    /// Whole milliseconds, rounded towards zero.
    @inlinable
    public var wholeMilliseconds: Int64 { self.nanoseconds / 1_000_000 }
    /// The length in seconds. Use it only for display and metrics.
    public var seconds: Double { Double(self.nanoseconds) / 1e9 }

    /// Shorter first.
    @inlinable
    public static func < (a: Self, b: Self) -> Bool { a.nanoseconds < b.nanoseconds }
}

/// Wall-clock time, in milliseconds since 1970-01-01T00:00Z.
///
/// Wall clocks never determine which write replaces which (docs/ARCHITECTURE.md). They provide timestamps and expiry
/// times (TTL).
public struct WallTime: Codable, Hashable, Comparable, Sendable {
    /// Milliseconds since the epoch.
    public let milliseconds: UInt64

    @inlinable
    public init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    /// Chronological order.
    @inlinable
    public static func < (a: Self, b: Self) -> Bool { a.milliseconds < b.milliseconds }
}

/// A reading of the monotonic and wall clocks. The shell takes one for each input.
public struct Now: Hashable, Sendable {
    /// The monotonic time, used for deadlines, probes and hedged requests.
    public let instant: Instant
    /// The wall-clock time, used only for hybrid time and expiry.
    public let wall: WallTime

    public init(instant: Instant, wall: WallTime) {
        self.instant = instant
        self.wall = wall
    }
}
