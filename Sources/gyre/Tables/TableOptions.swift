import ArgumentParser
import GyreImportExport

extension TableFormat: ExpressibleByArgument {}

/// The flags of an import or export of JSON Lines and CSV.
struct TableOptions: ParsableArguments {
    @Option(name: .customLong("format"), help: "File format. Default: determined by the file extension.") var named:
        TableFormat?
    @Option(
        name: .customLong("bucket"),
        help: "Bucket to use. Redis database 0 is the bucket 'redis'. Default: the bucket 'default'.") var chosen:
        String?
    @Option(
        help: """
            CSV delimiter: ',', ';', '|' or 'tab'. Default: detected from the header on import; on export, a comma, \
            or a tab for *.tsv.
            """
    )
    var delimiter: String?
    @Flag(
        help: """
            Do not add (on export) or remove (on import) the leading apostrophe that stops spreadsheets from treating \
            CSV text as a formula or number.
            """
    )
    var plain = false

    var bucket: String { self.chosen ?? TableStyle.defaultBucket }

    func validate() throws {
        guard [nil, ",", ";", "|", "tab", "\t"].contains(self.delimiter) else {
            throw ValidationError("--delimiter must be ',', ';', '|' or 'tab'")
        }
    }

    /// Returns the format from `--format` or the file extension, or nil if it is neither JSON Lines nor CSV.
    func format(for path: String) -> TableFormat? {
        self.named
            ?? path.split(separator: ".").dropFirst().last.flatMap { TableFormat(fileExtension: $0.lowercased()) }
    }

    /// Returns the format combined with the other flags, or nil for another kind of file. Throws for a flag that would
    /// have no effect.
    func style(for path: String, keyColumns: [String] = [], implied: TableFormat? = nil) throws -> TableStyle? {
        let format = implied ?? self.format(for: path)
        guard format == .csv || self.delimiter == nil && !self.plain else {
            throw ValidationError("--delimiter and --plain apply only to CSV; name the file *.csv, or add --format csv")
        }
        guard var style = format.map(TableStyle.init) else {
            if self.chosen == nil, keyColumns.isEmpty { return nil }
            throw ValidationError(
                "--bucket and --key-column apply only to JSON Lines and CSV; name the file "
                    + "*.jsonl or *.csv, or add --format"
            )
        }
        style.delimiter = self.delimiter == "tab" ? 9 : self.delimiter?.utf8.first
        style.isPlain = self.plain
        style.keyColumns = keyColumns.map(KeyColumn.init)
        style.bucket = self.chosen
        return style
    }
}
