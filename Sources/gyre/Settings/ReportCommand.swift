import ArgumentParser
import GyreClient
import GyreMembership
import GyreReports
import GyreSystem

/// Writes the diagnostics for a bug report to one file.
struct ReportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract: "Write a diagnostics file for a bug report.",
        discussion: """
            The report contains the cluster status and the bucket properties. For each node, it contains system \
            information, the settings and recent log lines.

            It includes node names and addresses, bucket names and file paths. It does not include secrets, keys or \
            values. If a node does not respond, the report is written without it, and the exit code is 2.
            """
    )

    @Option(
        help: "File to create, or '-' for standard output. It must not exist yet. Default: gyre-report-TIME.json.",
        completion: .file(), transform: HomePath.expanded)
    var output: String?
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let report = try await BugReport.gather(client, timeout: self.cluster.timeout.duration)
            // The report is written even if a node is unresponsive, because that node is often its subject.
            let isPartial = ChosenNodes.tellOfSilent(report.answers)
            try self.deliver(report)
            if isPartial { throw ExitCode.quorumMissed }
        }
    }

    private func deliver(_ report: BugReport) throws {
        let path = self.output ?? report.fileName
        guard path != "-" else { return StandardStreams.write(lines: String(report.text.dropLast())) }
        try Self.write(report.text, toNew: path)
        let missing = report.answers.filter { (try? $0.result.get()) == nil }.map(\.member.name)
        let receipt = JSONText.object([("file", .text(path)), ("missing", .list(missing.map(JSONText.text)))])
        StandardStreams.writeLine(self.cluster.json ? receipt.line : "wrote \(path)")
    }

    private static func write(_ text: String, toNew path: String) throws {
        let file = try AtomicFile(path, mode: 0o666, temporaryName: .random)
        try file.append(text.utf8)
        try file.commit(overwrite: false, directorySync: .ifSupported)
    }
}
