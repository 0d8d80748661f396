import GyreBase
import GyreSimulator
import NIOCore
import Testing

/// Plays lines such as `GET k -> $1 v` on one connection: the commands, with ` | ` between those that are sent in one piece, and the bytes that come
/// back, with a space for each end of a line. `wait 100` lets so many milliseconds pass.
func converse(
    _ text: String, in cluster: RedisCluster? = nil, on connection: SimConnection? = nil,
    at place: SourceLocation = #_sourceLocation
) throws {
    let cluster = try cluster ?? RedisCluster()
    let connection = connection ?? cluster.connect()
    for line in text.split(separator: "\n") {
        let sides = line.split(separator: " -> ", maxSplits: 1)
        if line.hasPrefix("wait "), let milliseconds = Int64(line.dropFirst(5)) {
            try cluster.wait(.milliseconds(milliseconds))
            continue
        }
        let came = try cluster.ask(connection, sides[0].split(separator: " | ").map(String.init))
        if sides.count > 1 {
            #expect(came == sides[1], "\(sides[0])", sourceLocation: place)
        } else {
            #expect(!came.hasPrefix("-"), "\(line): \(came)", sourceLocation: place)
        }
    }
}

/// A key of database 0.
func name(_ key: String) throws -> ObjectName {
    try ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: key))
}

extension RedisCluster {
    /// Sends commands, and lets so much time pass that what can be done at once is done.
    func send(_ connection: SimConnection, _ commands: String...) throws {
        connection.send(commands)
        try self.wait(.milliseconds(100))
    }
}
