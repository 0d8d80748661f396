/// A histogram of integers and their sum. Bucket `e` counts the values in (2^(e-1), 2^e].
///
/// Recording a value costs two additions and does not allocate. One owner records values, and copies may be read on any
/// thread.
public struct PowerHistogram: Hashable, Sendable {
    /// The count in each of the 65 buckets.
    public private(set) var counts = [UInt64](repeating: 0, count: 65)
    /// The sum of all recorded values. It wraps on overflow.
    public private(set) var sum: UInt64 = 0

    public init() {}

    /// Whether nothing was counted.
    public var isEmpty: Bool { self.counts.allSatisfy { $0 == 0 } }

    /// Counts `value`.
    public mutating func record(_ value: UInt64) {
        self.counts[Self.bucket(of: value)] &+= 1
        self.sum &+= value
    }

    /// Adds `count` values, whose total is `sum`, to the bucket with the upper bound 2^`exponent`.
    public mutating func add(count: UInt64, exponent: Int, sum: UInt64) {
        precondition((0...64).contains(exponent), "no bucket \(exponent)")
        self.counts[exponent] &+= count
        self.sum &+= sum
    }

    /// The values recorded since `earlier`, which must be an older copy of this histogram.
    public func since(_ earlier: PowerHistogram) -> PowerHistogram {
        var difference = PowerHistogram()
        for index in self.counts.indices { difference.counts[index] = self.counts[index] &- earlier.counts[index] }
        difference.sum = self.sum &- earlier.sum
        return difference
    }

    /// Sets all counts and the sum to zero.
    public mutating func reset() {
        for index in self.counts.indices { self.counts[index] = 0 }
        self.sum = 0
    }

    /// The bucket of `value`: the smallest `e` with `value` <= 2^e.
    public static func bucket(of value: UInt64) -> Int {
        value <= 1 ? 0 : 64 - (value - 1).leadingZeroBitCount
    }
}
