import ArgumentParser
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Links clusters as regions.
struct RegionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "region", abstract: "Link clusters in different regions and show their replication lag.",
        subcommands: [Add.self, List.self, Wait.self, Remove.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Link another region to this one.",
            discussion:
                """
                Run this command once, in either region. Both clusters must run with --region and with the same \
                --cluster and --partitions. Their keys, users and bucket properties are merged.

                The command first compares the two clusters, so all nodes of both must be up.
                """
        )

        @Argument(help: "Name of the other region.") var region: String
        @Argument(help: "HOST:PORT of one or more nodes in that region.") var address: [String]
        @Flag(
            help: """
                Link the clusters even if they contain some of the same keys or have \
                different properties for a bucket.
                """)
        var merge = false
        @Option(name: .customLong("for"), help: "Timeout for comparing the two clusters, such as 30s or 10m.")
        var most = TimeText(seconds: 3_600)
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let seeds = try self.address.words.map { text in
                guard let seed = PeerAddress(typed: text, port: 7_400) else {
                    throw ValidationError("invalid address '\(text)': expected HOST:PORT")
                }
                return seed.description
            }
            guard !seeds.isEmpty else { throw ValidationError("specify the HOST:PORT of a node in the other region") }
            try await RegionCommand.change(
                RegionChange(region: self.region, seeds: seeds, isForced: self.merge), self.cluster,
                limit: self.most.duration,
                "is linked; to wait until both regions have all keys, run: gyre region wait")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Permanently unlink a region from all other regions.",
            discussion:
                """
                Writes that the region has not yet replicated never reach the other regions. The \
                region continues as a separate cluster. It can be linked again only after it is \
                restarted with empty data directories.
                """)

        @Argument(help: "Name of the other region.") var region: String
        @Flag(help: "Remove the region even if it is unreachable, or has writes that are not yet replicated.")
        var force = false
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await RegionCommand.change(
                RegionChange(region: self.region, seeds: [], isForced: self.force), self.cluster, limit: .zero,
                "was removed")
        }
    }

    struct Wait: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "wait", abstract: "Wait until all writes acknowledged so far have reached every region."
        )

        @Option(name: .customLong("for"), help: "Maximum time to wait, such as 30s or 10m.") var most = TimeText(
            seconds: 3_600)
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                guard try await !RegionCommand.summary(client).links.isEmpty else {
                    throw GyreError(.badRequest, "no other region is linked")
                }
                try await client.waitForRegions(timeout: self.most.duration)
                StandardStreams.writeLine(
                    self.cluster.json
                        ? JSONText.object([("caught_up", .bool(true))]).line : "all regions have caught up")
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "Show the link state and replication lag of each other region.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            try await self.cluster.withClient { client in
                let summary = try await RegionCommand.summary(client)
                if self.cluster.json { return StandardStreams.writeLine(JSONText.object(summary.fields).line) }
                guard let region = summary.region else {
                    return StandardStreams.writeLine(
                        "this cluster has no region name; to set one, start its nodes with --region NAME")
                }
                var table = TextTable(
                    [.init("REGION"), .init("STATE")]
                        + ["LAG", "WAITING", "SENT", "NODES", "RTT", "INCOMING"].map { .init($0, isNumber: true) })
                table.add([region, summary.removal == nil ? "here" : "removed", "-", "-", "-", "-", "-", "-"])
                for link in summary.links {
                    table.add([
                        link.region, link.state, link.lagText, byteText(link.waitingBytes), byteText(link.sentBytes),
                        "\(link.connected)/\(link.nodes)", link.roundTripMilliseconds.map { "\($0)ms" } ?? "-",
                        link.incomingLagText,
                    ])
                }
                let notes = summary.links.filter { !$0.note.isEmpty }.map { "\($0.region): \($0.note)" }
                for line in table.lines + notes + summary.problems { StandardStreams.writeLine(line) }
            }
        }
    }

    private static func summary(_ client: GyreClient) async throws -> RegionSummary {
        let summary = await RegionSummary(
            try await client.gatherStatus(timeout: client.options.timeout), client, timeout: client.options.timeout)
        guard !summary.isUnknown else {
            throw GyreError(.timeout, "no node reported its region before the timeout", try: "a longer --timeout")
        }
        return summary
    }

    private static func change(_ change: RegionChange, _ cluster: ClusterOptions, limit: Duration, _ result: String)
        async throws
    {
        if let reason = RegionRecord.objection(toName: change.region) { throw ValidationError(reason) }
        try await cluster.withClient { client in
            try await client.changeRegions(change, timeout: max(.seconds(10), cluster.timeout.duration), limit: limit)
            let document = JSONText.object([("region", .text(change.region)), ("linked", .bool(!change.seeds.isEmpty))])
            StandardStreams.writeLine(cluster.json ? document.line : "region \(change.region) \(result)")
        }
    }
}
