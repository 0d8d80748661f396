package import GyreBase
package import NIOCore

/// Why text or bytes cannot name a user.
package enum UserNameError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Empty, or longer than the limit.
    case length(bytes: Int, bytesMax: Int)
    /// Not valid UTF-8, or with a character that no name has.
    case character

    /// For a person.
    package var description: String {
        switch self {
        case .length(let bytes, let bytesMax): "a user name must be 1 to \(bytesMax) bytes long, not \(bytes)"
        case .character: "a user name must be UTF-8 text without spaces, control characters or colons"
        }
    }
}

/// What a user is called: 1 to 64 bytes of UTF-8 without white space, control characters and `:`, which parts name and secret in HTTP.
///
/// Names are compared by their bytes, not as Swift compares text: two that only look alike are two users. Pure value with bytes of its own;
/// safe from any thread.
package struct UserName: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The longest name in bytes.
    package static let bytesMax = 64

    /// The bytes, valid UTF-8.
    package let bytes: ByteBuffer

    /// Checks and copies, so that a name that is kept does not keep the message alive that brought it.
    package init(_ bytes: ByteBuffer) throws(UserNameError) {
        guard (1...Self.bytesMax).contains(bytes.readableBytes) else {
            throw .length(bytes: bytes.readableBytes, bytesMax: Self.bytesMax)
        }
        guard let text = String(validating: bytes.readableBytesView, as: UTF8.self),
            !text.unicodeScalars.contains(where: Self.isBarred)
        else { throw .character }
        self.bytes = ByteBuffer(bytes: bytes.readableBytesView)
    }

    /// The name that is written so.
    package init(_ text: String) throws(UserNameError) { try self.init(ByteBuffer(string: text)) }

    /// The name as text.
    package var description: String { String(buffer: self.bytes) }

    /// In the order of the bytes.
    package static func < (a: Self, b: Self) -> Bool {
        a.bytes.readableBytesView.lexicographicallyPrecedes(b.bytes.readableBytesView)
    }

    /// White space, control characters, also those that only turn text around or show nothing, and the colon.
    ///
    /// A list of our own: that of the Unicode tables grows with the compiler, and then one program would refuse the records of another.
    static func isBarred(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x00...0x20, 0x3A, 0x7F...0xA0, 0xAD, 0x61C, 0x1680, 0x180E, 0x2000...0x200F, 0x2028...0x202F,
            0x205F...0x206F, 0x3000, 0xFEFF, 0xFFF9...0xFFFB:
            true
        default: false
        }
    }

    /// Appends the bytes, counted.
    package func encode(into buffer: inout ByteWriter) { buffer.writeCounted(self.bytes) }

    /// Reads what `encode` wrote.
    package init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bytes = try buffer.readCounted(bytesMax: Self.bytesMax)
        do { try self.init(bytes) } catch { throw .invalid(field: "user name") }
    }
}
