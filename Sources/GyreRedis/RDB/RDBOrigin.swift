public import NIOCore

/// What an RDB file reveals about the server that wrote it.
public struct RDBOrigin: Sendable {
    /// The database that is selected at the start of the replication stream that follows this snapshot.
    public private(set) var streamDatabase: Int?
    /// Whether the file has the slot information that a node of a Redis Cluster writes.
    public private(set) var isShard = false
    /// Whether the file is the first part of an append-only file, which has all later writes elsewhere.
    private(set) var isAppendOnlyBase = false
    private var hasProperties = false
    /// Whether the server's version is one that writes slot information in cluster mode.
    private var marksShards = false
    private var hasSeveralDatabases = false

    public init() {}

    /// Reads the properties at the start of a file, from its first few KiB.
    public init(head: ByteBuffer) {
        var rest = head
        // Ignore errors, because `head` is only the start of the file. The properties before the error are valid.
        var reader = try? RDBFileReader { rest.readSlice(length: rest.readableBytes) ?? ByteBuffer() }
        _ = try? reader?.next()
        self = reader?.origin ?? RDBOrigin()
    }

    /// Whether `gyre export` wrote the file. It does not describe a server, whereas Redis and Valkey always do.
    public var isGyreExport: Bool { !self.hasProperties }

    /// Whether the file proves that it has whole databases, and not one shard's part of them.
    /// Before Redis 7.4 and Valkey 8 a shard's file looks like any other, but a cluster of those versions has only database 0.
    public var hasWholeDatabases: Bool {
        !self.isShard && (self.isGyreExport || self.marksShards || self.hasSeveralDatabases)
    }

    mutating func note(property name: String, value: String) {
        func isVersion(atLeast first: [Int]) -> Bool {
            !value.split(separator: ".").map { Int($0) ?? 0 }.lexicographicallyPrecedes(first)
        }
        self.hasProperties = true
        switch name {
        case "repl-stream-db": self.streamDatabase = UInt32(value).map { Int($0) }
        case "aof-base", "aof-preamble": self.isAppendOnlyBase = value != "0"
        case "redis-ver": self.marksShards = isVersion(atLeast: [7, 4])
        case "valkey-ver": self.marksShards = isVersion(atLeast: [8])
        case "slot-info": self.isShard = true
        default: break
        }
    }

    mutating func noteSlot() { self.isShard = true }

    mutating func note(database: Int) {
        if database > 0 { self.hasSeveralDatabases = true }
    }
}
