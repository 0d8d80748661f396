import GyreBase
package import GyreCausality
package import GyreClient

extension Explanation {
    /// The document of `gyre explain --json`.
    package func json(bucket: String, key: String) -> JSONText { self.json(bucket: bucket, key: ("key", .text(key))) }

    /// Takes the key as a JSON field, so that it can be binary.
    package func json(bucket: String, key: (String, JSONText)) -> JSONText {
        self.json(bucket: ("bucket", .text(bucket)), key: key)
    }

    /// Takes both the bucket and the key as JSON fields, so that either can be binary.
    package func json(bucket: (String, JSONText), key: (String, JSONText)) -> JSONText {
        .object([
            bucket, key,
            ("token", .text(self.token)), ("partition", .integer(Int64(self.partition))),
            ("leaf", .integer(Int64(self.leaf))), ("owners", .list(self.nodes.map(Self.json))),
            ("readers", .list(self.readers.map(JSONText.text))), ("in_sync", .bool(self.isInSync)),
        ])
    }

    private static func json(_ node: ExplainedNode) -> JSONText {
        .object([
            ("name", .text(node.name)), ("node", .text(node.node)), ("reachable", .bool(node.isReachable)),
            ("role", .text(node.role.rawValue)),
            ("digest", node.digest.map { .text(hexadecimal($0)) } ?? .null),
            ("context", node.context.map { .text($0.text) } ?? .null),
            ("siblings", .integer(Int64(node.siblings.count))), ("bytes", .unsigned(node.bytes)),
            ("hints_waiting", .integer(Int64(node.hintsWaiting))), ("corrupt", .bool(node.isCorrupt)),
            ("dots", .list(node.siblings.map { .text($0.dot) })),
            ("leaf_sum", node.leafSum.map { .text(hexadecimal($0)) } ?? .null), ("behind", .bool(node.isBehind)),
            ("expired", .bool(node.isExpired)), ("ballots", .list(node.ballots.map(Self.json))),
        ])
    }

    private static func json(_ entry: Ballots.Entry) -> JSONText {
        .object([
            ("cluster_id", .text(entry.cluster.description)), ("ballot", .text(entry.ballot.text)),
            ("dots", .list(entry.pinned.map { .text($0.description) })),
        ])
    }
}

extension WriteBallot {
    /// The number and the proposer, sixteen hexadecimal digits each. These texts sort in the same order as the ballots.
    package var text: String { "\(hexadecimal(self.number)).\(hexadecimal(self.proposer))" }
}
