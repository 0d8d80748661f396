import ArgumentParser
import FoundationEssentials
import GyreClient
import GyreImportExport
import GyreReports
import GyreSystem

/// Writes the keys of a cluster to a file that other programs read.
struct ExportCommand: AsyncParsableCommand {
    /// This is longer than the time over which nodes deliver a backlog of hints.
    private static let catchUpWaitMax = Duration.seconds(90)
    private static let pollInterval = Duration.seconds(1)

    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export keys to a Redis RDB file, or to a JSON Lines or CSV file.",
        discussion: """
            An RDB file contains the Redis databases. A JSON Lines or CSV file contains one bucket, or all of them \
            with --all-buckets. Unless you select buckets or databases, the command names the other buckets that have \
            keys.

            The exit code is 2 if such buckets exist, except for an RDB file that has keys. It is also 2 if function \
            libraries could not be exported. In both cases, the file is written.
            """
    )

    @Argument(
        help: """
            File to write: *.rdb, *.jsonl or *.csv. A file with an unknown extension is written in RDB format, unless \
            you use --format. Use - with --format to write to standard output.
            """,
        completion: .file(), transform: HomePath.expanded) var file: String
    @Flag(help: "Replace the file if it exists.") var overwrite = false
    @Flag(help: "Read and count the keys, without writing a file.") var dryRun = false
    @Flag(help: "Export all buckets to JSON Lines or CSV. Each row names its bucket.") var allBuckets = false
    @OptionGroup(title: "RDB files") var rdb: RDBExportOptions
    @OptionGroup(title: "JSON Lines and CSV") var table: TableOptions
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        let name = ExportName(self.file)
        // Check the name first. For a name such as o.csv.gz, `style(for:)` would otherwise reject --bucket, hiding the
        // real cause.
        if self.table.format(for: self.file) == nil, let objection = name.objection(to: nil, isFormatGiven: false) {
            throw ValidationError(objection)
        }
        let style = try self.table.style(for: self.file)
        if let objection = name.objection(to: style, isFormatGiven: self.table.named != nil) {
            throw ValidationError(objection)
        }
        guard !self.allBuckets || style != nil && self.table.chosen == nil else {
            throw ValidationError("--all-buckets requires a *.jsonl or *.csv file, and cannot be used with --bucket")
        }
        guard let style else {
            return try await self.withCurrentOwners { try await RDBExport(command: self, client: $0).run() }
        }
        guard self.rdb.rdbVersion == nil, self.rdb.databases.isEmpty, !self.rdb.noFunctions else {
            throw ValidationError(
                "--rdb-version, --database and --no-functions apply only to RDB files; to export a Redis database "
                    + "as JSON Lines or CSV, name its bucket, such as --bucket redis:1"
            )
        }
        try await self.withCurrentOwners { try await TableExport.run(self, style, $0) }
    }

    /// Runs `body` once every partition has an owner that is not catching up, and fails if that ends meanwhile.
    /// Listings do not read hints.
    private func withCurrentOwners(_ body: @escaping @Sendable (GyreClient) async throws -> Void) async throws {
        try await self.cluster.withClient { client in
            let deadline = ContinuousClock.now + Self.catchUpWaitMax
            var hasWaited = false
            while let (cause, mayPass) = try await self.obstacle(client) {
                guard mayPass, ContinuousClock.now < deadline else { throw Self.failure(cause) }
                if !hasWaited { StandardStreams.writeError("waiting: \(cause)") }
                hasWaited = true
                try await Task.sleep(for: Self.pollInterval)
            }
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await body(client) }
                group.addTask {
                    while true {
                        try await Task.sleep(for: Self.pollInterval)
                        // If no node responds, the export reports that by itself.
                        if let (cause, _) = try? await self.obstacle(client) { throw Self.failure(cause) }
                    }
                }
                try await group.next()
                group.cancelAll()
            }
        }
    }

    /// Why listings may fail or omit keys, and whether that ends without an operator. Nil if they are complete.
    private func obstacle(_ client: GyreClient) async throws -> (cause: String, mayPass: Bool)? {
        let rings = try await client.rings(timeout: self.cluster.timeout.duration)
        let down = rings.downOwnersWithoutMajority
        guard down.isEmpty else {
            let names = "\(down.joined(separator: ", ")) \(down.count == 1 ? "is" : "are") down"
            return ("\(names), which leaves some partitions without a majority of their owners", false)
        }
        let count = rings.partitionsWithoutCurrentOwner
        guard count > 0 else { return nil }
        return ("all owners of \(countText(count, "partition")) are catching up on writes that they missed", true)
    }

    private static func failure(_ cause: String) -> CommandFailure {
        CommandFailure(
            .quorumMissed, "cannot export all keys, because \(cause); try again when 'gyre status' reports healthy")
    }

    /// Lets `fill` write a temporary file, and renames the file once it is complete. In a dry run, `fill` receives nil.
    func writeFile<Result>(_ fill: (RDBFile?) async throws -> Result) async throws -> Result {
        let path = self.file
        let type = (try? FileManager.default.attributesOfItem(atPath: path))?[.type] as? FileAttributeType
        let exists = type != nil
        guard path != "-", !exists || type == .typeRegular else {
            throw CommandFailure(
                .usage,
                "\(path) is not a regular file; to write to standard output, use - with --format jsonl or --format csv")
        }
        guard !exists || self.overwrite else {
            throw CommandFailure(.usage, "\(path) already exists; use --overwrite to replace it")
        }
        guard !self.dryRun else { return try await fill(nil) }
        let file = try AtomicFile(path, mode: 0o600, temporaryName: .random)
        let result = try await fill(RDBFile(writingTo: file, name: path))
        try file.commit(overwrite: self.overwrite, directorySync: .ifSupported)
        return result
    }
}
