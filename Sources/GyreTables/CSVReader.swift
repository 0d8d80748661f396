import GyreReports

/// Reads CSV rows, and converts each to the object that JSON Lines would have for it.
struct CSVReader {
    private static let (quote, space) = (UInt8(ascii: "\""), UInt8(ascii: " "))
    /// The number of lines that are searched for the header, and the maximum number of columns in a spreadsheet.
    private static let (titleLinesMax, columnsMax) = (50, 16_384)

    private let style: TableStyle
    private var delimiter = UInt8(ascii: ",")
    private var columns: [String] = []
    /// Whether the header has spaces around its delimiters. If so, such spaces are trimmed from all cells.
    private var isPadded = false
    private var hasUnguarded = false
    /// Notes for the user about how the file was interpreted.
    private(set) var notes: [String] = []

    /// Whether the file is a Gyre export. An export has no carriage returns in its cells, and puts an apostrophe before
    /// text that a spreadsheet would convert (see `SpreadsheetText`).
    private var isExport: Bool { self.style.keyColumn == nil && self.columns.contains("base64") }

    /// Finds the header line, and detects the delimiter from it.
    init(_ lines: inout LineReader, _ style: TableStyle) throws {
        self.style = style
        let wanted = style.keyColumn.map { [$0.lowercased()] } ?? ["key", "value"]
        while lines.number < Self.titleLinesMax, let line = try lines.next() {
            for delimiter in style.delimiter.map({ [$0] }) ?? Array(",;\t|".utf8) {
                (self.delimiter, self.isPadded) = (delimiter, true)
                guard let cells = try? self.cells(line, more: { _ in nil }).cells,
                    cells.count(where: { !$0.isEmpty }) > 1
                else { continue }
                let names = cells.map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ").lowercased() }
                guard wanted.allSatisfy(names.contains) else { continue }
                self.columns = style.keyColumn == nil ? names.map { $0.replacing(" ", with: "_") } : cells
                self.isPadded = false
                self.isPadded = (try? self.cells(line) { _ in nil }.cells) != cells
                if self.isPadded {
                    self.notes.append("the header has spaces around its cells, so such spaces are trimmed in all rows")
                }
                if lines.number > 1 {
                    self.notes.append("the header is on line \(lines.number); everything above it is skipped")
                }
                try self.checkColumns()
                return
            }
        }
        let hint =
            style.keyColumn == nil
            ? "; to import a file with other columns, use --key-column NAME" : " and at least one other"
        throw TableError("found no header with the columns \(wanted.joined(separator: " and "))\(hint)", line: 1)
    }

    private func checkColumns() throws {
        var seen = Set<String>()
        for name in self.columns where !name.isEmpty {
            let column = "the column \(TableError.quote(name))"
            guard seen.insert(name).inserted else { throw TableError("\(column) appears twice") }
            guard self.style.keyColumn != nil || name == "base64" || TableRow.names.contains(name) else {
                throw TableError("\(column) is unknown; remove it, or import rows as hashes with --key-column")
            }
        }
    }

