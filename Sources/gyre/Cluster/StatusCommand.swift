import ArgumentParser
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Shows the members of the cluster and what is wrong with it.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the nodes of the cluster and any problems.",
        discussion: """
            The last line is 'healthy' or describes the problems. A narrow terminal shows only \
            the most important columns.

            SHARE is the node's percentage of all replicas stored in the cluster. HINTS is the number of writes that \
            other nodes are holding for the node, and LAG is the age of the oldest one. TRANSFERS is the number of \
            partitions that the node still has to receive or hand over.

            With --check, the exit code is 0 if the cluster is healthy, 1 if it needs attention, \
            and 69 if no node responds.
            """
    )

    @Flag(help: "Also show removed nodes. --json always includes them.") var all = false
    @Flag(help: "Print one line and report the cluster's health in the exit code.") var check = false
    @Flag(help: "Do not count an overdue backup as a problem, for example during a rolling restart.")
    var ignoreBackups = false
    @Flag(help: "Refresh until you press Ctrl-C. With --json, print one line per refresh.") var watch = false
    @Flag(help: "Show Bloom filter statistics instead: lookups and SSTable reads avoided on each node.")
    var bloom = false
    @Option(help: "Refresh interval for --watch, at least 100ms.") var interval = TimeText(seconds: 1)
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard self.interval.milliseconds >= 100 else { throw ValidationError("--interval must be at least 100ms") }
        guard !(self.check && self.watch) else { throw ValidationError("--check and --watch cannot be used together") }
        guard !(self.bloom && (self.check || self.all)) else {
            throw ValidationError("--bloom cannot be used with --check or --all")
        }
    }

    func run() async throws {
        try await self.cluster.withClient(adoptsNewCluster: self.watch) { client in
            if self.watch { return try await self.keepWatching(client) }
            if self.bloom {
                let summary = try await self.bloomSummary(client)
                for line in self.lines(summary) { StandardStreams.writeLine(line) }
                if summary.nodes.contains(where: { $0.counts == nil }) { throw ExitCode.quorumMissed }
                return
            }
            let summary = try await self.look(client)
            if self.cluster.json {
                StandardStreams.writeLine(summary.json.line)
            } else if self.check {
                StandardStreams.writeLine(summary.line)
            } else {
                for line in summary.lines(all: self.all) { StandardStreams.writeLine(line) }
            }
            if self.check, !summary.problems.isEmpty { throw ExitCode.notHealthy }
        }
    }

    private func look(_ client: GyreClient) async throws -> StatusSummary {
        do throws(GyreError) {
            var summary = try await StatusSummary.gather(
                client, timeout: self.cluster.timeout.duration / 2, namesKeys: true)
            summary.ignoresBackups = self.ignoreBackups
            return summary
        } catch {
            // For `--check`, a node that hangs counts as unreachable.
            guard self.check, error.exitCode == .quorumMissed else { throw error }
            throw GyreError(
                .noNodeReachable, "no node responds: \(error.message)", try: error.hint, command: error.commandHint)
        }
    }

    private func bloomSummary(_ client: GyreClient) async throws -> BloomSummary {
        BloomSummary(try await client.gatherStatus(timeout: self.cluster.timeout.duration))
    }

    private func lines(_ summary: BloomSummary) -> [String] { self.cluster.json ? [summary.json.line] : summary.lines }

    private func keepWatching(_ client: GyreClient) async throws {
        try await keepShowing(every: self.interval.duration, json: self.cluster.json) {
            if self.bloom { return self.lines(try await self.bloomSummary(client)) }
            let summary = try await self.look(client)
            return self.cluster.json ? [summary.json.line] : summary.lines(all: self.all)
        }
    }
}

/// Produces the output for a display that refreshes, in which each frame replaces the previous one.
struct WatchScreen {
    /// Whether each frame is drawn over the previous one. Otherwise frames are appended, separated by `gap`.
    let isRedrawn: Bool
    let gap: String
    private var isFirst = true

    init(isRedrawn: Bool, gap: String) {
        self.isRedrawn = isRedrawn
        self.gap = gap
    }

    /// Returns the text for one frame.
    mutating func picture(_ lines: [String]) -> String {
        defer { self.isFirst = false }
        guard self.isRedrawn else { return (self.isFirst ? "" : self.gap) + lines.map { $0 + "\n" }.joined() }
        // To avoid flicker, clear the screen only once. Later frames overwrite each line and erase what remains.
        return (self.isFirst ? "\u{1B}[2J" : "") + "\u{1B}[H" + lines.map { $0 + "\u{1B}[K\n" }.joined() + "\u{1B}[J"
    }
}
