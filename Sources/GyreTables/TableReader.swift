import GyreBase
import GyreCausality
import GyreRedis
import GyreReports
package import NIOCore

/// The supported table file formats.
package enum TableFormat: String, CaseIterable, Sendable {
    case jsonl, csv

    /// Returns the format for a lowercase file extension.
    package init?(fileExtension: String) {
        switch fileExtension {
        case "jsonl", "ndjson", "json": self = .jsonl
        case "csv", "tsv": self = .csv
        default: return nil
        }
    }
}

/// The format of a file and its options.
package struct TableStyle: Sendable {
    let format: TableFormat
    /// The CSV delimiter. If nil, it is detected from the header when reading, and is a comma when writing.
    package var delimiter: UInt8?
    /// Whether to use plain CSV, without the apostrophes and the byte order mark that spreadsheets need.
    package var isPlain = false
    /// The column or field that contains the key, for a file that does not have the layout of an export.
    package var keyColumn: String?
    /// The encoding of a file that is read. Files are always written in UTF-8.
    package var encoding = TextEncoding.utf8

    package init(_ format: TableFormat) { self.format = format }
}

/// Reads a file key by key. It keeps only the rows of one key in memory, plus a hash of each earlier key.
package struct TableReader {
    private let style: TableStyle
    private var lines: LineReader
    private var csv: CSVReader?
    /// The line number of each key seen so far, by the key's hash. The dictionary is never iterated.
    private var seen: [UInt128: Int] = [:]
    /// The line on which the last row read begins.
    package private(set) var line = 0

    /// Notes for the user about how the file was interpreted.
    package var notes: [String] { self.csv?.notes ?? [] }

    /// `more` returns the next chunk of the file, or an empty buffer at the end.
    package init(_ style: TableStyle, more: @escaping () throws -> ByteBuffer) throws {
        self.style = style
        self.lines = try LineReader(style.encoding, more: more)
        guard style.format == .csv else { return }
        do { self.csv = try CSVReader(&self.lines, style) } catch let error as TableError {
            throw error.at(self.lines.number)
        }
    }

    /// Returns all rows of the next key, or nil at the end of the file.
    ///
    /// - Throws: `TableError` with the line number and the cause.
    package mutating func next() throws -> [TableRow]? {
        do {
            guard let first = try self.row() else { return nil }
            var name: String { "the key \(TableError.quote(String(buffer: first.key)))" }
            let digest =
                UInt128(StableHash.xxh3(first.key, seed: 0)) << 64 | UInt128(UInt(bitPattern: first.key.hashValue))
            if let earlier = self.seen.updateValue(self.line, forKey: digest) {
                throw TableError("\(name) already appears on line \(earlier)")
            }
            var rows = [first]
            var bytes = first.storedBytes
            while rows.count < first.siblings {
                guard let row = try self.row(), row.key == first.key, row.siblings == first.siblings else {
                    throw TableError("sibling \(rows.count + 1) of \(first.siblings) of \(name) is missing")
                }
                rows.append(row)
                bytes += row.storedBytes
                guard bytes <= Siblings.restoredBytesMax else {
                    throw TableError(
                        "too large: the siblings of a key can total at most \(Siblings.restoredBytesMax >> 20) MiB")
                }
            }
            return rows
        } catch let error as TableError { throw error.at(self.line) }
    }

    private mutating func row() throws -> TableRow? {
        while true {
            self.line = self.lines.number + 1
            guard let line = try self.lines.next() else { return nil }
            guard line.bytes.contains(where: { $0 != 32 && $0 != 9 }) else { continue }
            if self.style.format == .csv {
                if let object = try self.csv?.object(from: line, &self.lines) {
                    return try self.row(object, document: nil)
                }
                continue
            }
            guard let text = String(validating: line.bytes, as: UTF8.self) else { throw self.style.encoding.mismatch }
            guard line.bytes.first(where: { $0 > 32 }) == UInt8(ascii: "{") else {
                throw TableError("each line must be one JSON object; to convert a JSON array, use jq -c '.[]'")
            }
            // With a key column, the line is stored as `application/json`, so it must be strictly valid JSON.
            let object = try JSONText(document: line.bytes, isStrict: self.style.keyColumn != nil)
            return try self.row(object, document: text)
        }
    }

    /// Converts an object to a row. With a key column, a JSON line is stored unchanged, and the other cells of a CSV
    /// row become a hash.
    private func row(_ object: JSONText, document: String?) throws -> TableRow {
        guard let column = self.style.keyColumn else { return try TableRow(object) }
        var fields = try object.pairs()
        guard
            let place = fields.firstIndex(where: { $0.0 == column })
                ?? fields.firstIndex(where: { $0.0.lowercased() == column.lowercased() })
        else { throw TableError("\(TableError.quote(column)) is missing") }
        let key = ("key", fields.remove(at: place).1)
        guard let document else {
            return try TableRow(.object([key, ("type", .text("hash")), ("value", .object(fields))]))
        }
        return try TableRow(.object([key, ("value", .text(document)), ("content_type", .text("application/json"))]))
    }
}
