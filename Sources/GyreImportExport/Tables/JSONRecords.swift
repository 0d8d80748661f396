import GyreReports

/// Splits a file that is one JSON document into records, each of which is the text of a JSON object.
enum JSONRecords {
    /// The maximum size of such a file, which is held in memory.
    static let bytesMax = 64 << 20

    /// Reads an array of objects that begins with `first` and continues to the end of the file.
    static func array(from first: LineReader.Line, _ lines: inout LineReader) throws -> [String] {
        var bytes = first.bytes + first.end
        while bytes.count <= Self.bytesMax, let line = try lines.next() { bytes += line.bytes + line.end }
        guard bytes.count <= Self.bytesMax else {
            throw TableError(
                "too large: a JSON array can be at most \(Self.bytesMax >> 20) MiB; convert it to JSON Lines with "
                    + "jq -c '.[]'")
        }
        return try JSONText(document: bytes, unparsedDepth: 1).items().map { try $0.string() }
    }

    /// Reads the default layout of pandas, an object of columns such as `{"id":{"0":7,"1":8},"name":{"0":…}}`. Returns
    /// nil for any other object.
    static func columns(in bytes: [UInt8]) throws -> [String]? {
        guard bytes.count <= Self.bytesMax else { return nil }
        var labels: [String]?
        var records: [[String]] = []
        for (name, column) in try JSONText(document: bytes, unparsedDepth: 2).pairs() {
            guard case .object(let cells) = column, labels ?? cells.map(\.0) == cells.map(\.0) else { return nil }
            if labels == nil {
                labels = cells.map(\.0)
                records = cells.map { _ in [] }
            }
            for (place, cell) in cells.enumerated() {
                records[place].append("\(JSONText.text(name).line):\(try cell.1.string())")
            }
        }
        return records.map { "{\($0.joined(separator: ","))}" }
    }
}

extension JSONText {
    /// The value inside MongoDB's notation for a type that JSON lacks, such as `{"$oid":"…"}`. Any other value is
    /// returned unchanged.
    var withoutMongoType: JSONText {
        guard case .object(let fields) = self, fields.count == 1 else { return self }
        switch fields[0] {
        case ("$binary", .object(let parts)): return parts.first { $0.0 == "base64" }?.1 ?? self
        case ("$oid", let value), ("$uuid", let value), ("$date", let value), ("$numberInt", let value),
            ("$numberLong", let value), ("$numberDouble", let value), ("$numberDecimal", let value):
            return value.withoutMongoType
        default: return self
        }
    }
}
