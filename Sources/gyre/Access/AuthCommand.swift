import ArgumentParser
import GyreAdmin
import GyreClient
import GyreMessages
import GyreReports

/// Shows or sets whether the cluster requires authentication.
struct AuthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth",
        abstract: "Show or set whether the cluster requires authentication.",
        discussion: """
            The mode determines what unauthenticated clients can do:

              off    They have full access.
              audit  They have full access, and nodes log what 'on' would deny.
              on     They are rejected.

            With 'off' and 'on', authenticated clients are limited to their user's permissions. With 'audit', \
            permissions are not enforced for any client. Before you can set 'on', an enabled user must have the grant \
            'admin:*'.

            If you are locked out, run this on a node as the owner of its data directory:

              gyre auth off --node DATA/admin.sock
            """
    )

    @Argument(help: ArgumentHelp("New mode: off, audit or on. Omit it to show the current mode.", valueName: "mode"))
    var mode: String?
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard let mode, AccessMode(text: mode) == nil else { return }
        throw ValidationError("the mode must be off, audit or on, not '\(mode)'")
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            let request = self.mode.flatMap { AccessMode(text: $0) }.map { AccessRequest.setMode($0) } ?? .mode
            let report = try await client.ask(request)
            StandardStreams.writeLine(
                self.cluster.json
                    ? JSONText.object([("auth", .text(report.mode.text))]).line : "auth is \(report.mode.text)")
        }
    }
}
