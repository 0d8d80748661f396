import ArgumentParser
import GyreClient
import GyreReports

/// Cancels the ring change that is in progress or has been requested.
struct CancelCommand: AsyncParsableCommand {
    private static let timeout = Duration.seconds(30)

    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Cancel a join, a leave, a replacement or a change of N.",
        discussion: """
            Joining nodes are put on hold, leaving nodes stay, and the current owners keep their partitions. The \
            removal or replacement of a node that is down cannot be canceled. Changed weights and zones are applied \
            again automatically.

            A change can be canceled until the new owners have all their data. Once it has begun, every node that \
            takes part in it must be up, or be removed.

            The exit code is 0 if the change was canceled or none was in progress, 1 if it was too late, and 2 if \
            the cancellation is not complete after 30 seconds.
            """)

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let result = try await client.cancelChange(timeout: Self.timeout)
            if self.cluster.json {
                let fields: [(String, JSONText)] = [
                    ("outcome", .text(result.outcome.rawValue)), ("held", .list(result.held.map(JSONText.text))),
                    ("staying", .list(result.staying.map(JSONText.text))),
                ]
                StandardStreams.writeLine(JSONText.object(fields).line)
            } else {
                for line in Self.lines(result) { StandardStreams.writeLine(line) }
            }
            if result.outcome == .tooLate { throw ExitCode.refusedByCluster }
        }
    }

    private static func lines(_ result: Cancellation) -> [String] {
        switch result.outcome {
        case .nothing: return ["no ring change is in progress"]
        case .tooLate:
            return ["it is too late to cancel, because the new owners have already taken over"]
                + result.staying.map { "\($0) is no longer leaving, and joins the ring again" }
                + result.held.map { "to remove \($0) again, run: gyre leave \($0)" }
        case .canceled:
            var lines = ["the ring change was canceled"]
            lines += result.staying.map { "\($0) stays in the cluster" }
            lines += result.held.map {
                "\($0) is on hold; admit it with 'gyre join \($0)', or dismiss it with 'gyre leave \($0)'"
            }
            if let replicas = result.replicas { lines.append("N does not change to \(replicas)") }
            if result.isProposedAgain {
                lines.append(
                    "a new change follows for the nodes that were removed, or whose weight or zone has changed")
            }
            return lines
        }
    }
}
