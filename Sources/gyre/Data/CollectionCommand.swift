import ArgumentParser
import GyreClient
import GyreReports
import NIOCore

/// Shows or modifies a collection.
struct CollectionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "collection",
        abstract: "Show or modify a set, hash, sorted set or list.",
        discussion: """
            Prints one member per line. For a hash or a sorted set, the member is followed by a \
            tab and its value or score.

            Collections are CRDTs: clients can modify one concurrently, even during a network partition, and \
            their changes are merged.
            """
    )

    @OptionGroup var target: KeyOptions
    @OptionGroup var quorums: QuorumOptions
    @Option(parsing: .unconditionalSingleValue, help: "Add a member to a set. Can be repeated.") var add: [String] =
        []
    @Option(
        parsing: .unconditionalSingleValue, help: "Set a field of a hash, as FIELD=VALUE. Can be repeated.")
    var put: [String] = []
    @Option(
        parsing: .unconditionalSingleValue,
        help: "Remove a member, a hash field, or all matching list elements. Can be repeated.")
    var remove: [String] = []
    @Option(
        parsing: .unconditionalSingleValue,
        help: "Set the score of a sorted set member, as MEMBER=SCORE. Can be repeated.")
    var score: [String] = []
    @Option(parsing: .unconditionalSingleValue, help: "Add an element to the end of a list. Can be repeated.")
    var append: [String] = []
    @Option(parsing: .unconditionalSingleValue, help: "Add an element to the front of a list. Can be repeated.")
    var prepend: [String] = []
    @OptionGroup var cluster: ClusterOptions

    /// Checks the changes early, so that an error is shown with the usage of this command instead of the usage of
    /// `gyre`.
    func validate() throws { _ = try self.changes() }

    private func changes() throws -> [MemberChange] {
        var changes = self.remove.map { MemberChange.remove($0) } + self.add.map { MemberChange.add($0) }
        for field in self.put {
            let parts = field.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2 else { throw ValidationError("--put expects FIELD=VALUE, but got '\(field)'") }
            changes.append(.put(String(parts[0]), String(parts[1])))
        }
        for member in self.score {
            guard let mark = member.lastIndex(of: "="), let score = Double(member[mark...].dropFirst()) else {
                throw ValidationError("--score expects MEMBER=NUMBER, but got '\(member)'")
            }
            changes.append(.score(String(member[..<mark]), score))
        }
        changes += self.append.map { MemberChange.append($0) } + self.prepend.map { MemberChange.prepend($0) }
        return changes
    }

    func run() async throws {
        let changes = try self.changes()
        try await self.cluster.withClient { client in
            guard let found = try await self.apply(changes, client) else {
                StandardStreams.writeError(
                    "gyre: key '\(self.target.key.word)' not found in bucket '\(self.target.bucket)'")
                throw ExitCode.notFound
            }
            if self.cluster.json { return self.printJSON(found) }
            try Self.printMembers(found)
        }
    }

    /// Applies the changes and returns the resulting collection. Returns nil if there are no changes and the key does
    /// not exist.
    private func apply(_ changes: [MemberChange], _ client: GyreClient) async throws -> StoredCollection? {
        let name = try self.target.name()
        guard !changes.isEmpty else { return try await client.collection(name, reads: self.quorums.reads) }
        let result = try await client.change(name, changes, self.quorums.both)
        QuorumOptions.warn(ifReadBelowQuorum: result.readBelowQuorum)
        return result.value
    }

    /// Prints one member per line. Throws for a stream, whose entries are binary.
    static func printMembers(_ found: StoredCollection) throws {
        guard found.kind != .stream else {
            throw CommandFailure(.usage, "the value is a stream; read it with XRANGE in redis-cli")
        }
        // Use `write`: the name and value are already escaped, and `writeLine` would escape the tab between them.
        for member in found.all { StandardStreams.write((Self.line(member, found.kind) + "\n").utf8) }
    }

    private static func line(_ member: StoredCollection.Member, _ kind: StoredCollection.Kind) -> String {
        let parts: [ByteBuffer] =
            switch kind {
            case .set: [member.name]
            case .list: [member.value]
            case .hash, .sortedSet, .stream: [member.name, member.value]
            }
        return parts.map { TerminalText.escaped(String(buffer: $0)) }.joined(separator: "\t")
    }

    /// The fields `type` and `members` of a JSON document.
    static func fields(_ found: StoredCollection) -> [(String, JSONText)] {
        let members: [JSONText] = found.all.map { member in
            switch found.kind {
            case .set: .text(String(buffer: member.name))
            case .list: .text(String(buffer: member.value))
            case .hash, .sortedSet, .stream:
                .object([("name", .text(String(buffer: member.name))), ("value", .text(String(buffer: member.value)))])
            }
        }
        return [("type", .text(found.kind.rawValue)), ("members", .list(members))]
    }

    private func printJSON(_ found: StoredCollection) {
        let name: [(String, JSONText)] = [("bucket", .text(self.target.bucket)), self.target.key.field]
        StandardStreams.writeLine(JSONText.object(name + Self.fields(found)).line)
    }
}
