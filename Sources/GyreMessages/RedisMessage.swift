public import NIOCore

/// A message between the Redis layers of two nodes (docs/internals/messaging.md). It may be lost, and is not forwarded.
/// `GyreRedis` encodes the bodies.
public enum RedisMessage: Hashable, Sendable {
    /// A client's pub/sub message, or a keyspace notification. No other case is sent between regions.
    case published(channel: ByteBuffer, message: ByteBuffer)
    /// Announces blocked clients and filled keys.
    case filled(ByteBuffer)
    /// All scripts were flushed.
    case scriptsFlushed
    /// The sender has a subscriber for keyspace notifications.
    case notificationsWanted
    /// How many subscribers the sender has.
    case subscribers(ByteBuffer)
    /// Whether the sender accepts clients, and at which address.
    case offer(ByteBuffer)
    /// Blocked clients register at the owners of their keys, which wake them.
    case waiters(ByteBuffer)
    /// Nodes with tracking clients subscribe to the changes of the others.
    case tracking(ByteBuffer)
}
