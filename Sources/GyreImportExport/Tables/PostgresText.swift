/// Reads the text format of PostgreSQL's `COPY`, which has tabs between cells and backslash escapes instead of quotes.
enum PostgresText {
    private static let backslash = UInt8(ascii: "\\")
    private static let escapes = Dictionary(
        uniqueKeysWithValues: zip("bfnrtv\\".utf8, [8, 12, 10, 13, 9, 11, 92] as [UInt8]))

    /// Passes each cell of a row to `body`. NULL becomes an empty cell, as in PostgreSQL's CSV.
    static func forEachCell(of line: [UInt8], _ body: ([UInt8]) throws -> Void) throws {
        for escaped in line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false) {
            var rest = escaped.elementsEqual(#"\N"#.utf8) ? [] : escaped
            var cell: [UInt8] = []
            while let byte = rest.popFirst() {
                guard byte == Self.backslash else {
                    cell.append(byte)
                    continue
                }
                guard let meant = rest.popFirst().flatMap({ Self.escapes[$0] }) else {
                    throw TableError("a backslash begins an escape that COPY TO does not write")
                }
                cell.append(meant)
            }
            try body(cell)
        }
    }
}
