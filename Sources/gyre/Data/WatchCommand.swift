import ArgumentParser
import GyreBase
import GyreClient
import GyreHTTP
import GyreReports
import NIOCore

/// Prints the change feed.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Follow the change feed: print each key that changes, with its current value.",
        discussion: """
            The command runs until you press Ctrl-C. Each change is delivered at least once.

            A feed token is printed every few seconds. Pass it to --from to resume from that point. With --json, each \
            event is one line that includes the full value and a feed token.

            If the feed has a gap because some changes are no longer available, you must resynchronize by listing the \
            keys again with 'gyre keys'. The command reports a gap with a line that starts with 'list anew', meaning \
            "list the keys again" (the event list_anew in JSON).
            """)

    @Option(help: "Show only this bucket. Redis database 0 is the bucket 'redis'. Default: all buckets.") var bucket:
        String?
    @Option(help: "Show only keys that start with this prefix.") var prefix = ""
    @Option(help: "Feed token of the last event that you processed. Default: start from now.") var from: String?
    @Flag(help: "Show only the bucket, the key and whether it was changed or deleted. Values are not transferred.")
    var keysOnly = false
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            var position = ""
            let feed = try client.changes(
                bucket: self.bucket, prefix: self.prefix, from: self.from, keysOnly: self.keysOnly)
            for try await event in feed {
                let line = self.cluster.json ? event.json.line : Self.line(event)
                if case .position = event.kind {
                    if line == position { continue }
                    position = line
                }
                StandardStreams.writeLine(line)
            }
        }
    }

    private static func line(_ event: FeedEvent) -> String {
        switch event.kind {
        case .position(let nodes):
            return "token    \(event.token)" + (nodes.isEmpty ? "" : "  waits for \(nodes.joined(separator: ", "))")
        case .listAnew:
            return "list anew: the change log no longer has all changes since this feed token, a data directory was "
                + "restored from a copy, or the token is from another cluster; list the keys again"
        case .changed(let change):
            let words = [
                event.word, TerminalText.bucket(Array(change.name.bucket.readableBytesView)), KeyText(change.key).word,
            ]
            return (words + Self.values(change)).joined(separator: "  ")
        }
    }

    private static func values(_ change: KeyChange) -> [String] {
        if change.isKeyOnly { return [] }
        if change.isLongList { return ["(a long list)"] }
        if let members = change.collection {
            return ["(\(members.kind.rawValue) of \(members.all.count))"]
        }
        return change.state.siblings.map(\.value).map { value in
            let text = value.readableBytes <= 200 ? String(validating: value.readableBytesView, as: UTF8.self) : nil
            return text.map { TerminalText.escaped($0) } ?? "(\(value.readableBytes) bytes)"
        }
    }
}
