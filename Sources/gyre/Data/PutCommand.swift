import ArgumentParser
import GyreClient
import GyreReports
import NIOCore

/// Stores a value.
struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put",
        abstract: "Write a value to a key.",
        discussion: """
            By default, the command first reads the key from a quorum and then replaces the versions that it saw, so \
            consecutive puts leave a single value. With --context, it replaces only the versions that the causal \
            context covers. With --blind, it replaces nothing and adds a sibling. On success, the command prints \
            'ok' and the causal context of the write.

            If --w is below a majority and no majority responds, the command reads only W replicas and prints a \
            warning. Values on the unreachable replicas then remain as siblings. With --r or --if-absent, the \
            command fails instead.

            If the key or value might start with a dash, put the options first, followed by -- KEY VALUE:
              gyre put --ttl 1h -- temperature -5
            """
    )

    @Option(help: "Bucket that contains the key.") var bucket = "default"
    @Argument(help: ArgumentHelp("The key. Required unless --encoded-key is given.", valueName: "key"))
    var first: String?
    @Argument(help: ArgumentHelp("Value to store, or - to read it from standard input.", valueName: "value"))
    var second: String?
    @OptionGroup var encoded: EncodedKeyOption
    @Option(help: "Read the value from a file.", completion: .file(), transform: HomePath.expanded) var file: String?
    @OptionGroup var quorums: QuorumOptions
    @Option(help: "How many of the W replicas must be owners rather than fallback nodes (PW).") var pw:
        ReplicaCountText?
    @Flag(help: "Do not count fallback nodes toward W. This does not turn on strict mode.") var ownersOnly = false
    // `.unconditional` takes the next word as the value even if it begins with a dash, as one context in 64 does.
    @Option(parsing: .unconditional, help: "Causal context returned by a previous get of this key.") var context:
        String?
    @Flag(help: "Add the value as a sibling instead of replacing existing values.") var blind = false
    @Option(help: "Content type to store with the value.") var contentType = ""
    @Option(
        help: ArgumentHelp(
            "Term under which 'gyre query --index' finds the value, such as year_int=1815. Repeat it for more terms.",
            valueName: "name=term"))
    var index: [String] = []
    @Option(help: "Time to live, such as 30s or 7d.") var ttl: TimeText?
    @Flag(
        help: """
            Write only if the key has no value. If several clients try concurrently, only one succeeds. The \
            write needs a majority of the key's owners.
            """)
    var ifAbsent = false
    @OptionGroup var cluster: ClusterOptions

    private static let dashAdvice =
        "for a key or value that starts with a dash, use 'gyre put [OPTIONS] -- KEY VALUE'"

    /// With `--encoded-key`, the value is the first positional argument.
    private var value: String? { self.encoded.key == nil ? self.second : self.first }

    private func key() throws -> KeyText {
        if let key = self.encoded.key {
            guard self.second == nil else { throw ValidationError("specify either a KEY or --encoded-key, not both") }
            return key
        }
        guard let word = self.first else { throw ValidationError("specify a KEY; \(Self.dashAdvice)") }
        guard let key = KeyText(argument: word) else { throw ValidationError("'\(word)' is not a valid encoded key") }
        return key
    }

    /// Rejects `put KEY --encoded-key=TEXT`, which would store KEY as a value. ArgumentParser does not report the order
    /// of options and positional arguments.
    func validateOrder(of arguments: [String]) throws(CommandFailure) {
        guard self.encoded.key != nil, let value = self.value else { return }
        guard arguments.drop(while: { !$0.hasPrefix("--encoded-key") }).dropFirst().contains(value) else {
            throw CommandFailure(.usage, "--encoded-key must come before the value; \(Self.dashAdvice)")
        }
    }

    /// Rejects `put KEY --help`, which would print the help and exit with 0 although a script meant to store a value.
    static func rejectHelpAsValue(in arguments: [String]) throws(CommandFailure) {
        guard arguments.first == Self.configuration.commandName else { return }
        let builtIn = CommandWords.helpFlags + ["--help-hidden", "--version", "--experimental-dump-help"]
        guard let place = arguments.prefix(while: { $0 != "--" }).firstIndex(where: builtIn.contains) else { return }
        var completed = arguments
        completed[place] = "value"
        guard (try? Gyre.parseAsRoot(completed)) is PutCommand else { return }
        throw CommandFailure(
            .usage, "nothing was stored, because \(arguments[place]) is an option; \(Self.dashAdvice)")
    }

    func validate() throws {
        _ = try self.key()
        guard (self.value == nil) != (self.file == nil) else {
            throw ValidationError("specify either a VALUE (- for standard input) or --file; \(Self.dashAdvice)")
        }
        guard !(self.blind && self.context != nil) else {
            throw ValidationError("--blind and --context cannot be used together")
        }
        guard self.quorums.r == nil || !self.blind && self.context == nil else {
            throw ValidationError("--r has no effect with --blind or --context, because the key is not read first")
        }
        guard !(self.ownersOnly && self.pw != nil) else {
            throw ValidationError("--owners-only and --pw cannot be used together")
        }
    }

    func run() async throws {
        let key = try self.key()
        let indexes = try self.indexes()
        try await self.cluster.withClient { client in
            var options = PutOptions()
            options.mode = try writeMode(context: self.context, blind: self.blind)
            options.contentType = self.contentType
            options.indexes = indexes
            options.timeToLive = self.ttl?.duration
            options.ifAbsent = self.ifAbsent
            options.reads = self.quorums.reads
            options.writes = self.quorums.writes
            options.primaryWrites = self.ownersOnly ? .matching : self.pw?.count ?? .standard
            let result = try await client.put(
                try objectName(self.bucket, key), value: try self.bytes(), options: options)
            printWritten(result, self.bucket, key, json: self.cluster.json)
        }
    }

    private func indexes() throws -> [String: [IndexTerm]] {
        var indexes: [String: [IndexTerm]] = [:]
        for argument in self.index {
            guard let sign = argument.utf8.firstIndex(of: UInt8(ascii: "=")) else {
                throw ValidationError("--index needs the form NAME=TERM, such as email_bin=ada@example.com")
            }
            let term = String(decoding: argument.utf8[sign...].dropFirst(), as: UTF8.self)
            indexes[String(decoding: argument.utf8[..<sign], as: UTF8.self), default: []].append(.text(term))
        }
        return indexes
    }

    private func bytes() throws -> ByteBuffer {
        if let file = self.file { return ByteBuffer(bytes: try StandardStreams.read(file, bytesMax: 64 << 20)) }
        guard let value = self.value, value != "-" else {
            return ByteBuffer(bytes: try StandardStreams.read("-", bytesMax: 64 << 20))
        }
        return ByteBuffer(string: value)
    }
}

