import ArgumentParser
import GyreBase
import GyreClient

/// Reads a value.
struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Read the value of a key.",
        discussion: """
            A single value is printed as it is. On a terminal, control characters are escaped (as in \\u001b) and \
            binary values are summarized. Use --raw to get the exact bytes.

            If concurrent writes have left several values (siblings), they are numbered and followed by a causal \
            context. Pass that context to 'gyre put --context' to replace them all.

            A set, hash, sorted set or list is printed as in 'gyre collection'.
            """
    )

    @OptionGroup var target: KeyOptions
    @Option(
        name: [.customLong("r"), .customLong("reads")],
        help: ArgumentHelp(
            "Read quorum (R), the number of replicas that must respond: a number, one, quorum or all. "
                + "Default: the bucket's setting.", valueName: "count"))
    var r: ReplicaCountText?
    @Option(help: "How many of the R replicas must be owners rather than fallback nodes (PR).") var pr:
        ReplicaCountText?
    @Flag(help: "Do not count fallback nodes toward R. This does not turn on strict mode.") var ownersOnly = false
    @Flag(help: "Print only the bytes of the value. Exits with code 3 if there are siblings.") var raw = false
    @Flag(help: "Print the value's metadata and causal context instead of the value.") var head = false
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard !(self.raw && (self.head || self.cluster.json)) else {
            throw ValidationError("--raw cannot be used with --head or --json")
        }
        guard !(self.ownersOnly && self.pr != nil) else {
            throw ValidationError("--owners-only and --pr cannot be used together")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            var options = GetOptions()
            options.reads = self.r?.count ?? .standard
            options.primaryReads = self.ownersOnly ? .matching : self.pr?.count ?? .standard
            options.headOnly = self.head
            let (result, members, now) = try await client.getWithMembers(try self.target.name(), options: options)
            try ValuePrinter(
                bucket: self.target.bucket, key: self.target.key, now: now.milliseconds, json: self.cluster.json,
                raw: self.raw, head: self.head
            ).print(result, members)
        }
    }
}
