/// A text table in the style of `kubectl`: a line of headings, three spaces between columns, and right-aligned numbers.
struct TextTable {
    struct Column {
        let heading: String
        let isNumber: Bool

        init(_ heading: String, isNumber: Bool = false) {
            self.heading = heading
            self.isNumber = isNumber
        }
    }

    private let columns: [Column]
    private var rows: [[String]] = []

    init(_ columns: [Column]) { self.columns = columns }

    /// Adds a row, which must have one cell per column.
    mutating func add(_ row: [String]) {
        precondition(row.count == self.columns.count, "\(row.count) texts for \(self.columns.count) columns")
        // Escape the cells now, so that the column widths match the displayed text.
        self.rows.append(row.map(StandardStreams.shown))
    }

    /// The lines of the table, headings first, without trailing spaces. The gaps between columns shrink on a narrow
    /// terminal.
    var lines: [String] {
        let all = [self.columns.map(\.heading)] + self.rows
        let widths = self.columns.indices.map { column in all.map { $0[column].count }.max() ?? 0 }
        // One space can separate columns, unless some cell contains a space.
        let least = all.contains { $0.contains { $0.contains(" ") } } ? 2 : 1
        let room = (StandardStreams.columns ?? .max) - widths.reduce(0, +)
        let gap = max(least, min(3, room / max(1, widths.count - 1)))
        return all.map { row in
            let cells = row.indices.map { column in
                let spaces = String(repeating: " ", count: widths[column] - row[column].count)
                return self.columns[column].isNumber ? spaces + row[column] : row[column] + spaces
            }
            var line = cells.joined(separator: String(repeating: " ", count: gap))
            while line.last == " " { line.removeLast() }
            return line
        }
    }
}