    /// Parses the row that begins with `line`. Returns nil for an empty row.
    mutating func object(from line: LineReader.Line, _ lines: inout LineReader) throws -> JSONText? {
        let (cells, isEnded) = try self.cells(line) { try lines.next(after: $0) }
        guard !line.bytes.allSatisfy({ $0 == Self.space || $0 == self.delimiter }),
            cells.contains(where: { !$0.isEmpty })
        else { return nil }
        guard cells.count >= (self.columns.lastIndex { !$0.isEmpty } ?? 0) + 1 else {
            throw TableError(
                "the row has only \(cells.count) of \(self.columns.count) "
                    + "cells\(isEnded ? "" : "; the file may be truncated")"
            )
        }
        guard !cells.elementsEqual(self.columns, by: { $0.lowercased() == $1.lowercased() }) else {
            throw TableError("the header is repeated; remove this line")
        }
        guard isEnded || !self.isExport || self.columns.last != "siblings" || cells.last != "" else {
            throw TableError("the last row has an empty siblings cell and no line break; the file may be truncated")
        }
        if !isEnded { self.notes.append("the last line has no line break; check that the file is not truncated") }
        var fields: [(String, String)] = []
        for (place, cell) in cells.enumerated() {
            if place < self.columns.count, !self.columns[place].isEmpty {
                fields.append((self.columns[place], self.unguarded(cell, in: lines.number)))
            } else if !cell.isEmpty {
                throw TableError(
                    "cell \(place + 1) has no column in the header; put quotation marks around "
                        + "text that contains the delimiter"
                )
            }
        }
        guard self.style.keyColumn == nil else { return .object(fields.map { ($0, .text($1)) }) }
        let coded = fields.first { $0.0 == "base64" }?.1.split(separator: " ", maxSplits: 4).map(String.init) ?? []
        if let other = coded.first(where: { !TableRow.names.prefix(4).contains($0) }) {
            throw TableError(
                "base64: \(TableError.quote(other)) is not one of the columns key, value, content_type and metadata")
        }
        fields.removeAll { $0 == "base64" || $1.isEmpty && $0 != "value" }
        return .object(fields.map { (coded.contains($0) ? $0 + Spelling.suffix : $0, .text($1)) })
    }

    private mutating func unguarded(_ cell: String, in line: Int) -> String {
        guard !self.style.isPlain, let text = SpreadsheetText.unguarded(cell) else { return cell }
        if !self.hasUnguarded, !self.isExport {
            self.notes.append(
                "line \(line): the leading apostrophe is removed from \(TableError.quote(cell)) and "
                    + "similar cells; use --plain to keep it"
            )
        }
        self.hasUnguarded = true
        return text
    }

    /// Parses the cells of a row (RFC 4180), and reports whether a line break follows it. `more` receives the row's
    /// size so far and returns the next line.
    private func cells(_ first: LineReader.Line, more: (Int) throws -> LineReader.Line?) throws -> (
        cells: [String], isEnded: Bool
    ) {
        var (line, rest, bytes, cells) = (first, first.bytes[...], 0, [String]())
        repeat {
            var cell: [UInt8] = []
            if self.isPadded { rest = rest.drop { $0 == Self.space } }
            if rest.first == Self.quote {
                rest.removeFirst()
                while !Self.readQuoted(&rest, into: &cell) {
                    cell += self.isExport ? [10] : line.end
                    bytes += line.bytes.count + line.end.count
                    guard let next = try more(bytes) else {
                        throw TableError("a quotation mark is not closed; the file may be truncated")
                    }
                    (line, rest) = (next, next.bytes[...])
                }
                rest = rest.drop { $0 == Self.space }
                guard rest.first ?? self.delimiter == self.delimiter else {
                    throw TableError(
                        "unexpected text after the closing quotation mark of cell \(cells.count + 1); a "
                            + "quotation mark inside a cell must be doubled"
                    )
                }
            } else {
                cell += rest.prefix { $0 != self.delimiter }
                rest = rest.dropFirst(cell.count)
                while self.isPadded, cell.last == Self.space { cell.removeLast() }
            }
            guard let text = String(validating: cell, as: UTF8.self), !cell.contains(0) else {
                throw self.style.encoding.mismatch
            }
            guard cells.count < Self.columnsMax else {
                throw TableError("too large: a row can have at most \(Self.columnsMax) cells")
            }
            cells.append(text)
        } while rest.popFirst() != nil
        return (cells, !line.end.isEmpty)
    }

    /// Reads quoted text into `cell`. Returns false if the line ends before the closing quotation mark.
    private static func readQuoted(_ rest: inout ArraySlice<UInt8>, into cell: inout [UInt8]) -> Bool {
        while let end = rest.firstIndex(of: Self.quote) {
            cell += rest[..<end]
            rest = rest[(end + 1)...]
            guard rest.first == Self.quote else { return true }
            cell.append(rest.removeFirst())
        }
        cell += rest
        return false
    }
}
