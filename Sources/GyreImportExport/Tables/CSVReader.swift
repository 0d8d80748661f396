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
    private var hasSkippedRowNumber = false
    /// Whether the first row of a file without a header has yet to show the delimiter.
    private var needsDelimiter = false
    /// Notes for the user about how the file was interpreted.
    private(set) var notes: [String] = []

    /// Whether the file is a Gyre export. An export has no carriage returns in its cells, and puts an apostrophe before
    /// text that a spreadsheet would convert (see `SpreadsheetText`).
    private var isExport: Bool { self.style.keyColumns.isEmpty && self.columns.contains("base64") }

    private var delimiters: [UInt8] {
        self.style.isPostgresText ? [UInt8(ascii: "\t")] : self.style.delimiter.map { [$0] } ?? Array(",;\t|".utf8)
    }

    /// Finds the header line, and detects the delimiter from it.
    init(_ lines: inout LineReader, _ style: TableStyle) throws {
        self.style = style
        let wanted = style.keyColumns.isEmpty ? ["key", "value"] : style.keyColumns.map { $0.name.lowercased() }
        if let columns = style.columns {
            guard self.adopt(columns, ifTheyInclude: wanted) else {
                throw TableError("--columns must name \(self.wantedText(wanted))")
            }
            self.needsDelimiter = true
            try self.checkColumns()
            return
        }
        while lines.number < Self.titleLinesMax, let line = try lines.next() {
            for delimiter in self.delimiters {
                (self.delimiter, self.isPadded) = (delimiter, true)
                guard let cells = try? self.cells(line, more: { _ in nil }).cells,
                    self.adopt(cells, ifTheyInclude: wanted)
                else { continue }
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
        throw TableError(
            "found no header with \(self.wantedText(wanted)); if the file has no header, use --columns NAME,NAME"
        ).at("line 1")
    }

    private func wantedText(_ wanted: [String]) -> String {
        self.style.keyColumns.isEmpty
            ? "the columns key and value; to import a file with other columns, use --key-column NAME"
            : wanted.count == 1
                ? "the column \(TableError.quote(wanted[0])) and at least one other"
                : "the columns \(wanted.map(TableError.quote).joined(separator: ", "))"
    }

    /// Takes `cells` as the names of the columns. Returns false if they are not a header with the `wanted` columns.
    private mutating func adopt(_ cells: [String], ifTheyInclude wanted: [String]) -> Bool {
        let names = cells.map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ").lowercased() }
        let namedCount = cells.count { !$0.isEmpty }
        let isHeader =
            wanted == [""] ? cells.first == "" && namedCount > 0 : namedCount > 1 && wanted.allSatisfy(names.contains)
        guard isHeader else { return false }
        self.columns = self.style.keyColumns.isEmpty ? names.map { $0.replacing(" ", with: "_") } : cells
        return true
    }

    /// Chooses the first delimiter that gives `line` a cell for each column.
    private mutating func detectDelimiter(in line: LineReader.Line) {
        self.needsDelimiter = false
        for delimiter in self.delimiters {
            self.delimiter = delimiter
            if (try? self.cells(line) { _ in nil })?.cells.count == self.columns.count { return }
        }
        self.delimiter = self.delimiters[0]
    }

    private func checkColumns() throws {
        var seen = Set<String>()
        for name in self.columns where !name.isEmpty {
            let column = "the column \(TableError.quote(name))"
            guard seen.insert(name).inserted else { throw TableError("\(column) appears twice") }
            guard !self.style.keyColumns.isEmpty || name == "base64" || TableRow.names.contains(name) else {
                throw TableError("\(column) is unknown; remove it, or import rows as hashes with --key-column")
            }
        }
    }

    /// Parses the row that begins with `line`. Returns nil for an empty row.
    mutating func object(from line: LineReader.Line, _ lines: inout LineReader) throws -> JSONText? {
        if self.needsDelimiter { self.detectDelimiter(in: line) }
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
            let advice = self.style.columns == nil ? "remove this line" : "omit --columns"
            throw TableError("the header is repeated; \(advice)")
        }
        guard isEnded || !self.isExport || self.columns.last != "siblings" || cells.last != "" else {
            throw TableError("the last row has an empty siblings cell and no line break; the file may be truncated")
        }
        if !isEnded { self.notes.append("the last line has no line break; check that the file is not truncated") }
        var fields = try self.fields(of: cells, in: lines.number)
        guard self.style.keyColumns.isEmpty else { return .object(fields.map { ($0, .text($1)) }) }
        let coded = fields.first { $0.0 == "base64" }?.1.split(separator: " ", maxSplits: 5).map(String.init) ?? []
        if let other = coded.first(where: { !TableRow.spelledNames.contains($0) }) {
            let names = TableRow.spelledNames.joined(separator: ", ")
            throw TableError("base64: \(TableError.quote(other)) is not one of the columns \(names)")
        }
        fields.removeAll { $0 == "base64" || $1.isEmpty && $0 != "value" }
        return .object(fields.map { (coded.contains($0) ? $0 + Spelling.suffix : $0, .text($1)) })
    }

    /// Pairs the cells with their columns. pandas and R write row numbers or row names in an unnamed first column.
    private mutating func fields(of cells: [String], in line: Int) throws -> [(String, String)] {
        var fields: [(String, String)] = []
        let usesRowNames = self.style.keyColumns.contains { $0.name.isEmpty }
        for (place, cell) in cells.enumerated() {
            if place < self.columns.count, !self.columns[place].isEmpty || place == 0 && usesRowNames {
                fields.append((self.columns[place], self.unguarded(cell, in: line)))
            } else if place == 0, UInt64(cell) != nil {
                if !self.hasSkippedRowNumber {
                    self.notes.append("the unnamed first column is skipped as row numbers; --key-column '' uses it")
                }
                self.hasSkippedRowNumber = true
            } else if !cell.isEmpty {
                let advice =
                    place == 0
                    ? "name that column, or use it as the key with --key-column ''"
                    : "put quotation marks around text that contains the delimiter"
                throw TableError("cell \(place + 1) has no column in the header; \(advice)")
            }
        }
        return fields
    }

    private mutating func unguarded(_ cell: String, in line: Int) -> String {
        // Only a file with the columns of an export can have the apostrophes that an export adds.
        guard !self.style.isPlain, !self.style.isPostgresText, self.style.keyColumns.isEmpty,
            let text = SpreadsheetText.unguarded(cell)
        else { return cell }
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
        guard !self.style.isPostgresText else {
            try PostgresText.forEachCell(of: first.bytes) { try self.append($0, to: &cells) }
            return (cells, !first.end.isEmpty)
        }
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
            try self.append(cell, to: &cells)
        } while rest.popFirst() != nil
        return (cells, !line.end.isEmpty)
    }

    private func append(_ cell: [UInt8], to cells: inout [String]) throws {
        guard let text = String(validating: cell, as: UTF8.self), !cell.contains(0) else {
            throw self.style.encoding.mismatch
        }
        guard cells.count < Self.columnsMax else {
            throw TableError("too large: a row can have at most \(Self.columnsMax) cells")
        }
        cells.append(text)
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
