import GyreBase
package import NIOCore

/// An FNV-1a hash over the 64-bit words of everything that happened in a run, in order.
///
/// Barring a collision, two runs with equal hashes took the same steps.
package struct TraceHash: Hashable, Sendable, CustomStringConvertible {
    /// The hash so far.
    package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    /// The hash of a run in which nothing happened.
    package init() {}

    /// Adds one word to the hash.
    package mutating func record(_ word: UInt64) { self.value = (self.value ^ word) &* 0x0000_0100_0000_01B3 }

    /// Adds the readable bytes of `bytes`, hashed into one word.
    package mutating func record(_ bytes: ByteBuffer) { self.record(StableHash.xxh3(bytes)) }

    /// Sixteen hexadecimal digits.
    package var description: String { hexadecimal(self.value) }
}
