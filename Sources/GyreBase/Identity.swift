/// A point in the 64-bit space that keys and virtual nodes are hashed to (Dynamo §4.2).
public struct Token: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Set` and `Dictionary` call.
    public func _rawHashValue(seed: Int) -> Int { tableHash(self.rawValue, seed: seed) }

    /// The position, 0 to 2^64 − 1, clockwise.
    public let rawValue: UInt64

    @inlinable
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Sixteen hexadecimal digits.
    public var description: String { hexadecimal(self.rawValue) }

    /// Clockwise order, starting at zero.
    @inlinable
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The identity of a node. It lasts as long as the data directory, and does not depend on the node's address.
///
/// It is chosen at random when the data directory is created, and is never zero. Safe to use from any thread.
public struct NodeID: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The identity, 1 to 2^64 − 1.
    public let rawValue: UInt64

    @inlinable
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Reads sixteen hexadecimal digits, as `description` writes them; nil for anything else and for zero.
    public init?(hexadecimal text: some StringProtocol) {
        guard text.utf8.count == 16, let value = UInt64(text, radix: 16), value != 0 else { return nil }
        self.rawValue = value
    }

    /// Sixteen hexadecimal digits.
    public var description: String { hexadecimal(self.rawValue) }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Dictionary` and `Set` call.
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { tableHash(self.rawValue, seed: seed) }

    /// Numerical order, which all nodes use to break ties.
    @inlinable
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// `value` as sixteen lower-case hexadecimal digits.
public func hexadecimal(_ value: UInt64) -> String {
    String(unsafeUninitializedCapacity: 16) { digits in
        for place in 0..<16 {
            let digit = UInt8(truncatingIfNeeded: value >> (60 - 4 * place)) & 0xF
            digits[place] = digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
        }
        return 16
    }
}
