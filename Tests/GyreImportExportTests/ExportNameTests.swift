import GyreImportExport
import Testing

@Suite("An export is in the format that its name says")
struct ExportNameTests {
    @Test(
        arguments: [
            ("o.csv.gz", nil, "gyre export - --format csv | gzip >o.csv.gz"),
            ("o.JSONL.ZST", nil, "--format jsonl | zstd"),
            ("o.gz", .csv, "--format csv | gzip"), ("o.rdb.gz", nil, "run gzip on it"),
            ("o.zip", nil, "does not compress"),
            ("o.xlsx", nil, ".xlsx format is not supported"), ("o.parquet", .csv, ".parquet format is not supported"),
            ("o.rdb", .csv, "does not match --format"), ("o.csv", .jsonl, "does not match --format"),
            ("o.json", .csv, "does not match --format"), ("o.csv.tmp", nil, "add --format csv"),
            ("d/.jsonl", nil, "add --format jsonl"),
        ] as [(String, TableFormat?, String)])
    func orItIsRefused(name: String, given: TableFormat?, advice: String) {
        let objection = ExportName(name).objection(to: given.map(TableStyle.init), isFormatGiven: given != nil)
        #expect(objection?.contains(advice) == true)
    }

    @Test(
        arguments: [
            ("dump", nil), ("o.rdb", nil), ("o.bak", nil), ("o.csv.rdb", nil), ("o.rdb.1", nil), ("a.gz/dump", nil),
            ("a.csv/dump", nil), ("-", .csv), ("o.txt", .csv), ("o.csv.tmp", .csv), ("o.ndjson", .jsonl),
            ("o.tsv", .csv),
        ] as [(String, TableFormat?)])
    func otherNamesAreAccepted(name: String, given: TableFormat?) {
        #expect(ExportName(name).objection(to: given.map(TableStyle.init), isFormatGiven: given != nil) == nil)
    }

    @Test func aTSVFileHasTabs() {
        var style = TableStyle(.csv)
        style.delimiter = UInt8(ascii: ",")
        #expect(ExportName("o.tsv").objection(to: style, isFormatGiven: false)?.contains("--delimiter") == true)
    }
}
