import GyreBase
import GyreReports

/// A column whose cells become a part of the keys. The parts of several columns are joined with slashes.
package struct KeyColumn: Sendable {
    /// How a cell is written in the key. Times and integers sort bytewise in the order of their values. `utc` is like
    /// `time`, but takes a time without a zone for UTC.
    private enum Form: String {
        case text, time, utc, int
    }

    /// The number of digits of the largest 64-bit integer.
    private static let integerDigits = 20

    let name: String
    private let form: Form

    /// Parses the name of a column, optionally followed by `:text`, `:time`, `:utc` or `:int`.
    package init(_ argument: String) {
        let colon = argument.lastIndex(of: ":")
        let form = colon.flatMap { Form(rawValue: String(argument[$0...].dropFirst())) }
        self.name = form == nil ? argument : String(argument[..<(colon ?? argument.endIndex)])
        self.form = form ?? .text
    }

    /// The index of the column's field.
    func place(in fields: [(String, JSONText)]) throws -> Int {
        guard let index = fields.place(ofColumn: self.name) else {
            throw TableError("\(TableError.quote(self.name)) is missing")
        }
        return index
    }

    var compoundError: TableError {
        TableError("\(TableError.quote(self.name)) is an object, but a key must be a string or a number")
    }

    private func moment(_ text: String) throws -> UInt64 {
        do { return try MomentText.read(text) } catch {
            let completed = ["Z", "T00:00Z"].lazy.compactMap { try? MomentText.read(text + $0) }
            guard let moment = completed.first else { throw error }
            guard self.form == .time else { return moment }
            throw TableError("\(TableError.quote(text)) has no time zone; if it is UTC, use \(self.name):utc")
        }
    }

    fileprivate func part(from cell: JSONText) throws -> String {
        if case .object = cell { throw self.compoundError }
        do {
            switch self.form {
            case .text: return try cell.string()
            case .time, .utc: return MomentText.text(try self.moment(cell.string()))
            case .int:
                let digits = String(try cell.number())
                return String(repeating: "0", count: Self.integerDigits - digits.count) + digits
            }
        } catch { throw TableError("column \(TableError.quote(self.name)): \(error)") }
    }
}

extension [(String, JSONText)] {
    /// The index of a field. An exact match of the name has precedence over one in another letter case.
    func place(ofColumn name: String) -> Int? {
        self.firstIndex { $0.0 == name } ?? self.firstIndex { $0.0.lowercased() == name.lowercased() }
    }
}

extension [KeyColumn] {
    /// The key of the row that has these fields.
    func key(from fields: [(String, JSONText)]) throws -> String {
        let parts = try self.map { try $0.part(from: fields[$0.place(in: fields)].1.withoutMongoType) }
        for (place, part) in parts.enumerated() where self.count > 1 {
            let column = "column \(TableError.quote(self[place].name))"
            guard !part.isEmpty else { throw TableError("\(column) is empty, but is a part of the key") }
            guard place == parts.count - 1 || !part.utf8.contains(OrderedBucket.separator) else {
                throw TableError("\(column): \(TableError.quote(part)) has a slash, which separates the parts of a key")
            }
        }
        return parts.joined(separator: "/")
    }
}
