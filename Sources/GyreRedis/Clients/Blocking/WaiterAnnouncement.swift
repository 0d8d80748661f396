import GyreBase
import GyreCausality
import NIOCore

/// The message that a node of a small cluster broadcasts about a key for which clients may be blocked.
///
/// In `RedisMessage.filled`: name, node, u64 time since which its first client has waited, u8 filled.
struct WaiterAnnouncement {
    /// The longest-waiting client of the sender.
    struct Waiter {
        let node: UInt64
        /// When the client began to wait, in milliseconds of cluster time, or 0 if the sender has no such client.
        let since: UInt64
    }

    let name: ObjectName
    let waiter: Waiter
    /// Whether the key may have an element.
    let isFilled: Bool

    init(_ name: ObjectName, waiter: Waiter, isFilled: Bool) {
        self.name = name
        self.waiter = waiter
        self.isFilled = isFilled
    }

    init?(decoding message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let name = try? ObjectName(decoding: &reader), let node = try? reader.readFixed(as: UInt64.self),
            let since = try? reader.readFixed(as: UInt64.self), let isFilled = try? reader.readFixed(as: UInt8.self)
        else { return nil }
        self.init(name, waiter: Waiter(node: node, since: since), isFilled: isFilled != 0)
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter()
        self.name.encode(into: &writer)
        writer.writeInteger(self.waiter.node)
        writer.writeInteger(self.waiter.since)
        writer.writeInteger(self.isFilled ? 1 as UInt8 : 0)
        return writer.finish()
    }
}
