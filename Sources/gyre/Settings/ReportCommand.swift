import ArgumentParser
import GyreClient
import GyreMembership
import GyreReports
import GyreSystem

/// Writes what a bug report needs into one file.
struct ReportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract: "Write one file for a bug report, without secrets, keys or values.",
        discussion: """
            It has the status, the properties of buckets, and of each node the machine, the settings and the last lines \
            of the log. Names and addresses of nodes, names of buckets, and paths are in it.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Option(
        help: "A file that is not there yet, or - for standard output. Default: gyre-report-TIME.json.",
        completion: .file())
    var output: String?

    func run() async throws {
        try await self.cluster.withClient { client in
            let report = try await BugReport.gather(client, timeout: self.cluster.timeout.duration)
            // That a node is silent is what many reports are about, and so no failure.
            _ = ChosenNodes.tellOfSilent(report.answers)
            let path = self.output ?? report.fileName
            guard path != "-" else { return StandardStreams.write(lines: String(report.text.dropLast())) }
            try Self.write(report.text, toNew: path)
            let missing = report.answers.filter { (try? $0.result.get()) == nil }.map(\.member.name)
            let receipt = JSONText.object([("file", .text(path)), ("missing", .list(missing.map(JSONText.text)))])
            StandardStreams.writeLine(self.cluster.json ? receipt.line : "wrote \(path)")
        }
    }

    private static func write(_ text: String, toNew path: String) throws {
        let file = try AtomicFile(path, mode: 0o666, temporaryName: .random)
        try file.append(text.utf8)
        try file.commit(overwrite: false, directorySync: .ifSupported)
    }
}
