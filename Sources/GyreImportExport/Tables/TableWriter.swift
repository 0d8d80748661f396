import GyreReports
package import NIOCore

/// Writes rows as JSON Lines or CSV.
package struct TableWriter {
    /// The maximum number of characters that Excel keeps in a cell.
    package static let cellLengthMax = 32_767
    private static let quote = UInt8(ascii: "\"")

    /// The buffered output. The caller drains it.
    package var bytes = ByteBuffer()
    /// How many cells were too long for a spreadsheet.
    package private(set) var longCells = 0
    private let style: TableStyle
    private let columns: [String]

    /// Begins a file. With `namesBuckets`, every row must have a bucket.
    package init(_ style: TableStyle, namesBuckets: Bool = false) {
        self.style = style
        self.columns =
            (namesBuckets ? ["bucket"] : [])
            + ["key", "type", "value", "expires_at", "content_type", "metadata", "base64", "siblings"]
        guard style.format == .csv else { return }
        if !style.isPlain { self.bytes.writeBytes(LineReader.mark) }
        self.bytes.writeBytes(self.columns.map(\.utf8).joined(separator: [self.delimiter]))
        self.bytes.writeString("\r\n")
    }

    private var delimiter: UInt8 { self.style.delimiter ?? UInt8(ascii: ",") }

    /// Adds a row, without the members that have expired by `now`.
    package mutating func add(_ row: TableRow, at now: UInt64) throws {
        guard self.style.format == .csv else {
            self.bytes.writeString(JSONText.object(try row.fields(.text, at: now)).line + "\n")
            return
        }
        var (cells, coded) = ([String: String](), [String]())
        for (name, value) in try row.fields(.cell, at: now) {
            let column = name.hasSuffix(Spelling.suffix) ? String(name.dropLast(Spelling.suffix.count)) : name
            if column != name { coded.append(column) }
            if case .text(let text) = value {
                cells[column] = self.style.isPlain ? text : SpreadsheetText.guarded(text)
            } else {
                cells[column] = value.line
            }
        }
        // The last cell is never empty, so that a truncated row can be detected.
        cells["siblings"] = "\(row.siblings)"
        cells["base64"] = coded.isEmpty ? nil : coded.joined(separator: " ")
        for (place, column) in self.columns.enumerated() {
            if place > 0 { self.bytes.writeInteger(self.delimiter) }
            if let cell = cells[column] { self.write(cell) }
        }
        self.bytes.writeString("\r\n")
    }

    /// Writes a cell. It is always quoted, so that a truncated file can be detected.
    private mutating func write(_ cell: String) {
        if !self.style.isPlain, cell.utf16.count > Self.cellLengthMax { self.longCells += 1 }
        for part in cell.utf8.split(separator: Self.quote, omittingEmptySubsequences: false) {
            self.bytes.writeInteger(Self.quote)
            self.bytes.writeBytes(part)
            self.bytes.writeInteger(Self.quote)
        }
    }
}
