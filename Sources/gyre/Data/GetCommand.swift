import ArgumentParser
import GyreBase
import GyreClient

/// Reads a value.
struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Read a value.",
        discussion: """
            One value is printed as it is; a terminal gets control characters as \\u001b, and is told what a value is that is \
            no text. --raw prints the bytes wherever they go. Several concurrent ones are printed with numbers, and with the context that a \
            put needs to supersede them all. A set, hash, sorted set or list is printed as by 'gyre collection'.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var target: KeyOptions
    @Option(help: "R: a number, one, quorum or all.") var r: ReplicaCountText?
    @Option(help: "PR: how many of R must be primaries.") var pr: ReplicaCountText?
    @Flag(help: "All of R must be primaries; fallbacks do not count.") var strict = false
    @Flag(help: "Print the bytes of the value and nothing else; exit code 3 when there are siblings.") var raw = false
    @Flag(help: "Print what is known about the value instead of the value.") var head = false

    func validate() throws {
        guard !(self.raw && (self.head || self.cluster.json)) else {
            throw ValidationError("--raw excludes --head and --json")
        }
        guard !(self.strict && self.pr != nil) else {
            throw ValidationError("--strict and --pr exclude each other")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            var options = GetOptions()
            options.reads = self.r?.count ?? .standard
            options.primaryReads = self.strict ? .matching : self.pr?.count ?? .standard
            options.headOnly = self.head
            let (result, members, now) = try await client.getWithMembers(try self.target.name(), options: options)
            try ValuePrinter(
                bucket: self.target.bucket, key: self.target.key, now: now.milliseconds, json: self.cluster.json,
                raw: self.raw, head: self.head
            ).print(result, members)
        }
    }
}
