import GyreCausality
import NIOCore

/// Splits chunked input into lines of UTF-8. Lines end with LF, CRLF or CR.
struct LineReader {
    struct Line {
        var bytes: [UInt8] = []
        /// The line terminator. Empty if the file ends without a line break.
        var end: [UInt8] = []
    }

    /// The maximum size of a row. The largest collection fits even if every character is escaped.
    static let bytesMax = 5 * Siblings.restoredBytesMax
    static let mark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// The number of the last line read, starting at 1.
    private(set) var number = 0
    /// Returns the next chunk, or an empty buffer at the end.
    private let more: () throws -> ByteBuffer
    private let converter: TextConverter
    private let encoding: TextEncoding
    private var text = ArraySlice<UInt8>()
    private var hasBegun = false

    init(_ encoding: TextEncoding, more: @escaping () throws -> ByteBuffer) throws {
        self.more = more
        self.converter = try TextConverter(encoding)
        self.encoding = encoding
    }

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
        // UTF-16 without a byte order mark can pass as UTF-8 in which every other byte is zero.
        if self.number == 1, line.bytes.prefix(4).contains(0) { throw self.encoding.mismatch }
        // Concatenated files can have a byte order mark in the middle.
        var start = 0
        while earlier == 0, line.bytes[start...].starts(with: Self.mark) { start += Self.mark.count }
        line.bytes.removeFirst(start)
        // DOS ends a file with Ctrl-Z.
        return line.end.isEmpty && (line.bytes.isEmpty || line.bytes == [26]) ? nil : line
    }

    private mutating func hasText() throws -> Bool {
        if self.text.isEmpty {
            let converter = self.converter
            self.text = try converter.next { try self.chunk() }[...]
        }
        return !self.text.isEmpty
    }

    /// Returns the next chunk. Refuses a file that is not text at all, for which no encoding would help.
    private mutating func chunk() throws -> ByteBuffer {
        let chunk = try self.more()
        guard !self.hasBegun else { return chunk }
        self.hasBegun = true
        if chunk.readableBytesView.starts(with: [0x1F, 0x8B]) {
            throw TableError("the file is compressed with gzip; decompress it first")
        }
        if chunk.readableBytesView.starts(with: [0x50, 0x4B, 3, 4]) {
            throw TableError("the file is a spreadsheet workbook or a ZIP archive; save it as CSV")
        }
        return chunk
    }
}
