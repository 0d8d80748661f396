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
        abstract: "Show the nodes of the cluster; the last line says healthy, or what is wrong.",
        discussion: """
            A terminal that is too narrow for all columns gets the most important ones. With --check the exit code is 0 when \
            the cluster is healthy, 1 when somebody should look at it, and 69 when no node answers.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Flag(help: "Show members that were removed, too; --json always does.") var all = false
    @Flag(help: "Print one line, and tell by the exit code whether the cluster is healthy.") var check = false
    @Flag(help: "Show it again and again until ^C; with --json one line each time.") var watch = false
    @Option(help: "With --watch: the time between two looks, at least 100ms.") var interval = TimeText(seconds: 1)

    func validate() throws {
        guard self.interval.milliseconds >= 100 else { throw ValidationError("--interval is at least 100ms") }
        guard !(self.check && self.watch) else { throw ValidationError("--check and --watch exclude each other") }
    }

    func run() async throws {
        try await self.cluster.withClient(adoptsNewCluster: self.watch) { client in
            if self.watch { return try await self.keepWatching(client) }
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
            return try await StatusSummary.gather(client, timeout: self.cluster.timeout.duration / 2)
        } catch {
            // For whoever checks, a node that hangs is as silent as one that is gone.
            guard self.check, error.exitCode == .quorumMissed else { throw error }
            throw GyreError(.noNodeReachable, "no node answers: \(error.message)", try: error.hint)
        }
    }

    private func keepWatching(_ client: GyreClient) async throws {
        try await keepShowing(every: self.interval.duration, json: self.cluster.json) {
            let summary = try await self.look(client)
            return self.cluster.json ? [summary.json.line] : summary.lines(all: self.all)
        }
    }
}

/// What is written so that the next picture takes the place of the one before it. Pure value.
struct WatchScreen {
    /// Whether pictures are drawn over each other; elsewhere they follow each other, with `gap` between them.
    let isRedrawn: Bool
    let gap: String
    private var isFirst = true

    init(isRedrawn: Bool, gap: String) {
        self.isRedrawn = isRedrawn
        self.gap = gap
    }

    /// The text for one picture.
    mutating func picture(_ lines: [String]) -> String {
        defer { self.isFirst = false }
        guard self.isRedrawn else { return (self.isFirst ? "" : self.gap) + lines.map { $0 + "\n" }.joined() }
        // The screen is cleared once; after that each line is overwritten, and what is left of older ones cleared: no flicker.
        return (self.isFirst ? "\u{1B}[2J" : "") + "\u{1B}[H" + lines.map { $0 + "\u{1B}[K\n" }.joined() + "\u{1B}[J"
    }
}
