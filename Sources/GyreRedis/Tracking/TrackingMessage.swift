import GyreBase
import NIOCore

/// A reason why a cached value may be out of date.
enum TrackingEvent: Equatable {
    /// A replica has stored a change. Replicas that store the same record report the same digest.
    case stored(ObjectName, digest: UInt64)
    /// The key, or one of its fields, has expired.
    case expired(ObjectName)
    /// A `FLUSHDB` or `FLUSHALL` has begun.
    case flush

    /// The approximate encoded size.
    var bytes: Int {
        switch self {
        case .stored(let name, _), .expired(let name): name.key.readableBytes + 24
        case .flush: 1
        }
    }
}

/// What nodes tell each other for client-side caching.
///
/// In `RedisMessage.tracking`, by type:
///
/// - 1 subscribe, every second
/// - 2 unsubscribe
/// - 3 report: u64 stream ID, varint sequence number from 1, events up to the end of the payload
///
/// Each event begins with its own type:
///
/// - 1 changed: name, u64 digest of the record
/// - 2 expired: name
/// - 3 flush
enum TrackingMessage: Equatable {
    /// The sender has tracking clients. It repeats this message every second, and receives a report in response to
    /// each.
    case subscribe
    /// The sender has no tracking client any more.
    case unsubscribe
    /// The events since the previous report of the same stream, whose reports are numbered consecutively.
    case report(stream: UInt64, sequence: UInt64, [TrackingEvent])

    // The first byte of a message (`Kind`) and of an event (`EventKind`). Never change these values.
    private enum Kind: UInt8 {
        case subscribe = 1
        case unsubscribe = 2
        case report = 3
    }

    private enum EventKind: UInt8 {
        case stored = 1
        case expired = 2
        case flush = 3
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter()
        switch self {
        case .subscribe: writer.writeInteger(Kind.subscribe.rawValue)
        case .unsubscribe: writer.writeInteger(Kind.unsubscribe.rawValue)
        case .report(let stream, let sequence, let events):
            writer.writeInteger(Kind.report.rawValue)
            writer.writeInteger(stream)
            writer.writeVarint(sequence)
            for event in events { Self.encode(event, into: &writer) }
        }
        return writer.finish()
    }

    private static func encode(_ event: TrackingEvent, into writer: inout ByteWriter) {
        switch event {
        case .stored(let name, let digest):
            writer.writeInteger(EventKind.stored.rawValue)
            name.encode(into: &writer)
            writer.writeInteger(digest)
        case .expired(let name):
            writer.writeInteger(EventKind.expired.rawValue)
            name.encode(into: &writer)
        case .flush: writer.writeInteger(EventKind.flush.rawValue)
        }
    }

    init?(decoding message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let kind = (try? reader.readFixed(as: UInt8.self)).flatMap(Kind.init) else { return nil }
        switch kind {
        case .subscribe: self = .subscribe
        case .unsubscribe: self = .unsubscribe
        case .report:
            guard let stream = try? reader.readFixed(as: UInt64.self), let sequence = try? reader.readVarint() else {
                return nil
            }
            var events: [TrackingEvent] = []
            while reader.readableBytes > 0 {
                guard let event = Self.readEvent(&reader) else { return nil }
                events.append(event)
            }
            self = .report(stream: stream, sequence: sequence, events)
        }
    }

    private static func readEvent(_ reader: inout ByteReader) -> TrackingEvent? {
        guard let kind = (try? reader.readFixed(as: UInt8.self)).flatMap(EventKind.init) else { return nil }
        guard kind != .flush else { return .flush }
        guard let name = try? ObjectName(decoding: &reader) else { return nil }
        guard kind == .stored else { return .expired(name) }
        guard let digest = try? reader.readFixed(as: UInt64.self) else { return nil }
        return .stored(name, digest: digest)
    }
}
