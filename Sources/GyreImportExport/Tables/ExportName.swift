/// Checks that the format of an export matches the name of its file.
package struct ExportName {
    /// The extensions of compressed files and archives. Each maps to the program that creates such a file from a
    /// stream, if there is one.
    private static let compressors: [String: String?] = [
        "gz": "gzip", "gzip": "gzip", "bz2": "bzip2", "xz": "xz", "lzma": "lzma", "zst": "zstd", "zstd": "zstd",
        "lz4": "lz4", "lz": "lzip", "lzo": "lzop", "br": "brotli", "z": "compress", "snappy": nil, "zip": nil,
        "7z": nil,
        "rar": nil, "tar": nil, "tgz": nil, "tbz2": nil, "txz": nil,
    ]
    /// The extensions of data formats that an export cannot write.
    private static let foreign: Set<String> = [
        "xlsx", "xlsm", "xlsb", "xls", "ods", "numbers", "parquet", "avro", "orc", "arrow", "feather", "xml", "yaml",
        "yml", "toml", "html", "htm", "pdf", "sql", "sqlite", "sqlite3", "bson", "msgpack", "cbor", "aof", "resp",
    ]
    private static let rdb = "rdb"

    private let path: String
    /// The extensions of the file name, in lower case and in reverse order.
    private let extensions: [String]

    /// Takes the path as it was typed.
    package init(_ path: String) {
        let name = path.split(separator: "/").last ?? ""
        self.path = path
        self.extensions = name.split(separator: ".", omittingEmptySubsequences: false).dropFirst().reversed().map {
            $0.lowercased()
        }
    }

    /// Returns the reason why the file must not be written in `style`, or nil if it may be. A nil `style` means RDB.
    package func objection(to style: TableStyle?, isFormatGiven: Bool) -> String? {
        guard let last = self.extensions.first else { return nil }
        if let compressor = Self.compressors[last] { return self.objectionToCompression(by: compressor, style) }
        if Self.foreign.contains(last) {
            return
                "cannot write \(self.path): the .\(last) format is not supported; name the file *.rdb, *.jsonl or *.csv"
        }
        if last == Self.rdb || TableFormat(fileExtension: last) != nil {
            if TableFormat(fileExtension: last) != style?.format, isFormatGiven {
                return "the extension of \(self.path) does not match --format; change one of them"
            }
            if last == "tsv", let delimiter = style?.delimiter, delimiter != UInt8(ascii: "\t") {
                return "the extension of \(self.path) does not match --delimiter; name the file *.csv"
            }
        }
        guard style == nil, let format = self.innerFormat else { return nil }
        return "\(self.path) would be written in RDB format; add --format \(format.rawValue), or name the file *.rdb"
    }

    /// The format that the last known extension indicates, as in `keys.csv.tmp`. Nil if that is RDB or there is none.
    private var innerFormat: TableFormat? {
        self.extensions.prefix { $0 != Self.rdb }.compactMap(TableFormat.init(fileExtension:)).first
    }

    private func objectionToCompression(by compressor: String?, _ style: TableStyle?) -> String {
        let refusal = "cannot write \(self.path): export does not compress files; "
        guard let compressor else { return refusal + "export to a *.rdb, *.jsonl or *.csv file, then compress it" }
        guard let format = style?.format ?? self.innerFormat else {
            return refusal + "export to a *.rdb file, then run \(compressor) on it"
        }
        return refusal + "use a pipe: gyre export - --format \(format.rawValue) | \(compressor) >\(self.path)"
    }
}
