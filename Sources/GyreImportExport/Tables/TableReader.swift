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
    /// The bucket of a row if neither the row nor the user names one.
    package static let defaultBucket = "default"

    let format: TableFormat
    /// The bucket that the user has chosen.
    package var bucket: String?
    /// The names of the columns of a CSV file that has no header.
    package var columns: [String]?
    /// Whether a file that is read has the text format of PostgreSQL's `COPY` instead of CSV.
    package var isPostgresText = false
    /// The CSV delimiter. If nil, it is detected from the header when reading, and is a comma when writing.
    package var delimiter: UInt8?
    /// Whether to use plain CSV, without the apostrophes and the byte order mark that spreadsheets need.
    package var isPlain = false
    /// The columns or fields that form the key, for a file that does not have the layout of an export.
    package var keyColumns: [KeyColumn] = []
    /// The columns or fields that give each row its index terms. They need `keyColumns`.
    package var indexColumns: [IndexColumn] = []
    /// The encoding of a file that is read. Files are always written in UTF-8.
    package var encoding = TextEncoding.utf8

    package init(_ format: TableFormat) { self.format = format }
}

/// Reads a file key by key. It keeps only the rows of one key in memory, plus a hash of each earlier key.
package struct TableReader {
    private let style: TableStyle
    private var lines: LineReader
    private var csv: CSVReader?
    /// The line number of each key seen so far, by the key's hash. No result depends on the dictionary's order.
    private var seen: [UInt128: Int] = [:]
    /// The number of the line on which the last row read begins, or the number of that row among `records`.
    private var line = 0
    /// The remaining records of a file that is one JSON document; nil for any other file.
    private var records: ArraySlice<String>?
    /// The index columns that no row has had. A JSON object may lack one, but a name that all lack is a mistake.
    private var unseenColumns: [IndexColumn]

    /// Notes for the user about how the file was interpreted.
    package var notes: [String] { self.csv?.notes ?? [] }

    private var unit: String { self.records == nil ? "line" : "record" }

    /// Adds the place of the last row read to an error.
    package func placed(_ error: TableError) -> TableError { error.at("\(self.unit) \(self.line)") }

    /// `more` returns the next chunk of the file, or an empty buffer at the end.
    package init(_ style: TableStyle, more: @escaping () throws -> ByteBuffer) throws {
        self.style = style
        self.unseenColumns = style.indexColumns
        self.lines = try LineReader(style.encoding, more: more)
        guard style.format == .csv else { return }
        do { self.csv = try CSVReader(&self.lines, style) } catch let error as TableError {
            throw error.at("line \(max(1, self.lines.number))")
        }
    }

    /// Returns all rows of the next key, or nil at the end of the file.
    ///
    /// - Throws: `TableError` with the line number and the cause.
    package mutating func next() throws -> [TableRow]? {
        do {
            guard let first = try self.row() else {
                if let line = self.seen.values.min(), let column = self.unseenColumns.first {
                    self.line = line
                    throw column.missingError
                }
                return nil
            }
            var name: String { "the key \(TableError.quote(String(buffer: first.key)))" }
            let chosen = ByteBuffer(string: self.style.bucket ?? TableStyle.defaultBucket)
            let bucket = first.bucket ?? chosen
            guard bucket == chosen || self.style.bucket == nil else {
                throw TableError(
                    "\(name) belongs to the bucket \(TableError.quote(String(buffer: bucket))); omit --bucket to "
                        + "import each row into the bucket that it names")
            }
            let digest =
                UInt128(StableHash.xxh3(first.key, seed: StableHash.xxh3(bucket, seed: 0))) << 64
                | UInt128(UInt(bitPattern: first.key.hashValue))
            if let earlier = self.seen.updateValue(self.line, forKey: digest) {
                throw TableError("\(name) already appears \(self.records == nil ? "on" : "in") \(self.unit) \(earlier)")
            }
            var rows = [first]
            var bytes = first.storedBytes
            while rows.count < first.siblings {
                guard let row = try self.row(), row.key == first.key, row.bucket == first.bucket,
                    row.siblings == first.siblings
                else {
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
        } catch let error as TableError { throw self.placed(error) }
    }

    private mutating func row() throws -> TableRow? {
        while true {
            if self.records != nil {
                guard let record = self.records?.popFirst() else { return nil }
                self.line += 1
                return try self.row(try self.object(Array(record.utf8)), document: record)
            }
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
            if self.seen.isEmpty, let records = try self.wholeDocument(beginningWith: line) {
                self.records = records[...]
                self.line = 0
                continue
            }
            return try self.row(try self.object(line.bytes), document: text)
        }
    }

    private func object(_ bytes: [UInt8]) throws -> JSONText {
        guard bytes.first(where: { $0 > 32 }) == UInt8(ascii: "{") else {
            throw TableError("each \(self.unit) must be one JSON object")
        }
        // With a key column, the object is stored as `application/json`, so it must be strictly valid JSON.
        return try JSONText(document: bytes, isStrict: !self.style.keyColumns.isEmpty)
    }

    /// Returns the records of a file that is one JSON document, or nil if `line` is the first of JSON Lines.
    private mutating func wholeDocument(beginningWith line: LineReader.Line) throws -> [String]? {
        if line.bytes.first(where: { $0 > 32 }) == UInt8(ascii: "[") {
            return try JSONRecords.array(from: line, &self.lines)
        }
        guard let column = self.style.keyColumns.first else { return nil }
        let fields = try self.object(line.bytes).pairs()
        guard case .object = fields[try column.place(in: fields)].1.withoutMongoType,
            let records = try JSONRecords.columns(in: line.bytes)
        else { return nil }
        while let next = try self.lines.next() {
            guard next.bytes.allSatisfy({ $0 <= 32 }) else { throw column.compoundError }
        }
        return records
    }

    /// Converts an object to a row. With key columns, a JSON line is stored unchanged. The other cells of a CSV row
    /// become a hash. In an ordered bucket or with index columns, all its cells become a JSON object instead, which a
    /// query returns whole.
    private mutating func row(_ object: JSONText, document: String?) throws -> TableRow {
        let columns = self.style.keyColumns
        guard !columns.isEmpty else { return try TableRow(object) }
        let fields = try object.pairs()
        let key = ("key", JSONText.text(try columns.key(from: fields)))
        let isOrdered = self.style.bucket.map { OrderedBucket.isName(ByteBuffer(string: $0)) } ?? false
        guard let document = document ?? (isOrdered || !self.style.indexColumns.isEmpty ? object.line : nil) else {
            let keyPlaces = try columns.map { try $0.place(in: fields) }
            let others = fields.indices.filter { !keyPlaces.contains($0) }.map { fields[$0] }
            return try TableRow(.object([key, ("type", .text("hash")), ("value", .object(others))]))
        }
        var terms = IndexTerms()
        for column in self.style.indexColumns { try column.addTerms(of: fields, to: &terms) }
        self.unseenColumns.removeAll { $0.isIn(fields) }
        let metadata = terms.fields.map { (String(buffer: $0.name), JSONText.text(String(buffer: $0.value))) }
        return try TableRow(
            .object([
                key, ("value", .text(document)), ("content_type", .text("application/json")),
                ("metadata", .object(metadata)),
            ]))
    }
}
