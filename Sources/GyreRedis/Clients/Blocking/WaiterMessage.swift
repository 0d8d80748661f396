import GyreBase
import GyreCausality
import NIOCore

/// What the nodes of a large cluster tell each other about blocked clients.
///
/// The body of `RedisMessage.waiters` has a u8 type, a name and these fields:
///
/// - 1 register, to each reachable owner: varint since, u8 flags, varint read time
/// - 2 filled, to an owner: varint serial number, or 0 if no acknowledgement is wanted
/// - 3 wake, from an owner: varint next
/// - 4 filled recently, from an owner to a new registrant: varint read time, varint age
/// - 5 acknowledgement of type 2: varint serial number
/// - 6 acknowledgement of type 3
///
/// *Since* is the cluster time in ms at which the sender's longest-waiting client began to wait, or 0 if it has no such
/// client. Flag 1 asks for a wake on every fill during the next 30 s. Flag 2 asks for type 4 even if the owner still
/// has an earlier registration. The *read time* is when the sender began the read that found the key empty, in ns of
/// its monotonic clock. The owner only returns it, together with the *age* of the key's last fill in ns. Both are below
/// 2⁶².
///
/// If *next* is not 0, it is the receiver's turn to pop. The value is then the *since* of the next node in line, or 2⁶⁴
/// − 1 if there is none. The receiver answers with type 6 at once, and with type 1 after its read. It also sends type 2
/// if it leaves elements.
enum WaiterMessage: Equatable {
    /// Describes the sender's clients that wait for a key.
    struct Registration: Equatable {
        /// When the longest-waiting client began to wait, in milliseconds of cluster time, or 0 if there is none.
        let since: UInt64
        /// Whether the sender wants to be notified of every fill, regardless of which client has waited longest.
        let watches: Bool
        /// The start time of the read that found the key empty, on the sender's monotonic clock.
        let lookedAt: Instant
        /// Whether the owner may have been notified of a fill while it could not wake the sender.
        var followsGap = false
    }

    /// To each owner of the key: registers the sender's waiting clients.
    case register(ObjectName, Registration)
    /// To one owner: the key may have an element. The owner acknowledges the serial number, unless it is 0.
    case filled(ObjectName, serial: UInt64)
    case acknowledged(ObjectName, serial: UInt64)
    /// From an owner: the key was filled. If `nextSince` is set, the receiver has the longest-waiting client, and must
    /// report any elements that it leaves. `nextSince` is the time at which the next node's client began to wait.
    case wake(ObjectName, nextSince: UInt64?)
    /// The immediate answer to a wake with `nextSince`: a client is reading the key.
    case woken(ObjectName)
    /// An owner's answer to a new registration: the key may have been filled `age` ago.
    case filledRecently(ObjectName, lookedAt: Instant, age: TimeSpan)

    // The first byte of a message. Never change these values.
    private enum Kind: UInt8 {
        case register = 1
        case filled = 2
        case wake = 3
        case filledRecently = 4
        case acknowledged = 5
        case woken = 6
    }

    /// The upper bound of a time in nanoseconds, which keeps calculations from overflowing.
    private static let nanosecondsMax: UInt64 = 1 << 62

    var encoded: ByteBuffer {
        var writer = ByteWriter()
        switch self {
        case .register(let name, let registration):
            writer.writeInteger(Kind.register.rawValue)
            name.encode(into: &writer)
            writer.writeVarint(registration.since)
            writer.writeInteger(UInt8((registration.watches ? 1 : 0) | (registration.followsGap ? 2 : 0)))
            writer.writeVarint(UInt64(clamping: registration.lookedAt.since(.start).nanoseconds))
        case .filled(let name, let serial):
            writer.writeInteger(Kind.filled.rawValue)
            name.encode(into: &writer)
            writer.writeVarint(serial)
        case .acknowledged(let name, let serial):
            writer.writeInteger(Kind.acknowledged.rawValue)
            name.encode(into: &writer)
            writer.writeVarint(serial)
        case .woken(let name):
            writer.writeInteger(Kind.woken.rawValue)
            name.encode(into: &writer)
        case .wake(let name, let nextSince):
            writer.writeInteger(Kind.wake.rawValue)
            name.encode(into: &writer)
            writer.writeVarint(nextSince ?? 0)
        case .filledRecently(let name, let lookedAt, let age):
            writer.writeInteger(Kind.filledRecently.rawValue)
            name.encode(into: &writer)
            writer.writeVarint(UInt64(clamping: lookedAt.since(.start).nanoseconds))
            writer.writeVarint(UInt64(clamping: age.nanoseconds))
        }
        return writer.finish()
    }

    init?(decoding message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let kind = (try? reader.readFixed(as: UInt8.self)).flatMap(Kind.init),
            let name = try? ObjectName(decoding: &reader)
        else { return nil }
        switch kind {
        case .register:
            guard let since = try? reader.readVarint(), let flags = try? reader.readFixed(as: UInt8.self),
                let uptime = Self.readSpan(&reader)
            else { return nil }
            let lookedAt = Instant.start.advanced(by: uptime)
            self = .register(
                name,
                Registration(since: since, watches: flags & 1 != 0, lookedAt: lookedAt, followsGap: flags & 2 != 0))
        case .woken: self = .woken(name)
        case .filled, .acknowledged:
            guard let serial = try? reader.readVarint() else { return nil }
            self = kind == .filled ? .filled(name, serial: serial) : .acknowledged(name, serial: serial)
        case .wake:
            guard let nextSince = try? reader.readVarint() else { return nil }
            self = .wake(name, nextSince: nextSince == 0 ? nil : nextSince)
        case .filledRecently:
            guard let uptime = Self.readSpan(&reader), let age = Self.readSpan(&reader) else { return nil }
            self = .filledRecently(name, lookedAt: Instant.start.advanced(by: uptime), age: age)
        }
    }

    private static func readSpan(_ reader: inout ByteReader) -> TimeSpan? {
        guard let nanoseconds = try? reader.readVarint(), nanoseconds < Self.nanosecondsMax else { return nil }
        return TimeSpan(nanoseconds: Int64(nanoseconds))
    }
}
