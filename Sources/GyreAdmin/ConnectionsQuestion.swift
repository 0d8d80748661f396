package import GyreBase
package import GyreMessages

/// One open connection of a client.
package struct ClientConnection: Codable, Sendable {
    /// The maximum length of a reported client name in bytes.
    package static let nameBytesMax = 128

    /// `gyre`, `socket`, `redis` or `http`.
    package let listener: String
    /// The client's address; nil for a Unix socket.
    package let address: String?
    /// The user that logged in, or that the certificate names.
    package let user: String?
    /// The name that the client has given itself.
    package let name: String?
    package let isEncrypted: Bool
    package let ageMilliseconds: UInt64
    /// The time since the client's last request.
    package let idleMilliseconds: UInt64
    /// The command of the client's last request.
    package let lastCommand: String?

    /// A long name is truncated, and an empty name becomes nil.
    package init(
        listener: String, address: String?, user: UserName?, name: some Sequence<UInt8>, isEncrypted: Bool,
        age: TimeSpan, idle: TimeSpan, lastCommand: String?
    ) {
        let name = String(decoding: Array(name.prefix(Self.nameBytesMax)), as: UTF8.self)
        (self.listener, self.address, self.user) = (listener, address, user?.description)
        (self.name, self.isEncrypted, self.lastCommand) = (name.isEmpty ? nil : name, isEncrypted, lastCommand)
        self.ageMilliseconds = UInt64(clamping: age.wholeMilliseconds)
        self.idleMilliseconds = UInt64(clamping: idle.wholeMilliseconds)
    }
}

/// Asks a node for its client connections. Connections from other nodes are not included.
package struct ConnectionsQuestion: Question {
    /// The clients of one node.
    package struct Answer: Codable, Sendable {
        /// The number of connections on each listener, including those that `connections` omits.
        package let counts: [String: UInt32]
        /// The connections, with the most recently active first.
        package let connections: [ClientConnection]

        package init(counts: [String: UInt32], connections: [ClientConnection]) {
            (self.counts, self.connections) = (counts, connections)
        }
    }

    package static let topic: UInt8 = 4
    package var use: RequestUse { RequestUse("connections") }

    /// The maximum number of connections that a node lists, so that they fit into one answer.
    package static let countMax = 12_000

    /// The number of connections to list.
    package let count: Int

    package init(count: Int) { self.count = count }
}
