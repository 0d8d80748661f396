import ArgumentParser
import GyreAdmin
import GyreBase
import GyreClient
import GyreReports
import GyreSystem

/// Shows the running background jobs and the last backup.
struct JobsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "jobs",
        abstract: "Show running jobs and the last backup.",
        discussion: """
            Lists repairs, bucket clears and flushes, data transfers for ring changes, rebuilds of lost disks, hinted \
            handoff and backups, regardless of who started them. Routine anti-entropy is not listed.

            With --json, 'missing' lists the nodes that did not respond. The exit code is 2 if there are any.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let summary = try await JobsSummary.gather(client, timeout: self.cluster.timeout.duration)
            (self.cluster.json ? [summary.json.line] : Self.lines(summary)).forEach(StandardStreams.writeLine)
            if !summary.missing.isEmpty { throw ExitCode.quorumMissed }
        }
    }

    private static func lines(_ summary: JobsSummary) -> [String] {
        var table = TextTable([
            .init("KIND"), .init("NODE"), .init("AGE", isNumber: true), .init("PROGRESS"), .init("DESCRIPTION"),
        ])
        for (node, job) in summary.jobs {
            table.add(
                cells: job.kind, node, job.milliseconds.map { ageText(seconds: $0 / 1_000) }, Self.progress(job),
                job.what + (job.id.map { ", id \($0)" } ?? ""))
        }
        let backup = summary.lastBackup.map { noted, secondsAgo in
            let time = RFC3339.format(WallTime(milliseconds: noted.ended), precision: .milliseconds)
            return "the last backup finished \(ageText(seconds: secondsAgo)) ago, at \(time): "
                + "\(Self.counted(noted.backup.keys, "keys")), \(byteText(noted.backup.bytes)), \(noted.backup.path)"
        }
        let notes = [backup ?? "no backup has been recorded"] + summary.missing.map(\.line)
        let none = summary.missing.isEmpty ? "no jobs are running" : "no jobs are running on the nodes that responded"
        return (summary.jobs.isEmpty ? [none] : table.lines) + notes.map { TerminalText.escaped($0) }
    }

    private static func progress(_ job: Job) -> String? {
        guard let unit = job.unit else { return nil }
        guard let done = job.done else { return job.total.map { "\(Self.counted($0, unit)) left" } }
        return job.total.map { "\(done) of \(Self.counted($0, unit))" } ?? Self.counted(done, unit)
    }

    /// Formats a count with its unit. `unit` must be a plural that ends in "s", which is dropped for a count of 1.
    private static func counted(_ count: UInt64, _ unit: String) -> String {
        "\(count) \(count == 1 ? unit.dropLast() : unit[...])"
    }
}
