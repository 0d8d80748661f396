/// The identity of a cluster, drawn at random when it is founded. Nodes with different IDs exchange nothing
/// (docs/internals/membership.md#cluster-identity).
public struct ClusterID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number, 1 to 2^64 − 1.
    public let rawValue: UInt64

    /// Wraps a number; nil for zero, which encodes a missing ID.
    public init?(rawValue: UInt64) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }

    /// Draws a new ID.
    public init(drawing random: inout SeededRandom) { self.rawValue = max(1, random.next()) }

    /// Reads sixteen hexadecimal digits, as `description` writes them; nil for anything else and for zero.
    public init?(hexadecimal text: some StringProtocol) {
        guard text.utf8.count == 16, text.allSatisfy(\.isHexDigit), let value = UInt64(text, radix: 16) else {
            return nil
        }
        self.init(rawValue: value)
    }

    /// Sixteen hexadecimal digits.
    public var description: String { hexadecimal(self.rawValue) }

    /// Numerical order. Of two proposed IDs, the larger one is kept.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The standard library then encodes the raw value, and refuses zero.
extension ClusterID: RawRepresentable, Codable {}
