import ArgumentParser
import GyreClient
import GyreReports

/// Adds to a number.
struct IncrementCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "incr",
        abstract: "Add to a number, and print the sum.",
        discussion: """
            A key that is not there begins at 0. Many may add at the same time, also where they cannot reach each other: \
            every increment is in the sum once.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var target: KeyOptions
    @OptionGroup var quorums: QuorumOptions
    @Option(name: .long, parsing: .unconditional, help: "How much; may be negative.") var by: Int64 = 1

    func run() async throws {
        try await self.cluster.withClient { client in
            let result = try await client.increment(try self.target.name(), by: self.by, self.quorums.both)
            QuorumOptions.warn(ifReadBelowQuorum: result.readBelowQuorum)
            let sum = result.value
            guard self.cluster.json else { return StandardStreams.writeLine(String(sum)) }
            StandardStreams.writeLine(
                JSONText.object([
                    ("bucket", .text(self.target.bucket)), self.target.key.field, ("value", .integer(sum)),
                ])
                .line)
        }
    }
}
