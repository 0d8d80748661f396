import ArgumentParser
import Glibc
import GyreAdmin
import GyreClient
import GyreReports
import NIOCore

/// Shows the most requested keys and the largest keys.
struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top",
        abstract: "Show the most requested and the largest keys.",
        discussion: """
            On a terminal, the view refreshes until you press Ctrl-C. If the output is piped or --json is given, it \
            is printed once.

            Rates cover the last ten seconds across all nodes and protocols. Each node counts every request up to \
            1,000 requests per second, and uses sampling above that rate.

            With --json, 'missing' lists the nodes that did not respond. If the output is printed once, the exit \
            code is then 2.
            """
    )

    @Option(help: "Number of keys in each list, from 1 to 100. The live view shows only as many as fit on the screen.")
    var count = 10
    @Flag(help: "Print once and exit, even on a terminal.") var once = false
    @Option(help: "Refresh interval, at least 100ms.") var interval = TimeText(seconds: 1)
    @OptionGroup var cluster: ClusterOptions

    /// Whether the view refreshes.
    var isLive: Bool { StandardStreams.isTerminal && !self.once && !self.cluster.json }

    func validate() throws {
        guard (1...LargestKeys.countMax).contains(self.count) else {
            throw ValidationError("--count must be between 1 and \(LargestKeys.countMax)")
        }
        guard self.interval.milliseconds >= 100 else { throw ValidationError("--interval must be at least 100ms") }
    }

    func run() async throws {
        try await self.cluster.withClient(adoptsNewCluster: true) { client in
            // Query once before the refresh loop, so that a wrong address or a missing permission ends the command.
            let summary = try await self.look(client)
            guard self.isLive else {
                let lines = self.cluster.json ? [summary.json.line] : Self.lines(summary, count: self.count)
                lines.forEach(StandardStreams.writeLine)
                if !summary.hottest.missing.isEmpty { throw ExitCode.quorumMissed }
                return
            }
            try await keepShowing(every: self.interval.duration, json: false) {
                self.screen(try await self.look(client))
            }
        }
    }

    private func look(_ client: GyreClient) async throws -> TopSummary {
        try await TopSummary.gather(client, count: self.count, timeout: self.cluster.timeout.duration)
    }

    /// Returns as many lines as fit on the terminal, because output that scrolls cannot be redrawn.
    private func screen(_ summary: TopSummary) -> [String] {
        var size = winsize()
        let rows = ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_row > 0 ? Int(size.ws_row) : 24
        let columns = max(2, StandardStreams.columns ?? 80)
        var (count, lines) = (self.count, Self.lines(summary, count: self.count))
        while lines.count >= rows, count > 1 {
            count = min(count - 1, rows)
            lines = Self.lines(summary, count: count)
        }
        return lines.map { $0.count < columns ? $0 : "\($0.prefix(columns - 2))…" }
    }

    private static func lines(_ summary: TopSummary, count: Int) -> [String] {
        let hot = summary.hottest
        var hottest = TextTable([
            .init("TOTAL/S", isNumber: true), .init("READS/S", isNumber: true), .init("WRITES/S", isNumber: true),
            .init("BUCKET"), .init("KEY"),
        ])
        for key in hot.keys.prefix(count) {
            hottest.add(
                [key.perSecond, key.readsPerSecond, key.writesPerSecond].map(Self.rate) + Self.name(key.bucket, key.key)
            )
        }
        var largest = TextTable([.init("SIZE", isNumber: true), .init("TYPE"), .init("BUCKET"), .init("KEY")])
        for key in summary.largest.keys.prefix(count) {
            let type = TerminalText.escaped(key.type) + (key.isNearLimit ? " (near the size limit)" : "")
            largest.add([byteText(key.bytes), type] + Self.name(key.bucket, key.key))
        }
        let none = hot.requestsPerSecond > 0 ? "no key stands out" : "no keys were requested"
        var lines = ["hottest keys (\(Self.rate(hot.requestsPerSecond)) requests per second in total)"]
        lines += hot.keys.isEmpty ? [none] : hottest.lines
        lines += ["", "largest keys"]
        lines +=
            summary.largest.keys.isEmpty ? ["no key is \(LargestKeys.bytesLeast >> 10) KiB or larger"] : largest.lines
        return lines + (hot.missing.map(\.line) + summary.warnings).map { TerminalText.escaped($0) }
    }

    private static func name(_ bucket: [UInt8], _ key: [UInt8]) -> [String] {
        [TerminalText.bucket(bucket), TerminalText.escaped(KeyText(ByteBuffer(bytes: key)).word)]
    }

    /// Formats a rate, with one decimal place if it is below 10.
    private static func rate(_ rate: Double) -> String {
        rate > 0 && rate < 9.95 ? "\((rate * 10).rounded() / 10)" : "\(UInt64(exactly: rate.rounded()) ?? .max)"
    }
}
