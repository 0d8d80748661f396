import Crypto
package import NIOCore

/// The SHA-1 hash by which Redis identifies a script. It is not used for security.
package enum ScriptHash {
    /// Returns the hash as 40 hexadecimal digits.
    package static func of(_ text: ByteBuffer) -> String {
        Insecure.SHA1.hash(data: Array(text.readableBytesView)).map { byte in
            (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }.joined()
    }
}
