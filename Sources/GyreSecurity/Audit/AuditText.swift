package import NIOCore

/// Client-supplied bytes, sanitized for the audit log.
///
/// Invalid UTF-8 bytes become `\xHH`, and a backslash is doubled, so that different names never look the same. Long
/// text is truncated and ends with `…`, so that a client cannot push other events out of the log with a few long names.
package struct AuditText: Hashable, Sendable {
    /// The number of bytes of a name that are kept.
    package static let bytesMax = 256
    /// The number of bytes of a key that are kept. This is enough for any key.
    package static let keyBytesMax = 4_096

    /// The sanitized text.
    let text: String

    package init(_ buffer: ByteBuffer, bytesMax: Int = AuditText.bytesMax) {
        self.init(bytes: buffer.readableBytesView, bytesMax: bytesMax)
    }

    package init(_ text: String, bytesMax: Int = AuditText.bytesMax) {
        self.init(bytes: text.utf8, bytesMax: bytesMax)
    }

    private init(bytes: some BidirectionalCollection<UInt8>, bytesMax: Int) {
        var kept = Array(bytes.prefix(bytesMax))
        let isCut = bytes.count > bytesMax
        // Do not truncate in the middle of a character.
        if isCut, let start = kept.lastIndex(where: { $0 & 0xC0 != 0x80 }),
            kept.count - start < Self.length(kept[start])
        {
            kept.removeSubrange(start...)
        }
        let text: String
        if !kept.contains(UInt8(ascii: "\\")), let valid = String(validating: kept, as: UTF8.self) {
            text = valid
        } else {
            text = Self.escaped(kept)
        }
        self.text = isCut ? text + "…" : text
    }

    /// The length of the UTF-8 sequence that begins with `byte`.
    private static func length(_ byte: UInt8) -> Int { byte < 0x80 ? 1 : byte < 0xE0 ? 2 : byte < 0xF0 ? 3 : 4 }

    private static func escaped(_ bytes: [UInt8]) -> String {
        var result = ""
        var rest = bytes[...]
        while let byte = rest.first {
            let length = Self.length(byte)
            if let character = String(validating: rest.prefix(length), as: UTF8.self) {
                result += byte == UInt8(ascii: "\\") ? "\\\\" : character
                rest = rest.dropFirst(length)
            } else {
                result += "\\x" + hexadecimal([byte])
                rest = rest.dropFirst()
            }
        }
        return result
    }
}
