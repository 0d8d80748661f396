import GyreBase
import GyreCausality
import GyreReports
import NIOCore

/// A column whose cells become the terms of a secondary index.
package struct IndexColumn: Sendable {
    private let index: IndexName
    private let column: String

    /// Parses `INDEX=COLUMN`.
    package init(_ argument: String) throws {
        guard let sign = argument.firstIndex(of: "=") else {
            throw IndexError("--index-column needs the form INDEX=COLUMN, such as year_int=born")
        }
        self.index = try IndexName(argument[..<sign].utf8)
        self.column = String(argument[sign...].dropFirst())
    }

    /// Adds the terms of a row. An empty cell or a null gives none, and a JSON array gives one for each element.
    func addTerms(of fields: [(String, JSONText)], to terms: inout IndexTerms) throws {
        guard let place = fields.place(ofColumn: self.column) else { return }
        let cell = fields[place].1
        let cells: [JSONText] = if case .list(let elements) = cell { elements } else { [cell] }
        for cell in cells.map(\.withoutMongoType) {
            if case .null = cell { continue }
            do {
                let text = try self.text(of: cell)
                if !text.isEmpty { try terms.add(ByteBuffer(string: text), to: self.index) }
            } catch { throw TableError("column \(TableError.quote(self.column)): \(error)") }
        }
    }

    /// Whether the row has the column, even if its cell is empty.
    func isIn(_ fields: [(String, JSONText)]) -> Bool { fields.place(ofColumn: self.column) != nil }

    var missingError: TableError {
        TableError(
            "no row has the index column \(TableError.quote(self.column)); it must be a column or a top-level field")
    }

    private func text(of cell: JSONText) throws -> String {
        let text = try cell.string()
        guard self.index.isInteger else { return text }
        // pandas writes the integers of a column that has an empty cell as 1815.0, and R writes such a cell as NA.
        let number = text.filter { $0 != " " }
        return number == "NA" ? "" : number.hasSuffix(".0") ? String(number.dropLast(2)) : number
    }
}
