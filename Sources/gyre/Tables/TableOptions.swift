import ArgumentParser
import GyreTables

extension TableFormat: ExpressibleByArgument {}

/// The flags of an import or export of JSON Lines and CSV.
struct TableOptions: ParsableArguments {
    @Option(name: .customLong("format"), help: "The format, where the name of the file does not tell it.") var named:
        TableFormat?
    @Option(name: .customLong("bucket"), help: "The bucket; Redis database 0 is 'redis'. Default: default.") var chosen:
        String?
    @Option(help: "What is between the cells of CSV: , ; | or tab. Default: as in the header, or a comma.")
    var delimiter: String?
    @Flag(help: "CSV for programs: no apostrophe keeps text from becoming a formula or a number.") var plain = false

    var bucket: String { self.chosen ?? "default" }

    func validate() throws {
        guard [nil, ",", ";", "|", "tab", "\t"].contains(self.delimiter) else {
            throw ValidationError("--delimiter is one of , ; | tab")
        }
    }

    /// Nil for a file of another kind.
    func format(for path: String) -> TableFormat? {
        self.named
            ?? path.split(separator: ".").dropFirst().last.flatMap { TableFormat(fileExtension: $0.lowercased()) }
    }

    /// The same with all flags; refuses those that would have no effect.
    func style(for path: String, keyColumn: String? = nil) throws -> TableStyle? {
        let format = self.format(for: path)
        guard format == .csv || self.delimiter == nil && !self.plain else {
            throw ValidationError("--delimiter and --plain are for CSV; name the file *.csv, or add --format csv")
        }
        guard var style = format.map(TableStyle.init) else {
            if self.chosen == nil, keyColumn == nil { return nil }
            throw ValidationError("--bucket and --key-column are for files named *.jsonl or *.csv, or with --format")
        }
        style.delimiter = self.delimiter == "tab" ? 9 : self.delimiter?.utf8.first
        (style.isPlain, style.keyColumn) = (self.plain, keyColumn)
        return style
    }
}
