/// The text of a PEM file in the strict layout of RFC 7468, ready for the PEM parser of SwiftASN1 or NIOSSL.
///
/// Those parsers refuse or silently skip some blocks as people save them, for example with lines of another length,
/// with indentation, or after a byte order mark.
public struct PEMText {
    /// The maximum file size. A CA file may be a whole system bundle, which has about 200 KiB.
    public static let fileBytesMax = 4 << 20
    private static let lineBytes = 64

    /// The blocks, and any text between them.
    public let text: String

    /// Lays out the contents of a file.
    public init(_ file: [UInt8]) {
        // The blocks are ASCII, so no other byte matters, whatever the encoding of the file.
        let ascii = file.filter { (1...127).contains($0) }
        var text: [UInt8] = []
        var column = 0
        for line in ascii.split(whereSeparator: { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }) {
            let words = line.split { $0 <= UInt8(ascii: " ") }
            // Base64 has no dashes, but the BEGIN and END lines and the headers do.
            if line.contains(UInt8(ascii: "-")) {
                if column > 0 { text.append(UInt8(ascii: "\n")) }
                text += words.joined(separator: " ".utf8)
                text.append(UInt8(ascii: "\n"))
                column = 0
                continue
            }
            for byte in words.joined() {
                text.append(byte)
                column = (column + 1) % Self.lineBytes
                if column == 0 { text.append(UInt8(ascii: "\n")) }
            }
        }
        self.text = String(decoding: text, as: UTF8.self)
    }

    /// Whether a label or a header shows that a private key in the file needs a passphrase.
    public var hasEncryptedKey: Bool {
        self.text.contains("-----BEGIN ENCRYPTED ") || self.text.contains("Proc-Type: 4,ENCRYPTED")
    }
}
