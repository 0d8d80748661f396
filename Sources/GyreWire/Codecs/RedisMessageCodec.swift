import GyreBase
import GyreMessages
import NIOCore

/// On the wire, by type:
///
/// - 1 published: counted channel, counted message
/// - 2 scripts flushed
/// - 3 notifications wanted
/// - 4 filled, 5 subscribers, 6 offer, 7 waiters, 8 tracking: counted body
extension RedisMessage {
    /// On the wire; never renumber.
    private enum Kind: UInt8 {
        case published = 1
        case scriptsFlushed, notificationsWanted, filled, subscribers, offer, waiters, tracking
    }

    func encode(into buffer: inout ByteWriter) {
        func write(_ kind: Kind, _ body: ByteBuffer? = nil) {
            buffer.writeInteger(kind.rawValue)
            if let body { buffer.writeCounted(body) }
        }
        switch self {
        case .published(let channel, let message):
            write(.published, channel)
            buffer.writeCounted(message)
        case .scriptsFlushed: write(.scriptsFlushed)
        case .notificationsWanted: write(.notificationsWanted)
        case .filled(let body): write(.filled, body)
        case .subscribers(let body): write(.subscribers, body)
        case .offer(let body): write(.offer, body)
        case .waiters(let body): write(.waiters, body)
        case .tracking(let body): write(.tracking, body)
        }
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch Kind(rawValue: try buffer.readFixed()) {
        case .published: self = try .published(channel: buffer.read(), message: buffer.read())
        case .scriptsFlushed: self = .scriptsFlushed
        case .notificationsWanted: self = .notificationsWanted
        case .filled: self = .filled(try buffer.read())
        case .subscribers: self = .subscribers(try buffer.read())
        case .offer: self = .offer(try buffer.read())
        case .waiters: self = .waiters(try buffer.read())
        case .tracking: self = .tracking(try buffer.read())
        case nil: throw .invalid(field: "Redis message")
        }
    }
}
