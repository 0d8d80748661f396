import ArgumentParser
import GyreAdmin
import GyreClient
import GyreReports

/// Lists the client connections of all nodes.
struct ClientsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "clients",
        abstract: "List client connections on all nodes.",
        discussion: """
            Prints one line for each open Gyre, Redis or HTTP connection. For each node, the most recently active \
            connections come first. The LAST column shows the last command. The list includes the connections of this \
            command, but not the connections that nodes open themselves.

            With --json, 'missing' lists the nodes that did not respond. The exit code is 2 if there are any. The \
            field 'left_out' counts the connections that exceed the limit of the list.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let summary = try await ClientsSummary.gather(
                client, count: ConnectionsQuestion.countMax, timeout: self.cluster.timeout.duration)
            (self.cluster.json ? [summary.json.line] : Self.lines(summary)).forEach(StandardStreams.writeLine)
            if !summary.missing.isEmpty { throw ExitCode.quorumMissed }
        }
    }

    private static func lines(_ summary: ClientsSummary) -> [String] {
        var table = TextTable([
            .init("NODE"), .init("PROTOCOL"), .init("ADDRESS"), .init("USER"), .init("AGE", isNumber: true),
            .init("IDLE", isNumber: true), .init("LAST"), .init("NAME"),
        ])
        for (node, client) in summary.clients {
            table.add(
                cells: node, client.listener + (client.isEncrypted ? "+tls" : ""), client.address, client.user,
                ageText(seconds: client.ageMilliseconds / 1_000), ageText(seconds: client.idleMilliseconds / 1_000),
                client.lastCommand, client.name)
        }
        var total = "\(summary.total) \(summary.total == 1 ? "connection" : "connections"): "
        total += summary.protocols.map { "\($0.count) \($0.name)" }.joined(separator: ", ")
        if summary.leftOut > 0 { total += "; \(summary.leftOut) not listed (longest idle)" }
        return table.lines + ([total] + summary.missing.map(\.line)).map { TerminalText.escaped($0) }
    }
}
