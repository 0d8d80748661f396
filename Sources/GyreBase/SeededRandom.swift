/// The only source of randomness in the pure core. The same seed gives the same sequence on every machine.
///
/// The algorithm is SplitMix64 (Steele, Lea, Flood, OOPSLA 2014). Do not use it for secrets, or share it between
/// threads.
public struct SeededRandom: RandomNumberGenerator, Sendable {
    private var state: UInt64

    public init(seed: UInt64) { self.state = seed }

    /// The next 64 bits.
    public mutating func next() -> UInt64 {
        self.state &+= 0x9E37_79B9_7F4A_7C15
        return SeededRandom.mixed(self.state)
    }

    /// Derives an independent generator for the purpose `label`. Later draws from `self` do not affect it.
    public func split(_ label: StaticString) -> SeededRandom {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        label.withUTF8Buffer { bytes in
            for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
        }
        return SeededRandom(seed: SeededRandom.mixed(self.state ^ SeededRandom.mixed(hash)))
    }

    /// Derives a generator for item `index` of a group, such as the disks, clocks or clients.
    public func split(_ label: StaticString, index: UInt64) -> SeededRandom {
        SeededRandom(seed: SeededRandom.mixed(self.split(label).state &+ SeededRandom.mixed(index &+ 1)))
    }

    /// A whole number in `0..<bound`; `bound` must be positive. Unbiased to one part in 2^64.
    public mutating func below(_ bound: UInt64) -> UInt64 {
        precondition(bound > 0, "random number below 0")
        return self.next().multipliedFullWidth(by: bound).high
    }

    /// A whole number in `range`, both ends included.
    public mutating func within(_ range: ClosedRange<Int64>) -> Int64 {
        let width = UInt64(bitPattern: range.upperBound &- range.lowerBound)
        if width == .max { return Int64(bitPattern: self.next()) }
        return range.lowerBound &+ Int64(bitPattern: self.below(width + 1))
    }

    /// Returns true with probability `numerator` / `denominator`. Integers keep floating point out of the core.
    public mutating func chance(_ numerator: UInt64, in denominator: UInt64) -> Bool {
        self.below(denominator) < numerator
    }

    private static func mixed(_ value: UInt64) -> UInt64 {
        var z = value
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }
}
