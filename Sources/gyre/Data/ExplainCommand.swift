import ArgumentParser
import GyreBase
import GyreCausality
import GyreClient
import GyreReports

/// Shows the state of one key on each node that stores it.
struct ExplainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Show the state of a key on each of its replicas.",
        discussion: """
            Also lists fallback nodes that hold hints for the key. The last line is 'in sync', or describes the \
            difference and how to repair it.

            DIGEST is a hash of the record that the node stores for the key, and LEAF SUM is the hash of the Merkle \
            tree leaf that contains the key. Below the table, 'dots' identifies the write that created each sibling \
            as NODE:COUNTER, and 'vector clock' shows which writes the replica has seen. A strict key also has a \
            'ballot', which orders its writes.
            """
    )

    @OptionGroup var target: KeyOptions
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let explanation = try await client.explain(try self.target.name())
            if self.cluster.json {
                StandardStreams.writeLine(explanation.json(bucket: self.target.bucket, key: self.target.key.field).line)
            } else {
                for line in self.lines(explanation) { StandardStreams.writeLine(line) }
            }
        }
    }

    // MARK: - Text output

    private func lines(_ explanation: Explanation) -> [String] {
        var table = TextTable([
            .init("NAME"), .init("ROLE"), .init("HOLDS"), .init("SIBLINGS", isNumber: true),
            .init("BYTES", isNumber: true), .init("HINTS", isNumber: true), .init("DIGEST"), .init("LEAF SUM"),
        ])
        for node in explanation.nodes {
            table.add([
                node.name, node.role == .primary ? "owner" : "fallback", Self.word(node, explanation.isInSync),
                String(node.siblings.count),
                String(node.bytes), String(node.hintsWaiting), node.digest.map(hexadecimal) ?? "-",
                node.leafSum.map(hexadecimal) ?? "-",
            ])
        }
        return [
            "bucket     \(self.target.bucket)",
            "token      \(explanation.token)",
            "partition  \(explanation.partition)",
            "leaf       \(explanation.leaf)",
            "readers    \(explanation.readers.joined(separator: ", "))",
        ] + table.lines + Self.causes(explanation) + [self.verdict(explanation)]
    }

    /// Summarizes the state of the key on a node, for the HOLDS column.
    private static func word(_ node: ExplainedNode, _ isInSync: Bool) -> String {
        if !node.isReachable { return "unreachable" }
        if node.isCorrupt { return "corrupt" }
        if node.context == nil { return "nothing" }
        if node.isBehind, !isInSync { return "behind" }
        if node.isExpired { return "expired" }
        let kind = Collection.Kind.allCases.first { kind in
            node.siblings.allSatisfy { $0.contentType == "\(kind.contentType)" }
        }
        return node.siblings.isEmpty
            ? "tombstone" : kind.map { "record (\(StoredCollection.Kind($0).rawValue))" } ?? "record"
    }

    /// Lists the dots and causal context of each distinct record, with the nodes that store it.
    private static func causes(_ explanation: Explanation) -> [String] {
        var names: [String: String] = [:]
        for node in explanation.nodes { names[node.node] = node.name }
        func named(_ dot: String) -> String {
            let parts = dot.split(separator: ":")
            guard parts.count == 2 else { return dot }
            if let name = names[String(parts[0])] { return "\(name):\(parts[1])" }
            // The dot may use a later author ID of a node. Such an ID has the same first eight digits as the node's ID.
            guard let node = explanation.nodes.first(where: { $0.node.prefix(8) == dot.prefix(8) }) else { return dot }
            return "\(node.name)/\(dot.dropFirst(8))"
        }
        var holders: [(digest: UInt64, names: [String], cause: String)] = []
        for node in explanation.nodes {
            guard let digest = node.digest, let vector = node.vector else { continue }
            if let index = holders.firstIndex(where: { $0.digest == digest }) {
                holders[index].names.append(node.name)
                continue
            }
            let dots = node.siblings.map { named($0.dot) }.joined(separator: " ")
            let seen = vector.entries.map { named($0.description) }.joined(separator: " ")
            let ballots = node.ballots.map { "   ballot \($0.ballot.text) of cluster \($0.cluster)" }.joined()
            holders.append((digest, [node.name], "dots \(dots.isEmpty ? "-" : dots)   vector clock \(seen)\(ballots)"))
        }
        return holders.map { "\($0.names.joined(separator: ", ")): \($0.cause)" }
    }

    /// Returns `in sync`, or describes the differences and how to repair them.
    private func verdict(_ explanation: Explanation) -> String {
        guard !explanation.isInSync else { return "in sync" }
        let again = "'gyre repair --partition \(explanation.partition)'"
        let primaries = explanation.nodes.filter { $0.role == .primary }
        var findings: [String] = []
        let behind = primaries.filter { $0.isReachable && !$0.isCorrupt && $0.isBehind }.map(\.name)
        for node in primaries where !node.isReachable {
            findings.append("\(node.name) cannot be reached: see 'gyre status'")
        }
        for node in primaries where node.isCorrupt {
            findings.append("the record on \(node.name) is corrupt or may have been lost: see 'gyre status'")
        }
        for node in explanation.nodes where node.hintsWaiting > 0 {
            findings.append(
                "\(countText(node.hintsWaiting, "node holds a hint", "nodes hold hints")) for \(node.name), to "
                    + "be delivered when \(node.name) is reachable")
        }
        if !behind.isEmpty {
            let verb = behind.count == 1 ? "is" : "are"
            findings.append(
                "\(behind.joined(separator: ", ")) \(verb) behind: run \(again), or 'gyre get' with --r all")
        }
        if findings.isEmpty {
            findings.append(
                "the replicas differ although they have the same versions, which is a bug: keep the data "
                    + "directories and report it")
        }
        return findings.joined(separator: "; ")
    }
}
