import ArgumentParser
import GyreAdmin
import GyreClient
import GyreMessages
import GyreReports
import NIOCore

/// Shows and sets whether the Redis databases are strict.
struct StrictRedisCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "strict-redis",
        abstract: "Show or set whether the Redis databases are strict.",
        discussion: """
            In a strict database, commands on one key are linearizable and transactions are strictly serializable, \
            but a key is unavailable unless a majority of its replicas can be reached.

              on   Redis databases default to sloppy=off. This is the default.
              off  Redis databases default to sloppy=on, and stay writable on both sides of a network partition.

            A database's own sloppy property overrides the setting. The cluster stores the setting, and it overrides \
            the --strict-redis option of every node. After a switch to on, the guarantee begins when an automatic \
            repair has finished. Run this command without an argument to check.

            The setting cannot be turned off while a collection above 32 MiB depends on it.

            A change requires the grant 'admin:*'. The exit code is 2 if a node that responds keeps the old value. \
            With --json, the command prints 'notes' and the fields of the 'strict' object of 'gyre status --json', \
            which docs/reference/http-api.md describes.
            """
    )

    private static let pollInterval = Duration.milliseconds(50)

    @Argument(help: "New value: on or off. Omit it to show the current state.", completion: .list(["on", "off"]))
    var value: String?
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard let value, SwitchText.value(value) == nil else { return }
        throw ValidationError("the value must be on or off, not '\(value)'")
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            guard let isOn = self.value.flatMap(SwitchText.value) else {
                return self.write(try await self.look(client))
            }
            try await client.ask(StrictRedisChange(isOn: isOn))
            let summary: StrictnessSummary
            do { summary = try await self.awaitAgreement(on: isOn, client) } catch let error as GyreError {
                throw partialFailure(error, after: "one node has accepted the new setting")
            }
            if !summary.nodesSilent.isEmpty {
                StandardStreams.writeError(
                    "gyre: warning: no response from \(summary.nodesSilent.joined(separator: ", ")); "
                        + "a node adopts the setting when it reconnects to the cluster")
            }
            self.write(summary)
        }
    }

    private func look(_ client: GyreClient) async throws -> StrictnessSummary {
        StrictnessSummary(try await client.gatherStatus(timeout: self.cluster.timeout.duration / 2))
    }

    /// Waits until every node that responds has the new value.
    private func awaitAgreement(on isOn: Bool, _ client: GyreClient) async throws -> StrictnessSummary {
        let deadline = ContinuousClock.now + self.cluster.timeout.duration
        while true {
            let summary = try await self.look(client)
            let others = isOn ? summary.nodesOff : summary.nodesOn
            if others.isEmpty { return summary }
            guard ContinuousClock.now < deadline else {
                throw CommandFailure(
                    .quorumMissed,
                    "strict-redis is still \(isOn ? "off" : "on") on \(others.joined(separator: ", ")); either the "
                        + "nodes cannot reach each other or another client changed the setting. Check 'gyre status' "
                        + "and run the command again.", mayHaveHappened: true)
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func write(_ summary: StrictnessSummary) {
        if self.cluster.json {
            let notes = JSONText(notes: summary.note)
            return StandardStreams.writeLine(JSONText.object(summary.fields + [("notes", notes)]).line)
        }
        var state = summary.isOn ? "on" : "off"
        if !summary.isOn, !summary.nodesOn.isEmpty {
            let nodesOn = summary.nodesOn.joined(separator: ", ")
            state = "on for \(nodesOn) and off for \(summary.nodesOff.joined(separator: ", "))"
        }
        StandardStreams.writeLine("strict-redis is \(state)")
        if let text = summary.text { StandardStreams.writeLine(text) }
        if let note = summary.note { StandardStreams.writeLine("note: \(note)") }
    }
}
