import ArgumentParser

/// Brings keys from a file or from a Redis server into a cluster.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Load keys from a Redis server, or from an RDB, JSON Lines or CSV file.",
        discussion: """
            The whole source is checked before anything is written. Keys that the cluster has with another value stay and \
            are listed, unless --overwrite is given. An import from Redis ends with a comparison, and with exit code 1 if \
            keys differ or have failed. One that was interrupted is started again. Files may be compressed with gzip. The server's password may be in REDISCLI_AUTH.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Argument(help: "A file, or redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE].", completion: .file()) var source:
        String
    @Flag(help: "Replace keys that the cluster has with another value.") var overwrite = false
    @Flag(help: "Check and count, but change nothing.") var dryRun = false
    @OptionGroup(title: "From Redis") var redis: RedisImportOptions
    @OptionGroup(title: "JSON Lines and CSV") var table: TableOptions
    @Option(
        help:
            "Where the keys are in a file with columns of its own. A CSV row becomes a hash, a JSON line stays as it is."
    )
    var keyColumn: String?

    var isServer: Bool { self.source.contains("://") }
    /// The name that tells the format of a file. Its content tells whether it is compressed.
    var uncompressedName: String {
        self.source.lowercased().hasSuffix(".gz") ? String(self.source.dropLast(".gz".count)) : self.source
    }

    func validate() throws {
        guard self.isServer || !self.redis.needsServer else {
            throw ValidationError("--follow, --scan and --source-… are for a server, such as redis://127.0.0.1")
        }
        guard !self.redis.standalone || (self.redis.prune && !self.isServer) else {
            throw ValidationError("--standalone is for --prune with an RDB file")
        }
        guard !self.dryRun || !self.redis.follow else { throw ValidationError("a dry run cannot --follow") }
    }

    func run() async throws {
        guard let style = try self.table.style(for: self.uncompressedName, keyColumn: self.keyColumn) else {
            return try await self.cluster.withClient { try await RedisImport(self, $0).run() }
        }
        guard !self.isServer, !self.redis.prune, !self.redis.skipUnsupported else {
            throw ValidationError("JSON Lines and CSV come from a file, without --prune and --skip-unsupported")
        }
        try await self.cluster.withClient { try await TableImport.run(self, style, $0) }
    }
}
