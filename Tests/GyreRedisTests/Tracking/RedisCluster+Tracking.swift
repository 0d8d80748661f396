import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

/// The message that invalidates these keys in RESP3.
func invalidation(_ keys: String...) -> String {
    ">2 $10 invalidate *\(keys.count) " + keys.map { "$\($0.utf8.count) \($0)" }.joined(separator: " ")
}

/// The message that invalidates all keys.
let invalidationOfAll = ">2 $10 invalidate _"

extension RedisCluster {
    /// A RESP3 connection that has turned tracking on with these options.
    func track(_ options: String = "", at node: Int = 0) throws -> SimConnection {
        let connection = self.connect(node)
        try self.ask(connection, ["HELLO 3"])
        let reply = try self.ask(connection, ["CLIENT TRACKING ON \(options)"])
        try #require(reply == "+OK")
        return connection
    }

    /// What a connection has received after so many milliseconds.
    func messages(on connection: SimConnection, after milliseconds: Int64 = 300) throws -> String {
        try self.pass(.milliseconds(milliseconds))
        return connection.take()
    }

    /// Runs a write, and waits until every replica has reported it.
    func write(_ command: String, at node: Int = 0) throws {
        try self.run(command, at: node)
        try self.pass(.milliseconds(200))
    }

    /// The messages that nodes have sent on the channel of tracking since the last call.
    func takeTrackingMessages() -> [(node: Int, bytes: [UInt8])] {
        self.takeBodies(of: RedisMessage.tracking)
    }
}
