package import GyreAdmin
package import GyreClient

/// The client connections of a cluster's nodes, for all protocols.
package struct ClientsSummary: Sendable {
    /// The connections, grouped by node. Within a node, the most recently active come first.
    package let clients: [(node: String, connection: ClientConnection)]
    /// The number of connections per protocol, including unlisted ones. Connections to the admin socket count as
    /// `gyre`.
    package let protocols: [(name: String, count: Int)]
    package let missing: [MissingNode]

    /// Asks each node for at most `count` connections.
    package static func gather(
        _ client: GyreClient, count: Int = 200, timeout: Duration
    ) async throws(GyreError) -> ClientsSummary {
        ClientsSummary(try ClusterAnswers(await client.inquire(ConnectionsQuestion(count: count), timeout: timeout)))
    }

    /// Combines the answers of the nodes.
    package init(_ cluster: ClusterAnswers<ConnectionsQuestion.Answer>) {
        var counts: [String: Int] = [:]
        for (_, answer) in cluster.answers {
            for (listener, count) in answer.counts {
                counts[listener == "socket" ? "gyre" : listener, default: 0] += Int(count)
            }
        }
        let known = ["gyre", "redis", "http"]
        self.protocols = (known + counts.keys.filter { !known.contains($0) }.sorted()).map { ($0, counts[$0] ?? 0) }
        self.clients = cluster.answers.flatMap { node, answer in answer.connections.map { (node, $0) } }
        self.missing = cluster.missing
    }

    /// The total number of connections.
    package var total: Int { self.protocols.reduce(0) { $0 + $1.count } }
    /// The number of connections that are counted but not listed.
    package var leftOut: Int { max(0, self.total - self.clients.count) }

    package var json: JSONText {
        func text(_ text: String?) -> JSONText { text.map(JSONText.text) ?? .null }
        let clients = self.clients.map { node, client -> JSONText in
            .object([
                ("node", .text(node)), ("protocol", .text(client.listener)), ("address", text(client.address)),
                ("user", text(client.user)), ("name", text(client.name)), ("encrypted", .bool(client.isEncrypted)),
                ("age_seconds", .unsigned(client.ageMilliseconds / 1_000)),
                ("idle_seconds", .unsigned(client.idleMilliseconds / 1_000)),
                ("last_command", text(client.lastCommand)),
            ])
        }
        return .object([
            ("total", .integer(Int64(self.total))),
            ("protocols", .object(self.protocols.map { ($0.name, .integer(Int64($0.count))) })),
            ("clients", .list(clients)), ("left_out", .integer(Int64(self.leftOut))),
            ("missing", .list(self.missing.map(\.json))),
        ])
    }
}
