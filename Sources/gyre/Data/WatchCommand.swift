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
        abstract: "Print the keys that change, with their present state, until ^C.",
        discussion: """
            Each change comes at least once. With --json each event is one line, with the whole value and a token to go on from; \
            otherwise a token is printed every few seconds. After 'list anew' changes are lost to this reader, and it has to list the \
            keys again.
            """)

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "Only this bucket; Redis database 0 is redis. Default: all.") var bucket: String?
    @Option(help: "Only keys that begin with this.") var prefix = ""
    @Option(help: "The token of the last event that was dealt with. Default: from now on.") var from: String?

    func run() async throws {
        try await self.cluster.withClient { client in
            var position = ""
            for try await event in try client.changes(bucket: self.bucket, prefix: self.prefix, from: self.from) {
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
            return "list anew: the change log no longer has all changes since the token, or that is of another cluster"
        case .changed(let change):
            let words = [
                event.word, TerminalText.bucket(Array(change.name.bucket.readableBytesView)), KeyText(change.key).word,
            ]
            return (words + Self.values(change)).joined(separator: "  ")
        }
    }

    private static func values(_ change: KeyChange) -> [String] {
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
