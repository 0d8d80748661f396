import ArgumentParser
import GyreClient
import GyreReports
import NIOCore

/// Stores a value.
struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put",
        abstract: "Store a value.",
        discussion: """
            Without --context the key's context is read at quorum first, and the put supersedes what that read saw: puts \
            one after another leave one value. With --context it supersedes what that context covers; with --blind \
            nothing, so that it adds a sibling.

            The word behind KEY is stored as it is, whatever it begins with. Where options are given, one that is an option of \
            put stays that; for any key and value, write the options first and then -- KEY VALUE.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var target: KeyOptions
    @Argument(help: "The value; - reads standard input.") var value: String?
    @Option(help: "Read the value from a file.") var file: String?
    @OptionGroup var quorums: QuorumOptions
    @Option(help: "PW: how many of W must be primaries.") var pw: ReplicaCountText?
    @Flag(help: "All of W must be primaries; fallbacks do not count.") var strict = false
    // One context in 64 begins with a dash and is no flag for it.
    @Option(parsing: .unconditional, help: "The context that a get of this key printed.") var context: String?
    @Flag(help: "Supersede nothing; adds a sibling.") var blind = false
    @Option(help: "The content type, kept with the value.") var contentType = ""
    @Option(help: "How long the value lives, such as 30s or 7d.") var ttl: TimeText?
    @Flag(help: "Only if there is no value. Of several clients one wins, unless a partition keeps them apart.")
    var ifAbsent = false

    func validate() throws {
        guard !(self.value.map(KeyText.isMarked) ?? false) else {
            throw ValidationError("there are two keys; put -- before a value that begins with a dash")
        }
        guard (self.value == nil) != (self.file == nil) else {
            throw ValidationError(
                "give either a VALUE (- for standard input) or --file; put -- before a value that begins with a dash")
        }
        guard !(self.blind && self.context != nil) else {
            throw ValidationError("--blind and --context exclude each other")
        }
        guard self.quorums.r == nil || !self.blind && self.context == nil else {
            throw ValidationError("--r has no effect with --blind or --context, which do not read the key")
        }
        guard !(self.strict && self.pw != nil) else {
            throw ValidationError("--strict and --pw exclude each other")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            var options = PutOptions()
            options.mode = try writeMode(context: self.context, blind: self.blind)
            options.contentType = self.contentType
            options.timeToLive = self.ttl?.duration
            options.ifAbsent = self.ifAbsent
            options.reads = self.quorums.reads
            options.writes = self.quorums.writes
            options.primaryWrites = self.strict ? .matching : self.pw?.count ?? .standard
            let result = try await client.put(try self.target.name(), value: try self.bytes(), options: options)
            printWritten(result, self.target.bucket, self.target.key, json: self.cluster.json)
        }
    }

    private func bytes() throws -> ByteBuffer {
        if let file = self.file { return ByteBuffer(bytes: try StandardStreams.read(file, bytesMax: 64 << 20)) }
        guard let value = self.value, value != "-" else {
            return ByteBuffer(bytes: try StandardStreams.read("-", bytesMax: 64 << 20))
        }
        if value.hasPrefix("--file=") {
            StandardStreams.writeError(
                "gyre: the words '--file=' are stored as they are; to read a file, say --file PATH")
        }
        return ByteBuffer(string: value)
    }
}

/// Removes a value, or all values whose keys begin alike.
struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Remove a value, or all with --prefix.",
        discussion: """
            Without --context it removes what a quorum read saw; a concurrent put survives. With --prefix in the place of a \
            key, everything goes that is there when the command begins, and keys that are put meanwhile stay; if it fails, \
            start it again. 'gyre bucket clear' deletes all keys of a bucket.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "The bucket.") var bucket = "default"
    @Argument(help: "The key, as it is or as 'gyre keys' prints it.") var key: KeyText?
    @Option(help: "Delete all keys that begin with this.") var prefix: String?
    @OptionGroup var quorums: QuorumOptions
    @Option(help: "PW: how many of W must be primaries.") var pw: ReplicaCountText?
    @Flag(help: "All of W must be primaries; fallbacks do not count.") var strict = false
    // One context in 64 begins with a dash and is no flag for it.
    @Option(parsing: .unconditional, help: "The context that a get of this key printed.") var context: String?

    func validate() throws {
        guard !(self.strict && self.pw != nil) else {
            throw ValidationError("--strict and --pw exclude each other")
        }
        guard self.quorums.r == nil || self.context == nil else {
            throw ValidationError("--r has no effect with --context, which does not read the key")
        }
        guard let prefix = self.prefix else {
            guard self.key != nil else { throw ValidationError("give a KEY, or --prefix") }
            return
        }
        guard self.key == nil else { throw ValidationError("--prefix takes the place of a KEY") }
        guard !prefix.isEmpty else {
            throw ValidationError(
                "--prefix is empty; 'gyre bucket clear \(self.bucket)' deletes all keys of the bucket")
        }
        guard self.context == nil, self.quorums.r == nil, self.quorums.w == nil, self.pw == nil, !self.strict else {
            throw ValidationError("--prefix excludes --context, --r, --w, --pw and --strict")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            guard let key = self.key else {
                return try await clearBucket(client, self.bucket, prefix: self.prefix, json: self.cluster.json)
            }
            var options = DeleteOptions()
            options.mode = try writeMode(context: self.context, blind: false)
            options.reads = self.quorums.reads
            options.writes = self.quorums.writes
            options.primaryWrites = self.strict ? .matching : self.pw?.count ?? .standard
            let result = try await client.delete(try objectName(self.bucket, key), options: options)
            printWritten(result, self.bucket, key, json: self.cluster.json)
        }
    }
}

/// What a put or delete says it has seen.
private func writeMode(context: String?, blind: Bool) throws -> WriteMode {
    if blind { return .blind }
    guard let context else { return .readFirst }
    return .given(try CausalContext(text: context))
}

/// What a put or delete prints when it is done.
private func printWritten(_ result: WriteResult, _ bucket: String, _ key: KeyText, json: Bool) {
    QuorumOptions.warn(ifReadBelowQuorum: result.readBelowQuorum)
    guard json else { return StandardStreams.writeLine("ok \(result.context)") }
    StandardStreams.writeLine(
        JSONText.object([
            ("bucket", .text(bucket)), key.field, ("context", .text(result.context.text)),
            ("acks", .integer(Int64(result.acks))), ("needed", .integer(Int64(result.needed))),
            ("read_below_quorum", .bool(result.readBelowQuorum)),
        ]).line)
}
