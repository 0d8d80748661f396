import ArgumentParser
import GyreBackup
import GyreBase
import GyreCausality
import GyreClient
import GyreImportExport
import GyreMessages
import GyreRedis
import GyreReports
import NIOCore

/// Loads JSON Lines or CSV into the cluster. The file is read twice, so that nothing is written unless the whole file is
/// valid.
struct TableImport {
    private let command: ImportCommand
    private let cluster: RedisDatabases

    static func run(_ command: ImportCommand, _ style: TableStyle, _ client: GyreClient) async throws {
        let file = try RDBFile.open(command.source, temporaryFolder: EnvironmentNames.temporaryFolder)
        let meter = WorkMeter(isQuiet: command.cluster.json)
        defer { meter.end() }
        let work = Self(command: command, cluster: try await RedisDatabases(client))
        var (planned, tally) = (0, ImportTally())
        var buckets = Set<ByteBuffer>()
        tally.hasDatabases = false
        var failures = LoadFailures()
        let notes = try await work.read(file, style, ifWrong: "nothing was written") { bucket, keys in
            buckets.insert(ByteBuffer(string: bucket.name))
            planned += keys.count
            for row in keys.joined() where row.value.bytes > Collection.bytesMax {
                meter.warn(
                    "\(SourceKey(0, row.key).word) exceeds the \(Collection.bytesMax >> 20) MiB limit for a "
                        + "collection; it will be imported, but clients may not be able to add members to it"
                )
            }
            meter.show { _ in "checking: \(countText(planned, "key"))" }
        }
        for note in notes { meter.warn(note) }
        do {
            _ = try await work.read(file, style, ifWrong: "the file changed during the import") { bucket, keys in
                let names = try keys.map { try objectName(bucket.name, KeyText($0[0].key)) }
                let loader = BucketLoader(command: command, cluster: work.cluster, bucket: bucket)
                let place = buckets.count > 1 ? "bucket \(bucket.name)" : nil
                for (name, result) in zip(names, try await loader.settle(keys, names)) {
                    switch result {
                    case .success(let plan): tally.add(SourceKey(0, name.key), plan.outcome, reason: place)
                    case .failure(let error):
                        tally.add(SourceKey(0, name.key), .failed)
                        try failures.add(key: name, error)
                    }
                }
                meter.show { _ in "copying: \(tally.total) of \(planned) keys" }
            }
        } catch {
            for line in failures.lines { meter.warn(line) }
            meter.warn(
                "stopped after \(tally.total) of \(countText(planned, "key")); run the same "
                    + "command again to import the rest"
            )
            guard !command.dryRun else { throw error }
            throw partialFailure(
                error, after: "the import stopped after writing at least \(countText(tally[.written], "key"))")
        }
        meter.end()
        try work.report(tally, failures, buckets: buckets)
    }

    private func report(_ tally: ImportTally, _ failures: LoadFailures, buckets: Set<ByteBuffer>) throws {
        let isDry = self.command.dryRun
        let only = buckets.count > 1 ? nil : buckets.first.map { String(buffer: $0) } ?? self.command.table.bucket
        if self.command.cluster.json {
            let summaryFields: [(String, JSONText)] = [
                ("bucket", only.map(JSONText.text) ?? .null), (isDry ? "dry_run" : "copied", tally.json),
            ]
            StandardStreams.writeLine(JSONText.object(summaryFields + failures.jsonFields).line)
        } else {
            let target = only.map { "bucket \($0)" } ?? "\(buckets.count) buckets"
            let title = "\(isDry ? "dry run for" : "copied to") \(target): \(tally.summary)"
            for line in [title] + tally.lines([.conflict]) + failures.lines { StandardStreams.writeLine(line) }
        }
        if tally[.conflict] > 0 {
            StandardStreams.writeError(
                "gyre: some keys already exist in Gyre with a different value or other terms; use --overwrite to replace them"
            )
        }
        try failures.exitIfAny(of: "import")
        if tally[.conflict] > 0 { throw ExitCode.different }
    }

    /// Passes the rows of all keys to `body` in batches of one bucket, and returns the reader's notes.
    private func read(
        _ file: RDBFile, _ style: TableStyle, ifWrong: String, _ body: (Bucket, [[TableRow]]) async throws -> Void
    ) async throws -> [String] {
        var (batch, bytes) = ([[TableRow]](), 0)
        var current: Bucket?
        func flush() async throws {
            if let current, !batch.isEmpty { try await body(current, batch) }
            batch = []
            bytes = 0
        }
        do {
            var reader = try TableReader(style, more: try file.contents())
            while let rows = try reader.next() {
                let name = rows[0].bucket.map { String(buffer: $0) } ?? self.command.table.bucket
                if current?.name.utf8.elementsEqual(name.utf8) != true {
                    try await flush()
                    current = try await self.cluster.bucket(name)
                }
                guard rows.count == 1 || current?.conflicts == .siblings else {
                    throw reader.placed(
                        TableError(
                            "the key has siblings, but bucket \(name) has conflicts=lww and shows only one value per "
                                + "key; import into a bucket with conflicts=siblings"))
                }
                batch.append(rows)
                bytes += rows.reduce(0) { $0 + $1.value.bytes }
                if batch.count >= BatchLimit.keys || bytes >= BatchLimit.bytes { try await flush() }
            }
            try await flush()
            return reader.notes
        } catch let error as TableError { throw InputError("\(self.command.source), \(error) (\(ifWrong))") }
    }
}
