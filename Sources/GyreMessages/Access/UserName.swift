public import GyreBase
public import NIOCore

/// Why a user name is invalid.
public enum UserNameError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Empty, or longer than the limit.
    case length(bytes: Int, bytesMax: Int)
    /// The name is not valid UTF-8, or contains a forbidden character.
    case character

    public var description: String {
        switch self {
        case .length(let bytes, let bytesMax): "a user name must be 1 to \(bytesMax) bytes long, not \(bytes)"
        case .character: "a user name must be UTF-8 text without spaces, control characters or colons"
        }
    }
}

/// A user name: 1 to 64 bytes of UTF-8 without white space, control characters or `:`. HTTP uses the colon to separate
/// the name from the secret.
///
/// Names are compared bytewise, unlike Swift strings, so two names that only look alike are different users.
public struct UserName: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The longest name in bytes.
    public static let bytesMax = 64

    /// The bytes, valid UTF-8.
    public let bytes: ByteBuffer

    /// Validates and copies `bytes`, so that a stored name does not retain the message that contained it.
    public init(_ bytes: ByteBuffer) throws(UserNameError) {
        guard (1...Self.bytesMax).contains(bytes.readableBytes) else {
            throw .length(bytes: bytes.readableBytes, bytesMax: Self.bytesMax)
        }
        guard let text = String(validating: bytes.readableBytesView, as: UTF8.self),
            !text.unicodeScalars.contains(where: Self.isBarred)
        else { throw .character }
        self.bytes = ByteBuffer(bytes: bytes.readableBytesView)
    }

    public init(_ text: String) throws(UserNameError) { try self.init(ByteBuffer(string: text)) }

    public var description: String { String(buffer: self.bytes) }

    /// Compares names bytewise.
    public static func < (a: Self, b: Self) -> Bool {
        a.bytes.readableBytesView.lexicographicallyPrecedes(b.bytes.readableBytesView)
    }

    /// Whether a character is forbidden in names: white space, control, bidirectional and invisible characters, and the
    /// colon.
    ///
    /// The list is hard-coded because Swift's Unicode tables change between compiler versions. If it used those tables,
    /// one build could reject a name that another build has stored.
    static func isBarred(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x00...0x20, 0x3A, 0x7F...0xA0, 0xAD, 0x61C, 0x1680, 0x180E, 0x2000...0x200F, 0x2028...0x202F,
            0x205F...0x206F, 0x3000, 0xFEFF, 0xFFF9...0xFFFB:
            true
        default: false
        }
    }

    /// Appends the name with a length prefix.
    public func encode(into buffer: inout ByteWriter) { buffer.writeCounted(self.bytes) }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bytes = try buffer.readCounted(bytesMax: Self.bytesMax)
        do { try self.init(bytes) } catch { throw .invalid(field: "user name") }
    }
}
