import ArgumentParser
import GyreClient
import GyreReports

/// Shows the disk usage of each bucket and node.
struct UsageCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "usage",
        abstract: "Show the number of keys and the size of each bucket, largest first.",
        discussion: """
            SIZE is the size of one copy of the keys and their records. STORED is the total for all replicas. \
            EXPIRING is the number of keys with a TTL. DISK is the size of a node's files, including hints, deleted \
            keys and space that has not been reclaimed yet.

            Redis database 0 is the bucket 'redis', and database 1 is 'redis:1'. To find the \
            largest keys, use 'gyre top'.

            With --json, 'buckets' has the largest buckets, 'others' has the sum of the rest or null, and 'exact' \
            tells whether the counts are exact.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let summary = try await UsageSummary.gather(client, timeout: self.cluster.timeout.duration)
            if self.cluster.json {
                StandardStreams.writeLine(summary.json.line)
            } else {
                for line in Self.buckets(summary) + [""] + Self.nodes(summary) { StandardStreams.writeLine(line) }
                for warning in summary.warnings { StandardStreams.writeError("warning: \(warning)") }
            }
            if !summary.isComplete { throw ExitCode.quorumMissed }
        }
    }

    private static func buckets(_ summary: UsageSummary) -> [String] {
        var table = TextTable(
            [.init("BUCKET")] + ["KEYS", "EXPIRING", "SIZE", "STORED"].map { .init($0, isNumber: true) })
        func add(_ name: String, _ bucket: UsageSummary.Bucket) {
            table.add([
                name, String(bucket.keys), String(bucket.expiring), size(bucket.bytes), size(bucket.storedBytes),
            ])
        }
        for bucket in summary.buckets { add(TerminalText.bucket(bucket.name), bucket) }
        if let others = summary.others { add("(others)", others) }
        add("(total)", summary.total)
        return table.lines
    }

    private static func nodes(_ summary: UsageSummary) -> [String] {
        var table = TextTable([.init("NODE"), .init("STORED", isNumber: true), .init("DISK", isNumber: true)])
        for node in summary.nodes {
            table.add([node.name, node.storedBytes.map(size) ?? "-", node.diskBytes.map(byteText) ?? "-"])
        }
        return table.lines
    }
}

private func size(_ bytes: Int) -> String { byteText(UInt64(clamping: bytes)) }
