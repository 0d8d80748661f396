/// Text as editors and shells save it. Pure functions.
package enum TextFile {
    private static let mark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// The text of a file in UTF-8, without the mark for the byte order that Windows puts in front. Behind such a mark it may be UTF-16, as
    /// PowerShell writes it. Whatever else a file has is returned as it is, valid or not.
    package static func utf8(_ file: [UInt8]) -> [UInt8] {
        var text = (self.fromUTF16(file) ?? file)[...]
        // A tool that takes the mark for text writes another in front of it.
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
