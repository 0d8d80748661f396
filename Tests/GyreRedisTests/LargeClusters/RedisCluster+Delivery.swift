import GyreBase
import GyreSimulator
import Testing

/// What the tests of large clusters share. Starting such a cluster takes longer than most scenarios, so one test
/// plays several of them.
extension RedisCluster {
    /// More than the nine nodes up to which a cluster broadcasts.
    static let largeNodes = 0..<12

    static func large(spares: Int = 0, seed: UInt64 = 1) throws -> RedisCluster {
        try RedisCluster(nodes: Self.largeNodes.count, spares: spares, seed: seed)
    }

    /// What a connection has received when it has `count` replies or messages, or when `span` has passed.
    func receive(_ count: Int = 1, on connection: SimConnection, within span: TimeSpan) throws -> String {
        try self.wait(span) { connection.replyCount >= count }
        return connection.take()
    }

    /// Sends a command on a new connection, and returns that before any time has passed.
    func begin(_ command: String, at node: Int) -> SimConnection {
        let connection = self.connect(node)
        connection.send([command])
        return connection
    }

    /// Runs a command that must succeed on a new connection.
    func run(_ command: String, at node: Int, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let connection = self.connect(node)
        let reply = try self.ask(connection, [command])
        connection.close()
        #expect(!reply.isEmpty && !reply.hasPrefix("-"), "\(command): \(reply)", sourceLocation: sourceLocation)
    }

    /// Sends a blocking command on a new connection, and lets it find nothing.
    func block(_ command: String, at node: Int) throws -> SimConnection {
        let connection = self.begin(command, at: node)
        // This is longer than the clocks of two nodes differ, so the order of the calls is the order of the clients.
        try self.pass(.milliseconds(25))
        return connection
    }

    /// Drops what one node sends to another in response to `cause`.
    func losingMessages(from sender: Int, to receiver: Int, cause: () -> Void) throws {
        self.dropMessages(from: sender, to: receiver, true)
        cause()
        try self.pass(.milliseconds(1))
        self.dropMessages(from: sender, to: receiver, false)
    }

    /// The nodes that own none of these keys.
    func nonOwners(of keys: String...) throws -> [Int] {
        let owners = try keys.flatMap { self.owners(of: try name($0)) }
        return Self.largeNodes.filter { !owners.contains($0) }
    }

    /// Keys that have the same owners as `key`, in the same order.
    func keys(_ count: Int, ownedLike key: String) throws -> [String] {
        let owners = self.owners(of: try name(key))
        var keys: [String] = []
        var number = 0
        while keys.count < count {
            if self.owners(of: try name("\(key):\(number)")) == owners { keys.append("\(key):\(number)") }
            number += 1
        }
        return keys
    }

    /// Publishes at each of these nodes at this very moment, and expects every subscriber to receive each message once.
    /// `command` gives the command that publishes a message.
    func expectDelivery(
        from nodes: [Int] = Array(RedisCluster.largeNodes), to subscribers: [SimConnection],
        sourceLocation: SourceLocation = #_sourceLocation, command: (String) -> String
    ) throws {
        let messages = nodes.map { "from-\($0)" }
        let publishers = zip(nodes, messages).map { self.begin(command($1), at: $0) }
        // A keyspace notification is sent only when its write is stored, which a slow sync can delay.
        try self.wait(.seconds(1)) { publishers.allSatisfy { $0.replyCount > 0 } }
        try self.pass(.milliseconds(60))
        for publisher in publishers {
            let reply = publisher.take()
            #expect(reply.hasPrefix(":") || reply == "+OK", sourceLocation: sourceLocation)
            publisher.close()
        }
        for subscriber in subscribers {
            let received = subscriber.take().split(separator: " ").filter { $0.hasPrefix("from-") }.map(String.init)
            #expect(received.sorted() == messages.sorted(), "\(command("…"))", sourceLocation: sourceLocation)
        }
    }
}

/// The reply to a `BLPOP` that has taken an element.
func popped(_ element: String, from key: String) -> String {
    "*2 $\(key.utf8.count) \(key) $\(element.utf8.count) \(element)"
}
