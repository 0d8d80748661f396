import GyreBase
import GyreData
import GyreMessages
package import NIOCore

/// What a client has chosen for its connection. Pure value.
package struct ClientState {
    private enum Replies { case on, off, skip }

    /// What clients are told in place of Redis's version: the one whose commands these are like.
    package static let redisVersion = "7.4.0"
    /// What Redis calls a server that takes writes, as every node does.
    package static let role = "role:master"

    /// The number that `CLIENT ID` tells; counts connections.
    package let number: UInt64
    /// What it speaks.
    package var version = ProtocolVersion.two
    /// What it calls itself.
    package var name = ByteBuffer()
    /// What `CLIENT SETINFO` has said. `RESET` keeps it.
    package internal(set) var library = (name: "", version: "")
    /// 0 to 15.
    package private(set) var database = 0
    /// The bucket of the database.
    package private(set) var bucket = Database.buckets[0]
    /// Whether the command that has come now gets no reply.
    package internal(set) var isSilent = false
    /// The transaction that the client has begun.
    package var queue: QueuedCommands?
    /// The keys that it watches.
    var watch: Watch?
    var cluster: ClusterSession
    /// Which commands get replies (`CLIENT REPLY`).
    private var replies = Replies.on
    /// Names its writes, for deduplication.
    private let client: UInt64
    private var sequence: UInt64 = 0

    init(number: UInt64, client: UInt64, cluster: ClusterSession) {
        self.number = number
        self.client = client
        self.cluster = cluster
    }

    /// How many keys it watches.
    package var watchedKeyCount: Int { self.watch?.names.count ?? 0 }

    mutating func select(_ database: Int) { (self.database, self.bucket) = (database, Database.buckets[database]) }

    /// Forgets all choices.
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

    /// `CLIENT REPLY`.
    mutating func chooseReplies(_ choice: Keyword?) throws(ReplyError) {
        switch choice {
        case "ON": (self.replies, self.isSilent) = (.on, false)
        case "OFF": (self.replies, self.isSilent) = (.off, true)
        case "SKIP": (self.replies, self.isSilent) = (self.replies == .on ? .skip : self.replies, true)
        default: throw .syntax
        }
    }

    /// Takes up what `HELLO` chose, and returns its reply.
    package mutating func welcome(_ version: ProtocolVersion, _ name: ByteBuffer?) -> Reply {
        let role = Self.role.split(separator: ":").map { Reply.text(String($0)) }
        (self.version, self.name) = (version, name ?? self.name)
        return .map([
            (.text("server"), .text("redis")), (.text("version"), .text(Self.redisVersion)),
            (.text("proto"), .count(version.rawValue)), (.text("id"), .count(self.number)),
            (.text("mode"), .text(self.cluster.isOn ? "cluster" : "standalone")), (role[0], role[1]),
            (.text("modules"), .array([])),
        ])
    }

    /// Names one write.
    mutating func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.client, sequence: (self.number << 32 &+ self.sequence) & (1 << 63 - 1))
    }
}
