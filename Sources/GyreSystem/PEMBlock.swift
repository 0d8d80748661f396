#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// One block of a PEM file (RFC 7468).
///
/// Gyre has its own parser because real files vary. They may have text before the blocks, Windows line endings, lines
/// of any length, or a byte order mark. TLS libraries accept all of these, so Gyre must accept them too.
package struct PEMBlock: Hashable, Sendable {
    /// Why a file cannot be read.
    package enum Problem: Error, CustomStringConvertible {
        /// A block has no matching END line.
        case unfinished
        /// The text between the BEGIN and END lines is not valid Base64.
        case garbled

        /// The error message, which is meant to follow the file's name.
        package var description: String {
            self == .unfinished ? "contains a PEM block without an END line" : "contains a damaged PEM block"
        }
    }

    /// The maximum file size. A CA file may be a whole system bundle, which has about 200 KiB.
    package static let fileBytesMax = 4 << 20

    /// The label in the BEGIN and END lines, such as `CERTIFICATE`.
    package let label: String
    /// The decoded contents, which are DER unless they are encrypted.
    package let bytes: [UInt8]
    /// Whether the label or a header shows that the block needs a passphrase.
    package let isEncrypted: Bool

    /// A block that is not encrypted.
    package init(_ label: String, _ bytes: [UInt8]) {
        self.init(label, bytes, isEncrypted: false)
    }

    private init(_ label: String, _ bytes: [UInt8], isEncrypted: Bool) {
        self.label = label
        self.bytes = bytes
        self.isEncrypted = isEncrypted
    }

    /// Whether the block is a private key of any kind.
    package var isKey: Bool { self.label.hasSuffix("PRIVATE KEY") }

    /// The certificate in DER, or nil if the block is not a certificate.
    package var certificate: [UInt8]? {
        if self.label == "TRUSTED CERTIFICATE", self.bytes.count > 4, self.bytes.starts(with: [0x30, 0x82]) {
            // Drop the trust settings that OpenSSL appends to the certificate.
            return Array(self.bytes.prefix(4 + (Int(self.bytes[2]) << 8 | Int(self.bytes[3]))))
        }
        return ["CERTIFICATE", "X509 CERTIFICATE"].contains(self.label) ? self.bytes : nil
    }

    /// Parses the blocks of a file in order, ignoring any text between them.
    package static func blocks(in file: [UInt8]) throws(Problem) -> [PEMBlock] {
        var blocks: [PEMBlock] = []
        var open: (label: String, text: [UInt8], isEncrypted: Bool)?
        for piece in TextFile.utf8(file).split(whereSeparator: { $0 == 10 || $0 == 13 }) {
            let line = Self.trimmed(piece)
            if let label = Self.label(of: line, "-----BEGIN ") {
                guard open == nil else { throw .unfinished }
                open = (label, [], label.hasPrefix("ENCRYPTED"))
            } else if let block = open, let label = Self.label(of: line, "-----END ") {
                guard label == block.label else { throw .unfinished }
                guard let bytes = Data(base64Encoded: Data(block.text)), !bytes.isEmpty else { throw .garbled }
                blocks.append(PEMBlock(label, Array(bytes), isEncrypted: block.isEncrypted))
                open = nil
            } else if line.contains(UInt8(ascii: ":")) {
                if line.starts(with: "Proc-Type".utf8) { open?.isEncrypted = true }
            } else {
                open?.text.append(contentsOf: line)
            }
        }
        guard open == nil else { throw .unfinished }
        return blocks
    }

    private static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        // Concatenated files can have a byte order mark in the middle.
        var line = line.starts(with: [0xEF, 0xBB, 0xBF]) ? line.dropFirst(3) : line
        while let last = line.last, last == 32 || last == 9 { line = line.dropLast() }
        return line.drop { $0 == 32 || $0 == 9 }
    }

    private static func label(of line: ArraySlice<UInt8>, _ mark: String) -> String? {
        let end = "-----".utf8
        guard line.count > mark.utf8.count + end.count, line.starts(with: mark.utf8),
            line.suffix(end.count).elementsEqual(end)
        else { return nil }
        return String(decoding: line.dropFirst(mark.utf8.count).dropLast(end.count), as: UTF8.self)
    }

    /// The block in PEM format, ending with a newline.
    package var text: String {
        let encoded = Array(Data(self.bytes).base64EncodedData())
        var lines = ["-----BEGIN \(self.label)-----"]
        for start in stride(from: 0, to: encoded.count, by: 64) {
            lines.append(String(decoding: encoded[start..<min(start + 64, encoded.count)], as: UTF8.self))
        }
        return (lines + ["-----END \(self.label)-----", ""]).joined(separator: "\n")
    }
}
