import GyreBase
import GyreExecutor
import GyreMessages
public import NIOCore

/// The settings of one client connection.
public struct ClientState {
    private enum Replies { case on, off, skip }

    /// The version reported to clients: the Redis version with which the commands are compatible.
    public static let redisVersion = "7.4.0"
    /// The role that Redis reports for a server that accepts writes, as every node does.
    public static let role = "role:master"

    /// The serial number of the connection, which `CLIENT ID` returns.
    public let number: UInt64
    public var version = ProtocolVersion.two
    /// The name set with `CLIENT SETNAME`.
    public var name = ByteBuffer()
    /// The values set with `CLIENT SETINFO`. `RESET` keeps them.
    public internal(set) var library = (name: "", version: "")
    /// The selected database, from 0 to 15.
    public private(set) var database = 0
    /// The bucket of the database.
    public private(set) var bucket = Database.buckets[0]
    /// Whether the reply to the current command is suppressed.
    public internal(set) var isSilent = false
    /// The transaction that the client has begun.
    public var queue: QueuedCommands?
    /// The watched keys.
    var watch: Watch?
    var cluster: ClusterSession
    /// Which commands get replies (`CLIENT REPLY`).
    private var replies = Replies.on
    /// The client part of the request IDs, by which writes are deduplicated.
    private let client: UInt64
    private var sequence: UInt64 = 0

    init(number: UInt64, client: UInt64, cluster: ClusterSession) {
        self.number = number
        self.client = client
        self.cluster = cluster
    }

    /// Whether the client is assumed to send administrative commands to every node.
    public var isClusterClient: Bool { self.cluster.isOn }

    public var watchedKeyCount: Int { self.watch?.names.count ?? 0 }

    mutating func select(_ database: Int) { (self.database, self.bucket) = (database, Database.buckets[database]) }

    /// Restores the default settings.
    mutating func reset() {
        (self.version, self.name, self.queue, self.watch) = (.two, ByteBuffer(), nil, nil)
        (self.replies, self.isSilent) = (.on, false)
        self.select(0)
        self.cluster.reset()
    }

    mutating func beginCommand() {
        self.isSilent = self.replies != .on
        if self.replies == .skip { self.replies = .on }
    }

    /// Implements `CLIENT REPLY`.
    mutating func chooseReplies(_ choice: Keyword?) throws(ReplyError) {
        switch choice {
        case "ON": (self.replies, self.isSilent) = (.on, false)
        case "OFF": (self.replies, self.isSilent) = (.off, true)
        case "SKIP": (self.replies, self.isSilent) = (self.replies == .on ? .skip : self.replies, true)
        default: throw .syntax
        }
    }

    /// Applies the options of `HELLO`, and returns its reply.
    public mutating func welcome(_ version: ProtocolVersion, _ name: ByteBuffer?) -> Reply {
        let role = Self.role.split(separator: ":").map { Reply.text(String($0)) }
        (self.version, self.name) = (version, name ?? self.name)
        return .map([
            (.text("server"), .text("redis")), (.text("version"), .text(Self.redisVersion)),
            (.text("proto"), .count(version.rawValue)), (.text("id"), .count(self.number)),
            (.text("mode"), .text(self.cluster.isOn ? "cluster" : "standalone")), (role[0], role[1]),
            (.text("modules"), .array([])),
        ])
    }

    /// Returns a new request ID for a write.
    mutating func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.client, sequence: (self.number << 32 &+ self.sequence) & (1 << 63 - 1))
    }
}
