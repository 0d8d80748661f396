import ArgumentParser
import GyreClient
import GyreReports
import NIOCore

/// Lists keys.
struct KeysCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keys",
        abstract: "List the keys in a bucket.",
        discussion: """
            Keys are not sorted. Without --limit, the command prints all keys to a pipe or file, and 1,000 keys to a \
            terminal or with --json. If more keys remain, it prints a cursor. Pass that to --cursor to continue. A \
            cursor works on any node and does not expire.

            A key that cannot be printed as a plain line is shown as --encoded-key=..., which every command \
            accepts in place of a key.

            A listing queries as many replicas of each key as a read does, so each page may take \
            up to ten times --timeout.
            """
    )

    /// The maximum number of keys requested per page.
    private static let pageMax = 1_000

    @Option(help: "Bucket to list.") var bucket = "default"
    @Option(help: "List only keys that start with this prefix.") var prefix = ""
    @Option(help: "Approximate maximum number of keys to print.") var limit: Int?
    @Option(help: "Cursor returned by a previous listing.") var cursor: String?
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard self.limit ?? 1 > 0 else { throw ValidationError("--limit must be at least 1") }
    }

    func run() async throws {
        let limit = self.limit ?? (self.cluster.json || StandardStreams.isTerminal ? Self.pageMax : .max)
        try await self.cluster.withClient { client in
            var cursor = self.cursor
            var keys: [ByteBuffer] = []
            var count = 0
            repeat {
                let page = try await client.keys(
                    bucket: self.bucket, prefix: ByteBuffer(string: self.prefix), cursor: cursor,
                    limit: min(Self.pageMax, limit - count))
                cursor = page.cursor
                count += page.names.count
                if self.cluster.json {
                    keys += page.names
                } else {
                    for key in page.names { StandardStreams.writeLine(KeyText(key).word) }
                }
            } while cursor != nil && count < limit
            if self.cluster.json {
                return StandardStreams.writeLine(
                    JSONText.object([
                        ("bucket", .text(self.bucket)), ("keys", .list(keys.map { .object([KeyText($0).field]) })),
                        ("cursor", cursor.map(JSONText.text) ?? .null),
                    ]).line)
            }
            if let cursor { StandardStreams.writeError("gyre: there are more keys; continue with --cursor \(cursor)") }
        }
    }
}