/// Deletes a key, or all keys with a given prefix.
struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete a key, or all keys with a given prefix.",
        discussion: """
            By default, the command first reads the key from a quorum and deletes the versions that it saw. A \
            concurrent put is not deleted. In a strict bucket, unless --w is below a majority, the command deletes \
            the whole key atomically, as the Redis command DEL does.

            With --prefix, it deletes every matching key that exists when the command starts. Keys that are set after \
            the first deletion are kept. At a terminal, it first asks for confirmation. If the command fails, run it \
            again. To delete all keys in a bucket, use 'gyre bucket clear'.
            """
    )

    @Option(help: "Bucket that contains the key.") var bucket = "default"
    @Argument(help: "Key to delete.") var key: KeyText?
    @OptionGroup var encoded: EncodedKeyOption
    @Option(help: "Delete all keys that start with this prefix.") var prefix: String?
    @OptionGroup var clear: ClearOptions
    @OptionGroup var quorums: QuorumOptions
    @Option(help: "How many of the W replicas must be owners rather than fallback nodes (PW).") var pw:
        ReplicaCountText?
    @Flag(help: "Do not count fallback nodes toward W. This does not turn on strict mode.") var ownersOnly = false
    // `.unconditional` takes the next word as the value even if it begins with a dash, as one context in 64 does.
    @Option(parsing: .unconditional, help: "Causal context returned by a previous get of this key.") var context:
        String?
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard !(self.ownersOnly && self.pw != nil) else {
            throw ValidationError("--owners-only and --pw cannot be used together")
        }
        guard self.quorums.r == nil || self.context == nil else {
            throw ValidationError("--r has no effect with --context, because the key is not read first")
        }
        let key = try self.encoded.key(or: self.key)
        guard let prefix = self.prefix else {
            guard key != nil else {
                throw ValidationError(
                    "specify a KEY or --prefix; if the key starts with a dash, put the options first and then -- KEY")
            }
            return
        }
        guard key == nil else { throw ValidationError("specify either a KEY or --prefix, not both") }
        guard !prefix.isEmpty else {
            throw ValidationError(
                "--prefix must not be empty; to delete all keys in the bucket, run: gyre "
                    + "bucket clear \(self.bucket)")
        }
        guard self.context == nil, self.quorums.r == nil, self.quorums.w == nil, self.pw == nil, !self.ownersOnly else {
            throw ValidationError("--prefix cannot be used with --context, --r, --w, --pw or --owners-only")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            guard let key = try self.encoded.key(or: self.key) else {
                return try await self.clear.run(client, self.bucket, prefix: self.prefix, json: self.cluster.json)
            }
            var options = DeleteOptions()
            options.mode = try writeMode(context: self.context, blind: false)
            options.reads = self.quorums.reads
            options.writes = self.quorums.writes
            options.primaryWrites = self.ownersOnly ? .matching : self.pw?.count ?? .standard
            let result = try await client.delete(try objectName(self.bucket, key), options: options)
            printWritten(result, self.bucket, key, json: self.cluster.json)
        }
    }
}

/// Determines from the options which versions a put or delete replaces.
private func writeMode(context: String?, blind: Bool) throws -> WriteMode {
    if blind { return .blind }
    guard let context else { return .readFirst }
    return .given(try CausalContext(text: context))
}

/// Prints the result of a put or delete.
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
