/// Decodes text files in the encodings that editors and shells produce.
package enum TextFile {
    private static let mark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// Returns the text of a file as UTF-8 without a byte order mark. UTF-16 with a byte order mark, which PowerShell
    /// writes, is converted. Any other contents are returned unchanged, even if they are invalid.
    package static func utf8(_ file: [UInt8]) -> [UInt8] {
        var text = (self.fromUTF16(file) ?? file)[...]
        // There may be several marks, because a tool that treats the mark as text prepends another.
        while text.starts(with: self.mark) { text = text.dropFirst(self.mark.count) }
        return Array(text)
    }

    private static func fromUTF16(_ file: [UInt8]) -> [UInt8]? {
        let isLittle = file.starts(with: [0xFF, 0xFE])
        guard isLittle || file.starts(with: [0xFE, 0xFF]), file.count.isMultiple(of: 2) else { return nil }
        let (high, low) = isLittle ? (1, 0) : (0, 1)
        let units = stride(from: 0, to: file.count, by: 2).map { UInt16(file[$0 + high]) << 8 | UInt16(file[$0 + low]) }
        return String(validating: units, as: UTF16.self).map { Array($0.utf8) }
    }
}
