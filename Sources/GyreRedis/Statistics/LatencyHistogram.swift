public import GyreBase

/// A histogram of latencies from 1 µs to 68 s, with buckets that are at most 6.25 % wide. Recording does not allocate.
///
/// As in HdrHistogram, each power of two of microseconds has linear buckets. There are sixteen, which gives about one
/// and a half significant digits.
public struct LatencyHistogram: Sendable {
    private static let stepsBits = 4
    private static let powers = 23
    private var counts: [UInt64]
    /// The number of recorded latencies.
    public private(set) var count: UInt64 = 0
    /// The sum of all latencies in microseconds. It wraps on overflow.
    private(set) var sumMicroseconds: UInt64 = 0

    public init() { self.counts = [UInt64](repeating: 0, count: (Self.powers + 1) << Self.stepsBits) }

    /// Records a latency the given number of times.
    public mutating func record(_ span: TimeSpan, times: UInt64 = 1) {
        let microseconds = UInt64(clamping: span.nanoseconds / 1_000)
        self.counts[Self.bucket(of: microseconds)] &+= times
        self.count &+= times
        self.sumMicroseconds &+= UInt64(clamping: span.nanoseconds) &* times / 1_000
    }

    /// Returns the upper bound in microseconds of the bucket that contains the quantile `perMille` / 1,000, or 0 if the
    /// histogram is empty.
    public func quantileMicroseconds(perMille: UInt64) -> UInt64 {
        guard self.count > 0 else { return 0 }
        let rank = max(1, (self.count * perMille + 999) / 1_000)
        var seen: UInt64 = 0
        for (index, count) in self.counts.enumerated() where count > 0 {
            seen += count
            if seen >= rank { return Self.upperBound(of: index) }
        }
        return Self.upperBound(of: self.counts.count - 1)
    }

    public mutating func reset() {
        for index in self.counts.indices { self.counts[index] = 0 }
        self.count = 0
        self.sumMicroseconds = 0
    }

    /// Adds the counts of another histogram.
    public mutating func merge(_ other: LatencyHistogram) {
        guard other.count > 0 else { return }
        for index in self.counts.indices { self.counts[index] &+= other.counts[index] }
        self.count &+= other.count
        self.sumMicroseconds &+= other.sumMicroseconds
    }

    /// The histogram with one bucket per power of two of microseconds, for export.
    public var powers: PowerHistogram {
        var powers = PowerHistogram()
        // Add 1 to each upper bound, because latencies were rounded down to whole microseconds.
        for (index, count) in self.counts.enumerated() where count > 0 {
            powers.add(count: count, exponent: PowerHistogram.bucket(of: Self.upperBound(of: index) + 1), sum: 0)
        }
        powers.add(count: 0, exponent: 0, sum: self.sumMicroseconds)
        return powers
    }

    static func bucket(of microseconds: UInt64) -> Int {
        let steps: UInt64 = 1 << Self.stepsBits
        if microseconds < steps { return Int(microseconds) }
        let power = 63 - microseconds.leadingZeroBitCount - Self.stepsBits
        if power >= Self.powers { return (Self.powers + 1) << Self.stepsBits - 1 }
        return (power + 1) << Self.stepsBits + Int((microseconds >> UInt64(power)) - steps)
    }

    static func upperBound(of bucket: Int) -> UInt64 {
        let steps = 1 << Self.stepsBits
        if bucket < steps { return UInt64(bucket) }
        let power = bucket >> Self.stepsBits - 1
        return (UInt64(bucket & (steps - 1) + steps + 1) << UInt64(power)) - 1
    }
}
