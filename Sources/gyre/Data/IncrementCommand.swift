import ArgumentParser
import GyreClient
import GyreReports

/// Adds to a number.
struct IncrementCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "incr",
        abstract: "Increment a counter and print its new value.",
        discussion: """
            A key that does not exist starts at 0. Counters are CRDTs: clients can increment one concurrently, even \
            during a network partition, and every increment is counted exactly once.

            An existing key keeps its TTL. The command fails if the value is not an integer or would overflow.
            """
    )

    @OptionGroup var target: KeyOptions
    @OptionGroup var quorums: QuorumOptions
    @Option(name: .long, parsing: .unconditional, help: "Amount to add. Can be negative.") var by: Int64 = 1
    @OptionGroup var cluster: ClusterOptions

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
