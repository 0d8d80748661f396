import GyreBase
import GyreMessages
import NIOCore

/// The previous release sends each `RedisMessage` in a frame of kind `published`, as a counted channel and a counted
/// message. Its own messages use reserved channels.
extension RedisMessage {
    /// The channel and the message. Nil for a client's message on a reserved channel, which the previous release would
    /// take for a node's.
    var published: (channel: ByteBuffer, message: ByteBuffer)? {
        func on(_ name: String, _ body: ByteBuffer = ByteBuffer()) -> (ByteBuffer, ByteBuffer) {
            (ByteBuffer(string: name), body)
        }
        switch self {
        case .published(let channel, let message):
            return Self(channel: channel, message: message) == self ? (channel, message) : nil
        case .filled(let body): return on("\0filled", body)
        case .scriptsFlushed: return on("\0scripts")
        case .notificationsWanted: return on("\0notices")
        case .subscribers(let body): return on("\0subscribers", body)
        case .offer(let body): return on("\0offers", body)
        case .waiters(let body): return on("\0waiters", body)
        case .tracking(let body): return on("\0tracking", body)
        }
    }

    init(channel: ByteBuffer, message: ByteBuffer) {
        switch channel.readableBytesView.first == 0 ? String(buffer: channel) : "" {
        case "\0filled": self = .filled(message)
        case "\0scripts": self = .scriptsFlushed
        case "\0notices": self = .notificationsWanted
        case "\0subscribers": self = .subscribers(message)
        case "\0offers": self = .offer(message)
        case "\0waiters": self = .waiters(message)
        case "\0tracking": self = .tracking(message)
        default: self = .published(channel: channel, message: message)
        }
    }
}
