import GyreCausality
import NIOCore

/// Splits chunked input into lines. The input is UTF-8, or UTF-16 with a byte order mark. Lines end with LF, CRLF or
/// CR.
struct LineReader {
    struct Line {
        /// In UTF-8, unless the file is damaged.
        var bytes: [UInt8] = []
        /// The line terminator. Empty if the file ends without a line break.
        var end: [UInt8] = []
    }

    /// The maximum size of a row. The largest collection fits even if every character is escaped.
    static let bytesMax = 5 * Siblings.restoredBytesMax
    static let mark: [UInt8] = [0xEF, 0xBB, 0xBF]
    static let notText = TableError(
        "the text is not valid UTF-8; save the file as UTF-8, and encode binary data in Base64")

    /// The number of the last line read, starting at 1.
    private(set) var number = 0
    /// Returns the next chunk, or an empty buffer at the end.
    private let more: () throws -> ByteBuffer
    private var raw = ByteBuffer()
    private var text = ArraySlice<UInt8>()
    private var hasBegun = false
    /// The byte order of UTF-16 input, or nil for UTF-8.
    private var order: Endianness?

    init(_ more: @escaping () throws -> ByteBuffer) { self.more = more }

    /// Returns the next line. `earlier` is the number of bytes already read of the same row, which count toward the
    /// limit.
    mutating func next(after earlier: Int = 0) throws -> Line? {
        var line = Line()
        self.number += 1
        while line.end.isEmpty, try self.hasText() {
            let count = self.text.withUnsafeBufferPointer { text in
                var count = 0
                while count < text.count, text[count] != 10, text[count] != 13 { count += 1 }
                return count
            }
            guard earlier + line.bytes.count + count <= Self.bytesMax else {
                throw TableError("too large: a row can be at most \(Self.bytesMax >> 20) MiB")
            }
            line.bytes += self.text.prefix(count)
            self.text = self.text.dropFirst(count)
            if let byte = self.text.popFirst() { line.end = [byte] }
        }
        if line.end == [13], try self.hasText(), self.text.first == 10 { line.end.append(self.text.removeFirst()) }
        // Concatenated files can have a byte order mark in the middle.
        var start = 0
        while earlier == 0, line.bytes[start...].starts(with: Self.mark) { start += Self.mark.count }
        line.bytes.removeFirst(start)
        // DOS ends a file with Ctrl-Z.
        return line.end.isEmpty && (line.bytes.isEmpty || line.bytes == [26]) ? nil : line
    }

    private mutating func hasText() throws -> Bool {
        while self.text.isEmpty {
            let piece = try self.more()
            let isEnd = piece.readableBytes == 0
            self.raw.discardReadBytes()
            self.raw.writeImmutableBuffer(piece)
            guard self.raw.readableBytes > 0 else { return false }
            guard self.raw.readableBytes >= 4 || isEnd else { continue }
            if !self.hasBegun { try self.begin() }
            guard let order = self.order else {
                self.text = (self.raw.readBytes(length: self.raw.readableBytes) ?? [])[...]
                break
            }
            var units: [UInt16] = []
            while let unit: UInt16 = self.raw.readInteger(endianness: order) { units.append(unit) }
            if let last = units.last, UTF16.isLeadSurrogate(last) {
                units.removeLast()
                self.raw.moveReaderIndex(to: self.raw.readerIndex - 2)
            }
            guard let text = String(validating: units, as: UTF16.self), !units.isEmpty else {
                throw TableError("invalid or truncated UTF-16 text on this line or a later one")
            }
            self.text = ArraySlice(text.utf8)
        }
        return true
    }

    private mutating func begin() throws {
        self.hasBegun = true
        let start = Array(self.raw.readableBytesView.prefix(4))
        if start.starts(with: [0x1F, 0x8B]) {
            throw TableError("the file is compressed with gzip; decompress it first")
        }
        if start == [0x50, 0x4B, 3, 4] {
            throw TableError("the file is a spreadsheet workbook or a ZIP archive; save it as CSV")
        }
        self.order = start.starts(with: [0xFF, 0xFE]) ? .little : start.starts(with: [0xFE, 0xFF]) ? .big : nil
        if self.order == nil, start.contains(0) { throw Self.notText }
    }
}
