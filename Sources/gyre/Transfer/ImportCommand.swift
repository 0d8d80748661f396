import ArgumentParser
import GyreClient
import GyreImportExport
import GyreMessages
import NIOCore

/// Imports keys from a file or a Redis server into a cluster.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import keys from a Redis server, or from an RDB, JSON Lines or CSV file.",
        discussion: """
            The whole source is checked before anything is written. Keys that already exist in the cluster with a \
            different value are listed and left unchanged, unless you use --overwrite. If an import is interrupted, \
            run the command again to resume it.

            An import from a Redis server or an RDB file ends by comparing the cluster with the source. The exit code \
            is 1 if any keys differ, or if keys or function libraries could not be imported.

            Files can be compressed with gzip. To keep the Redis password out of the URL, set the environment \
            variable REDISCLI_AUTH.
            """
    )

    @Argument(
        help: "File to read, or the URL of a Redis server: redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE].",
        completion: .file(), transform: HomePath.expanded) var source: String
    @Flag(help: "Replace keys and function libraries that already exist with a different value.") var overwrite = false
    @Flag(help: "Report what would be imported, without changing anything.") var dryRun = false
    @OptionGroup(title: "Redis servers and RDB files") var redis: RedisImportOptions
    @OptionGroup(title: "JSON Lines and CSV") var table: TableOptions
    @Option(
        help: """
            Column or JSON field that holds the key, for files that do not use the layout of 'gyre export'. Repeat it \
            to join several columns with slashes. Append :time to a timestamp, :utc to one without a zone, or :int to an integer, to make it sort \
            correctly. Each JSON object is stored unchanged. Each CSV row is stored as a hash, or as a JSON object in \
            an ordered bucket. Use '' for an unnamed first column.
            """
    )
    var keyColumn: [String] = []
    @Option(
        help: ArgumentHelp(
            """
            Give each row a term in a secondary index, as in year_int=born. Repeat it for several indexes. It needs \
            --key-column, and stores a CSV row as a JSON object. An empty cell gives no term.
            """, valueName: "index=column"))
    var indexColumn: [String] = []
    @Option(help: "Comma-separated names of the columns, for a CSV file without a header.") var columns: String?
    @Flag(help: "Read the text format of PostgreSQL's COPY, with tabs and backslash escapes, instead of CSV.")
    var postgresText = false
    @Option(
        help: """
            Character encoding of a JSON Lines or CSV file, such as windows-1252, latin1 or utf-16. 'iconv --list' \
            prints all names. Default: UTF-8.
            """,
        transform: Self.encoding(named:))
    var encoding: TextEncoding?
    @OptionGroup var cluster: ClusterOptions

    var isServer: Bool { self.source.contains("://") }
    /// The file name without `.gz`, which determines the format. Compression is detected from the contents.
    var uncompressedName: String {
        self.source.lowercased().hasSuffix(".gz") ? String(self.source.dropLast(".gz".count)) : self.source
    }

    private static func encoding(named name: String) throws -> TextEncoding {
        guard let encoding = TextEncoding(name) else {
            throw ValidationError("unknown encoding; use a name such as utf-8, utf-16, windows-1252 or latin1")
        }
        return encoding
    }

    func validate() throws {
        guard self.isServer || !self.redis.needsServer else {
            throw ValidationError(
                "--follow, --scan, --source-ca, --source-cert and --source-key require a server as the "
                    + "source, such as redis://127.0.0.1"
            )
        }
        guard !self.redis.standalone || (self.redis.prune && !self.isServer) else {
            throw ValidationError("--standalone applies only to --prune with an RDB file")
        }
        guard !self.postgresText || self.table.named == nil && self.table.delimiter == nil else {
            throw ValidationError("--postgres-text cannot be used with --format or --delimiter")
        }
        guard self.columns == nil || self.postgresText || self.table.format(for: self.uncompressedName) == .csv else {
            throw ValidationError("--columns applies only to CSV; name the file *.csv, or add --format csv")
        }
        guard !self.dryRun || !self.redis.follow else {
            throw ValidationError("--dry-run cannot be used with --follow")
        }
    }

    func run() async throws {
        guard self.indexColumn.isEmpty || !self.keyColumn.isEmpty else {
            throw ValidationError("--index-column needs --key-column")
        }
        let implied: TableFormat? = self.postgresText ? .csv : nil
        guard var style = try self.table.style(for: self.uncompressedName, keyColumns: self.keyColumn, implied: implied)
        else {
            guard self.encoding == nil else {
                throw ValidationError(
                    "--encoding applies only to JSON Lines and CSV; name the file *.jsonl or *.csv, or add --format")
            }
            return try await self.cluster.withClient { try await RedisImport(self, $0).run() }
        }
        guard !self.isServer, !self.redis.prune, !self.redis.skipUnsupported else {
            throw ValidationError(
                "JSON Lines and CSV can be imported only from a file, and do not support --prune or --skip-unsupported")
        }
        style.encoding = self.encoding ?? .utf8
        style.columns = self.columns?.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        style.isPostgresText = self.postgresText
        if !self.indexColumn.isEmpty, BucketName.isRedisDatabase(ByteBuffer(string: style.bucket ?? "")) {
            throw ValidationError(
                "a Redis database cannot have secondary indexes; use --index-column with another bucket")
        }
        do { style.indexColumns = try self.indexColumn.map(IndexColumn.init) } catch {
            throw ValidationError("\(error)")
        }
        try await self.cluster.withClient { [style] in try await TableImport.run(self, style, $0) }
    }
}
