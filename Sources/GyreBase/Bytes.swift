/// Why bytes from a client, a peer or the disk could not be decoded.
///
/// Throwing this error does not allocate, because a decoder may throw it a million times a second.
public enum DecodeError: Error, Equatable, Sendable {
    /// The bytes end before the value does.
    case truncated
    /// A variable-length integer that is longer than needed or does not fit 64 bits.
    case malformedInteger
    /// A length above its limit.
    case tooLong(bytes: UInt64, bytesMax: UInt64)
    /// A count above its limit.
    case tooMany(count: UInt64, countMax: UInt64)
    /// The field named `field` has an invalid value.
    case invalid(field: StaticString)
    /// Bytes left over after the value.
    case trailing(bytes: Int)
    /// A checksum that does not match.
    case checksumMismatch

    public static func == (a: DecodeError, b: DecodeError) -> Bool {
        switch (a, b) {
        case (.truncated, .truncated), (.malformedInteger, .malformedInteger): true
        case (.checksumMismatch, .checksumMismatch): true
        case (.tooLong(let x, let y), .tooLong(let z, let w)): x == z && y == w
        case (.tooMany(let x, let y), .tooMany(let z, let w)): x == z && y == w
        case (.invalid(let x), .invalid(let y)): x.description == y.description
        case (.trailing(let x), .trailing(let y)): x == y
        default: false
        }
    }
}

extension DecodeError: CustomStringConvertible {
    /// The cause in one clause, for logs and error messages.
    public var description: String {
        switch self {
        case .truncated: "the data is truncated"
        case .malformedInteger: "an integer is malformed"
        case .tooLong(let bytes, let bytesMax): "a length of \(bytes) bytes exceeds the limit of \(bytesMax)"
        case .tooMany(let count, let countMax): "a count of \(count) exceeds the limit of \(countMax)"
        case .invalid(let field): "the field '\(field)' is invalid"
        case .trailing(let bytes): "the data ends with \(bytes) unexpected \(bytes == 1 ? "byte" : "bytes")"
        case .checksumMismatch: "the checksum does not match"
        }
    }
}
