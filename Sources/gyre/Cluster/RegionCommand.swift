import ArgumentParser
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Links clusters as regions.
struct RegionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "region", abstract: "Link clusters in different regions and show their replication lag.",
        subcommands: [Add.self, List.self, Wait.self, MoveHomes.self, Remove.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Link another region to this one.",
            discussion:
                """
                Run this command once, in either region. Both clusters must run with --region and with the same \
                --cluster and --partitions. Their keys, users and bucket properties are merged.

                The command first compares the two clusters, so all nodes of both must be up. Every strict bucket \
                without a home region gets one, including the Redis databases. Other regions can then only read it.

                For a region that is already linked, the command only replaces its addresses.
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
        @Option(
            help: ArgumentHelp(
                """
                Region that writes the strict buckets, or none to let all regions write them without strict mode \
                between regions. Defaults to the region that has keys, or to this one if neither has any.
                """, valueName: "region"))
        var home: String?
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
            let home: HomeChoice? = self.home.map { $0 == "none" ? .activeActive : .region($0) }
            try await RegionCommand.change(
                RegionChange(region: self.region, seeds: seeds, isForced: self.merge, home: home), self.cluster,
                limit: self.most.duration,
                "is linked; to wait until both regions have all keys, run: gyre region wait")
        }
    }

    struct MoveHomes: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move-homes", abstract: "Move all buckets from one home region to another.",
            discussion: """
                Each bucket is read-only until the new home has received the writes of the old one. If the command \
                is interrupted, run it again.
                """)

        @Argument(help: "Current home region.") var from: String
        @Argument(help: "New home region, or none to let all regions write.") var to: String
        @Flag(help: "Move the homes without waiting for the old region's last writes.") var force = false
        @OptionGroup var cluster: ClusterOptions

        func validate() throws {
            let names = self.to == "none" ? [self.from] : [self.from, self.to]
            if let reason = names.compactMap(RegionRecord.objection).first { throw ValidationError(reason) }
        }

        func run() async throws {
            try await self.cluster.withClient { client in
                // An interrupted command can have left a bucket on its way to the new home.
                let names = try await client.buckets()
                    .filter { $0.home == self.from || $0.home == self.to && $0.isHomeMoving }.map(\.name)
                for name in names {
                    try await client.setHome(
                        of: name, to: self.to == "none" ? nil : self.to, force: self.force,
                        timeout: max(.seconds(60), self.cluster.timeout.duration))
                }
                let document = JSONText.object([("moved", .list(names.map(JSONText.text)))])
                StandardStreams.writeLine(
                    self.cluster.json ? document.line : "set home=\(self.to) on \(RegionCommand.text(of: names))")
            }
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

    private static func text(of buckets: [String]) -> String {
        buckets.count == 1 ? "bucket \(buckets[0].debugDescription)" : "\(buckets.count) buckets"
    }

    private static func change(_ change: RegionChange, _ cluster: ClusterOptions, limit: Duration, _ result: String)
        async throws
    {
        if let reason = RegionRecord.objection(toName: change.region) { throw ValidationError(reason) }
        try await cluster.withClient { client in
            try await client.changeRegions(change, timeout: max(.seconds(10), cluster.timeout.duration), limit: limit)
            let document = JSONText.object([("region", .text(change.region)), ("linked", .bool(!change.seeds.isEmpty))])
            StandardStreams.writeLine(cluster.json ? document.line : "region \(change.region) \(result)")
            guard !cluster.json, !change.seeds.isEmpty else { return }
            // The link is made, so a failure to list the buckets must not fail the command.
            let buckets = (try? await client.buckets()) ?? []
            for home in Set(buckets.compactMap(\.home)).sorted() {
                let names = buckets.filter { $0.home == home }.map(\.name)
                StandardStreams.writeLine("only region \(home) accepts writes to \(Self.text(of: names))")
            }
        }
    }
}
