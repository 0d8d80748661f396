import NIOCore

/// The names of pub/sub channels.
///
/// Shard channels have a separate namespace. Within and between nodes, they are ordinary channels with a prefix that no
/// client can use and no pattern matches.
enum Channel {
    /// The maximum length of a name. It is limited because each name is matched against all patterns.
    private static let bytesMax = 64 << 10
    private static let shardPrefix = ByteBuffer(string: "\0shard:")

    static func check(_ name: ByteBuffer) throws(ReplyError) {
        if Self.isShard(name) { throw ReplyError(limit: "ERR channels that begin with \\x00shard: are reserved") }
        guard name.readableBytes > Self.bytesMax else { return }
        throw ReplyError(
            limit: "ERR a channel name must be at most \(Self.bytesMax) bytes long, not \(name.readableBytes)")
    }

    /// Returns the internal name of the channel of a `PUBLISH` or `SPUBLISH`.
    static func target(of arguments: Arguments) throws(ReplyError) -> ByteBuffer {
        try Self.check(arguments[1])
        if arguments.keyword(0) == "SPUBLISH" { return Self.shard(arguments[1]) }
        if SentinelChannels.contains(arguments[1]) {
            throw ReplyError("ERR clients cannot publish on the reserved channel \(String(buffer: arguments[1]))")
        }
        return arguments[1]
    }

    /// Returns the internal name of a shard channel.
    static func shard(_ name: ByteBuffer) -> ByteBuffer {
        var channel = Self.shardPrefix
        channel.writeImmutableBuffer(name)
        return channel
    }

    static func isShard(_ channel: ByteBuffer) -> Bool {
        channel.readableBytesView.starts(with: Self.shardPrefix.readableBytesView)
    }

    /// The name by which clients know a channel.
    static func shown(_ channel: ByteBuffer) -> ByteBuffer {
        Self.isShard(channel)
            ? ByteBuffer(channel.readableBytesView.dropFirst(Self.shardPrefix.readableBytes)) : channel
    }
}
