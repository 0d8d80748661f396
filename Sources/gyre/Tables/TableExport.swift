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

/// Writes one bucket or all buckets as JSON Lines or CSV.
enum TableExport {
    static func run(_ command: ExportCommand, _ style: TableStyle, _ client: GyreClient) async throws {
        let meter = WorkMeter(isQuiet: command.cluster.json)
        defer { meter.end() }
        var style = style
        if style.delimiter == nil, command.file.lowercased().hasSuffix(".tsv") { style.delimiter = 9 }
        let cluster = try await RedisDatabases(client, waitsForNodes: false)
        let buckets = command.allBuckets ? try await cluster.allBuckets() : [command.table.bucket]
        var omitted = OmittedBuckets()
        if !command.allBuckets, command.table.chosen == nil {
            omitted = try await OmittedBuckets(besides: [ByteBuffer(string: command.table.bucket)], in: cluster)
        }
        var writer = TableWriter(style, namesBuckets: command.allBuckets)
        var count = 0
        func encode(to write: (ByteBuffer) throws -> Void) async throws {
            for bucket in buckets {
                try await Self.read(bucket, from: cluster) { rows, now in
                    for var row in rows {
                        if command.allBuckets { row.bucket = ByteBuffer(string: bucket) }
                        try writer.add(row, at: now)
                    }
                    count += min(1, rows.count)
                    meter.show { _ in "exporting: \(countText(count, "key"))" }
                    guard writer.bytes.readableBytes >= 1 << 20 else { return }
                    try write(writer.bytes)
                    writer.bytes.clear()
                }
            }
            try write(writer.bytes)
        }
        let isPiped = command.file == "-" && !command.dryRun
        if command.file == "-" {
            try await encode { if isPiped { Self.show($0) } }
        } else {
            try await command.writeFile { file in try await encode { try file?.write($0) } }
        }
        meter.end()
        if writer.longCells > 0 {
            meter.warn(
                "Excel will truncate \(countText(writer.longCells, "cell")) with more than "
                    + "\(TableWriter.cellLengthMax) characters"
            )
        }
        let document = JSONText.object([
            ("bucket", command.allBuckets ? .null : .text(command.table.bucket)), ("keys", .integer(Int64(count))),
            omitted.jsonField,
        ])
        let origin = command.allBuckets ? countText(buckets.count, "bucket") : "bucket \(command.table.bucket)"
        let line = "\(command.dryRun ? "dry run" : "exported"): \(countText(count, "key")) from \(origin)"
        let summary = command.cluster.json ? document.line : line
        if isPiped { StandardStreams.writeError(summary) } else { StandardStreams.writeLine(summary) }
        omitted.report(advice: "add --all-buckets, or choose one bucket with --bucket")
        if !omitted.names.isEmpty { throw ExitCode.quorumMissed }
    }

    /// Passes the rows of each key to `body`, with the time at which they were read.
    private static func read(
        _ bucket: String, from cluster: RedisDatabases, _ body: ([TableRow], _ now: UInt64) throws -> Void
    ) async throws {
        let hasDefaultTTL = try await cluster.bucket(bucket).timeToLive != nil
        // Skip duplicates, because a listing may return a key twice during a ring change.
        var seen = Set<UInt128>()
        try await cluster.list(bucket: bucket) { page in
            let names = try page.filter { seen.insert(SourceKey(0, $0).digest).inserted }.map {
                try objectName(bucket, KeyText($0))
            }.filter { !RestoreNote.isPage($0) }
            try await cluster.readWhole(names: names) { place, response, time in
                var rows = try Self.rows(in: response, key: names[place].key, at: time.milliseconds)
                // Without this mark, an import would give a permanent key the bucket's default TTL.
                for index in rows.indices where hasDefaultTTL { rows[index].isPermanent = rows[index].expiry == nil }
                try body(rows, time.milliseconds)
            }
            return true
        }
    }

    private static func rows(in response: ClientResponse, key: ByteBuffer, at now: UInt64) throws -> [TableRow] {
        guard response != .failed(.longList) else {
            throw InputError(
                "the list '\(KeyText(key).word)' is too large for JSON Lines or CSV; export to an RDB file instead")
        }
        guard let stored = StoredRows(response, key: key, at: now) else {
            throw InputError("the stored value of '\(KeyText(key).word)' is corrupt")
        }
        return stored.rows
    }

    private static func show(_ bytes: ByteBuffer) {
        guard StandardStreams.isTerminal else { return StandardStreams.write(bytes.readableBytesView) }
        StandardStreams.write(
            TerminalText.escaped(String(buffer: bytes), keeping: ["\r", "\n", "\t", "\u{FEFF}"]).utf8)
    }
}

/// The stored value of a key, converted to rows.
struct StoredRows {
    var rows: [TableRow] = []
    let context: VersionVector

    /// Returns nil if the response is neither a valid record nor "not found".
    init?(_ response: ClientResponse, key: ByteBuffer, at now: UInt64) {
        if case .notFound(let context) = response {
            self.context = context
            return
        }
        guard case .found(let record) = response, let siblings = try? Siblings(encoded: record),
            let rows = try? TableRow.rows(of: key, siblings, at: now)
        else { return nil }
        self.rows = rows
        self.context = siblings.context
    }
}
